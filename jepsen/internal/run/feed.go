package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/sleep"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

// feed is a change log, the changefeed that replicates it, and the sink.
type feed struct {
	name   string
	tables []changelog.Table
	rate   int // rows a second
	// syncPointEvery is the sync point interval, or 0 for none.
	every uint64
	log   *changelog.Writer
	// sink is the URI of the sink. The default is a SQLite file.
	sink string
	// unfenced tells Weir that the sink checks no tokens, so that Weir must separate owners by leases alone. The sink in fact
	// still checks them, which exposes stale writes.
	unfenced bool
}

func (f *feed) logFile() string  { return f.name + ".wal2json" }
func (f *feed) sinkFile() string { return f.name + ".db" }

// maxWriteMS returns the changefeed's sink_max_write_ms.
func (f *feed) maxWriteMS() uint32 {
	if f.unfenced {
		return 150
	}
	return 0
}

// write appends rows until ctx is done.
func (f *feed) write(ctx context.Context) error { return workload.Feed(ctx, f.log, f.rate) }

// create creates a change log with a row in each table, and its changefeed.
func (h *harness) create(ctx context.Context, f *feed) (err error) {
	f.log, err = changelog.Create(h.path(f.logFile()), f.tables, h.options.Seed)
	if err != nil {
		return err
	}
	h.onClose(f.log.Close)
	if err := f.log.Touch(); err != nil {
		return err
	}
	f.sink = cmp.Or(f.sink, h.sinkURI(f.sinkFile()))
	var tables []*weirv1.TableSpec
	for _, t := range f.tables {
		spec := &weirv1.TableSpec{Schema: "public", Name: t.Name}
		if t.Name == "accounts" {
			spec.SplitKeys = changelog.AccountSplits(4)
		}
		tables = append(tables, spec)
	}
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	_, err = h.admin.CreateChangefeed(ctx, &weirv1.CreateChangefeedRequest{
		Name: f.name, Source: h.sourceURI(f.logFile()), Sink: f.sink, SinkFenced: !f.unfenced,
		SinkMaxWriteMs: f.maxWriteMS(), Tables: tables, Start: &weirv1.Position{Ts: changelog.Start}, SyncPointEvery: f.every,
	})
	if err != nil {
		return fmt.Errorf("create changefeed %s: %w", f.name, err)
	}
	return nil
}

// awaitCaughtUp waits until no operator runs and every dispatcher runs at the end of its log.
func (env *Environment) awaitCaughtUp(ctx context.Context, feeds ...*feed) error {
	ends := map[string]uint64{}
	for _, f := range feeds {
		ends[f.name] = f.log.Position()
	}
	return env.Observer.awaitAll(ctx, time.Minute, func(d *weirv1.Dispatcher) bool { return caughtUp(d, ends[d.GetChangefeed()]) })
}

// steady reports whether a dispatcher runs and has no operator.
func steady(d *weirv1.Dispatcher) bool {
	return d.GetPhase() == weirv1.Phase_PHASE_RUNNING && d.GetOperator() == 0
}

func caughtUp(d *weirv1.Dispatcher, end uint64) bool {
	return steady(d) && d.GetProgress().GetEpoch() == d.GetEpoch() && d.GetProgress().GetPosition().GetTs() >= end
}

// awaitAll waits until there are dispatchers and all satisfy wanted.
func (o *observer) awaitAll(ctx context.Context, timeout time.Duration, wanted func(*weirv1.Dispatcher) bool) error {
	return sleep.Until(ctx, timeout, func() error {
		list, err := o.dispatchers(ctx)
		if len(list) == 0 {
			return cmp.Or(err, errors.New("there are no dispatchers"))
		}
		list = slices.DeleteFunc(list, wanted)
		if len(list) > 0 {
			return fmt.Errorf("still waiting for %d dispatchers, such as {%v}", len(list), list[0])
		}
		return nil
	})
}

// dispatcherOf returns the dispatcher of a table that is not split.
func (h *harness) dispatcherOf(ctx context.Context, feed, table string) (uint64, error) {
	for d, err := range h.admin.Dispatchers(ctx, &weirv1.ListDispatchersRequest{Changefeed: feed, Schema: "public", Table: table}) {
		if err != nil {
			return 0, fmt.Errorf("find dispatcher of table %s: %w", table, err)
		}
		return d.GetId(), nil
	}
	return 0, fmt.Errorf("table %s has no dispatcher", table)
}

func (h *harness) addTable(ctx context.Context, feed, table string) error {
	_, err := h.admin.AddTables(ctx, &weirv1.AddTablesRequest{Changefeed: feed, Tables: []*weirv1.TableSpec{{Schema: "public", Name: table}}})
	if err != nil {
		return fmt.Errorf("add table %s: %w", table, err)
	}
	return nil
}

func (h *harness) dropTable(ctx context.Context, feed, table string) error {
	_, err := h.admin.DropTables(ctx, &weirv1.DropTablesRequest{Changefeed: feed, Tables: []*weirv1.TableRef{{Schema: "public", Name: table}}})
	if err != nil {
		return fmt.Errorf("drop table %s: %w", table, err)
	}
	return nil
}
