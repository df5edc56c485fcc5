package run

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/changelog"
	"github.com/weir-project/weir/jepsen/workload"
)

// feed is a change log, the changefeed that replicates it, and the sink.
type feed struct {
	name   string
	group  workload.Group
	tables []changelog.Table
	rate   int // rows a second
	// every is the sync point interval, or 0 for none.
	every uint64
	log   *changelog.Writer
	// bare declares the sink unfenced, so that only leases separate owners. The sink still checks tokens, which exposes
	// stale writes.
	bare bool
}

func (f *feed) logFile() string  { return f.name + ".wal2json" }
func (f *feed) sinkFile() string { return f.name + ".db" }

// maxWriteMS returns the changefeed's sink_max_write_ms.
func (f *feed) maxWriteMS() uint32 {
	if f.bare {
		return 150
	}
	return 0
}

// create makes the changefeed of a log.
func (b *harness) create(ctx context.Context, f *feed) error {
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
	_, err := b.admin.CreateChangefeed(ctx, &weirv1.CreateChangefeedRequest{
		Name: f.name, Source: b.sourceURI(f.logFile()), Sink: b.sinkURI(f.sinkFile()), SinkFenced: !f.bare,
		SinkMaxWriteMs: f.maxWriteMS(), Tables: tables, Start: &weirv1.Position{Ts: changelog.Start}, SyncPointEvery: f.every,
	})
	if err != nil {
		return fmt.Errorf("create changefeed %s: %w", f.name, err)
	}
	return nil
}

// awaitCaughtUp waits until no operator runs and every dispatcher runs at the end of its log.
func (o *observer) awaitCaughtUp(ctx context.Context, feeds []*feed, bound time.Duration) error {
	deadline := time.Now().Add(bound)
	for {
		waits, err := o.waitsFor(ctx, feeds)
		if err == nil && len(waits) == 0 {
			return nil
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			if err != nil {
				return fmt.Errorf("after %v the dispatchers cannot be listed: %w", bound, err)
			}
			return fmt.Errorf("after %v not everything runs and has arrived: %s", bound, strings.Join(waits, "; "))
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// waitsFor describes the first few dispatchers that are not running or not caught up.
func (o *observer) waitsFor(ctx context.Context, feeds []*feed) ([]string, error) {
	list, err := o.dispatchers(ctx)
	if err != nil {
		return nil, err
	}
	want := map[string]uint64{}
	tables := map[string]int{}
	for _, f := range feeds {
		want[f.name] = f.log.Position()
		tables[f.name] = len(f.tables)
	}
	var waits []string
	seen := map[string]map[string]bool{}
	for _, d := range list {
		if seen[d.GetChangefeed()] == nil {
			seen[d.GetChangefeed()] = map[string]bool{}
		}
		if !d.GetTrigger() {
			seen[d.GetChangefeed()][d.GetTable()] = true
		}
		if d.GetPhase() != weirv1.Phase_PHASE_RUNNING || d.GetOperator() != 0 || d.GetProgress().GetEpoch() != d.GetEpoch() ||
			d.GetProgress().GetPosition().GetTs() < want[d.GetChangefeed()] {
			waits = append(waits, fmt.Sprintf("dispatcher %d (%s.%s) is %s on %q, operator %d, position %d of %d, failures %d",
				d.GetId(), d.GetChangefeed(), d.GetTable(), enumName(d.GetPhase().String(), "PHASE_"), d.GetNode(), d.GetOperator(),
				d.GetProgress().GetPosition().GetTs(), want[d.GetChangefeed()], d.GetFailures()))
		}
	}
	for feed, n := range tables {
		if len(seen[feed]) < n {
			waits = append(waits, fmt.Sprintf("changefeed %s has dispatchers for %d of %d tables", feed, len(seen[feed]), n))
		}
	}
	const most = 6
	if len(waits) > most {
		waits = append(waits[:most], fmt.Sprintf("and %d more", len(waits)-most))
	}
	return waits, nil
}
