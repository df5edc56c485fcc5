package run

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// drained holds the outages of a drain and its total duration.
type drained struct {
	outages []checker.Outage
	took    time.Duration
}

const drainFeed = "drained"

// drain places many dispatchers on one node by draining the others, then drains that node.
func (f *failover) drain(ctx context.Context, many int) error {
	if _, err := f.awaitWrites(ctx, 0); err != nil {
		return err
	}
	full, others := f.cluster.Agents[0].Name, f.cluster.Agents[1:]
	for _, a := range others {
		if _, err := f.admin.StartDrain(ctx, a.Name); err != nil {
			return fmt.Errorf("drain %s: %w", a.Name, err)
		}
	}
	ids, err := f.fill(ctx, many, full)
	if err != nil {
		return err
	}
	f.options.printf("%s has %d dispatchers and is drained", full, len(ids))
	if _, err := f.admin.StartDrain(ctx, full); err != nil {
		return fmt.Errorf("drain %s: %w", full, err)
	}
	// Nothing moves while every node is draining, so the measured drain begins when the others' drains are cleared.
	wall, began := time.Now().UnixNano(), history.Now()
	for _, a := range others {
		if _, err := f.admin.ClearDrain(ctx, a.Name); err != nil {
			return fmt.Errorf("clear the drain of %s: %w", a.Name, err)
		}
	}
	if err := f.observer.awaitAll(ctx, 5*time.Minute, func(d *weirv1.Dispatcher) bool {
		return steady(d) && d.GetNode() != full
	}); err != nil {
		return fmt.Errorf("drain %s: %w", full, err)
	}
	f.drained.took = time.Duration(history.Now() - began)
	for _, id := range ids {
		h, err := f.admin.History(ctx, id, nil)
		if err != nil {
			return fmt.Errorf("read the history of dispatcher %d: %w", id, err)
		}
		for _, r := range h.GetRecords() {
			if r.GetNode() != full || r.GetReason() != "OPERATOR" {
				continue
			}
			// The history has the proposer's wall clock in milliseconds. Convert it to CLOCK_BOOTTIME.
			f.drained.outages = append(f.drained.outages, checker.Outage{
				Dispatcher: id, Epoch: evidence.Epoch(r.GetEpoch()), At: r.GetWallMs()*int64(time.Millisecond) - wall + began,
			})
		}
	}
	return nil
}

// fill creates a changefeed of many small tables and waits until all run on node.
func (f *failover) fill(ctx context.Context, many int, node string) (ids []uint64, err error) {
	tables := changelog.SmallTables("d", many)
	log, err := changelog.Create(f.path(drainFeed+".wal2json"), tables, f.options.Seed)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(log.Touch(), log.Close()); err != nil {
		return nil, err
	}
	req := &weirv1.CreateChangefeedRequest{
		Name: drainFeed, Source: "wal2json:" + f.path(drainFeed+".wal2json"), Sink: f.sinkURI(drainFeed + ".db"), SinkFenced: true,
		Start: &weirv1.Position{Ts: changelog.Start},
	}
	for _, t := range tables {
		req.Tables = append(req.Tables, &weirv1.TableSpec{Schema: "public", Name: t.Name})
	}
	if _, err := f.admin.CreateChangefeed(ctx, req); err != nil {
		return nil, fmt.Errorf("create changefeed: %w", err)
	}
	err = f.observer.awaitAll(ctx, 5*time.Minute, func(d *weirv1.Dispatcher) bool {
		return steady(d) && d.GetNode() == node
	})
	if err == nil {
		err = f.awaitIdle(ctx, log.Position())
	}
	if err != nil {
		return nil, fmt.Errorf("fill %s: %w", node, err)
	}
	list, err := f.observer.dispatchers(ctx)
	for _, d := range list {
		if d.GetChangefeed() == drainFeed && !d.GetTrigger() {
			ids = append(ids, d.GetId())
		}
	}
	return ids, err
}

// awaitIdle waits until the drained changefeed has reached the end of its log, which does not grow. A dispatcher counts as running
// before its first write, and that write creates its table. The drain's bound allows for claims only, and they would have to share
// the SQLite file's lock with those writes.
func (f *failover) awaitIdle(ctx context.Context, end uint64) error {
	return sleep.Until(ctx, 5*time.Minute, func() error {
		feed, err := f.admin.Changefeed(ctx, drainFeed, nil)
		if at := feed.GetWatermark().GetTs(); err == nil && at < end {
			err = fmt.Errorf("the watermark of %s is at %d of %d", drainFeed, at, end)
		}
		return err
	})
}
