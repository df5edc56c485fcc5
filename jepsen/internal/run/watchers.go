package run

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

const (
	observationsFile = "sightings.jsonl"
	changesFile      = "changes.jsonl"
)

// watching is a workload in which watchers follow placement histories while clients move the dispatchers.
type watching struct {
	*flow
	followers []*follower
	follow    []uint64
	streams   *streams
}

// follower is a watcher. It uses stale reads with a minimum index, so any server that has caught up may respond.
type follower struct {
	name  string
	links *caller.Links
	// pinned is the index of the only server to read from, or -1 for round robin.
	pinned, next int
	index        uint64
	last         map[uint64]uint64 // by dispatcher: the last change seen
	seen         []checker.WatchObservation
}

func watches() *Workload {
	return &Workload{
		Name: "watch", Does: "watchers stream changes and poll placement histories at every server, and must see each change",
		New: func(env *Environment) Execution {
			f := &feed{name: flowFeed, tables: changelog.SmallTables("w", 8), rate: 40}
			return &watching{flow: &flow{Environment: env, feed: f, rate: 60}}
		},
		Checks: []Check{checkConvergence, checkFlow, checkWatches, checkStreamsAgainstHistory}, Forbids: fault.Rewinds,
	}
}

// Prepare raises the history retention and creates two watchers per server and two round-robin ones.
func (w *watching) Prepare(ctx context.Context) error {
	err := errors.Join(w.updatePolicy(ctx, func(p *weirv1.Policy) { p.KeepHistoryEach, p.KeepHistory = 100_000, 1_000_000 }),
		w.flow.Prepare(ctx))
	if err != nil {
		return err
	}
	w.race.Still = true
	list, err := w.targetLister(flowFeed)(ctx)
	if err != nil {
		return err
	}
	for _, p := range list {
		w.follow = append(w.follow, p.ID)
	}
	for i := range 2*len(w.servers) + 2 {
		links, err := w.dial()
		if err != nil {
			return err
		}
		f := &follower{name: fmt.Sprintf("watcher%d", i+1), links: links, pinned: -1, last: map[uint64]uint64{}}
		if i < 2*len(w.servers) {
			f.pinned = i % len(w.servers)
			f.name += "-" + w.servers[f.pinned].ID
		}
		w.followers = append(w.followers, f)
	}
	w.streams, err = w.startStreams(ctx, w.placementState)
	return err
}

// Load runs the watchers alongside the workload.
func (w *watching) Load(ctx context.Context) error {
	var wait sync.WaitGroup
	for _, f := range w.followers {
		wait.Go(func() {
			sleep.Repeat(ctx, 60*time.Millisecond, func() { _ = f.poll(ctx, w.follow) }) // the next poll retries after an error
		})
	}
	err := w.flow.Load(ctx)
	wait.Wait()
	return err
}

// Collect reads the final history and lets every watcher catch up with it.
func (w *watching) Collect(ctx context.Context) error {
	if err := errors.Join(w.streams.finish(ctx), w.savePlacements(ctx)); err != nil {
		return err
	}
	truth := &follower{name: "truth", links: w.followers[0].links, pinned: -1, last: map[uint64]uint64{}}
	var seen []checker.WatchObservation
	for _, f := range append([]*follower{truth}, w.followers...) {
		f.index = max(f.index, truth.index)
		for try := 0; ; try++ {
			err := f.poll(ctx, w.follow)
			if err == nil {
				break
			}
			if try == 50 {
				return fmt.Errorf("final read of %s: %w", f.name, err)
			}
			sleep.For(ctx, 100*time.Millisecond)
		}
		if f != truth {
			seen = append(seen, f.seen...)
		}
	}
	return errors.Join(w.flow.Collect(ctx), jsonfile.WriteLines(w.path(observationsFile), seen),
		jsonfile.WriteLines(w.path(changesFile), truth.seen))
}

// poll reads each dispatcher's new history records, at no lower an index than the watcher has seen.
func (f *follower) poll(ctx context.Context, dispatchers []uint64) error {
	at := f.pinned
	if at < 0 {
		f.next++
		at = f.next % f.links.Count()
	}
	api := weirv1.NewDispatchersClient(f.links.Conn(at))
	for _, d := range dispatchers {
		if err := f.lookAt(ctx, api, d); err != nil {
			return err
		}
	}
	return nil
}

func (f *follower) lookAt(ctx context.Context, api weirv1.DispatchersClient, d uint64) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	resp, err := api.GetHistory(ctx, &weirv1.GetHistoryRequest{
		Dispatcher: d, Read: &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE, MinIndex: f.index},
	})
	if err != nil {
		return err
	}
	index := resp.GetHeader().GetIndex()
	if index < f.index {
		return fmt.Errorf("requested a state at entry %d or later, got %d", f.index, index)
	}
	f.index = index
	for _, r := range resp.GetRecords() {
		if r.GetSeq() <= f.last[d] {
			continue
		}
		f.last[d] = r.GetSeq()
		f.seen = append(f.seen, checker.WatchObservation{
			Watcher: f.name, At: history.Now(), Index: index, Dispatcher: d, Seq: r.GetSeq(), Epoch: r.GetEpoch(), Node: r.GetNode(),
			Ended: r.GetEndedAt(), Reason: r.GetReason(),
		})
	}
	return nil
}

func checkWatches(_ context.Context, rec *recording, s *Summary) error {
	seen, err := jsonfile.ReadLines[checker.WatchObservation](rec.path(observationsFile))
	if err != nil {
		return err
	}
	truth, err := jsonfile.ReadLines[checker.WatchObservation](rec.path(changesFile))
	if err != nil {
		return err
	}
	s.add(checker.Watches(seen, truth))
	s.count("ownership changes watched", float64(len(truth)), 20)
	return nil
}
