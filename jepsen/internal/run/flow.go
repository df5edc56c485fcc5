package run

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/sleep"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

// flow replicates one growing log while clients move, split and merge its dispatchers.
type flow struct {
	*Environment
	feed *feed
	// rate is the number of operator requests per second.
	rate int
	// truncate is the mean interval between truncates, each a barrier for all spans of a table. Zero disables them.
	truncate time.Duration
	// merge enables merges, which may redeliver changes.
	merge bool
	// blackout kills and restarts all processes at the end.
	blackout bool

	clients []*workload.Client
	race    *workload.Contest
	marks   []checker.WatermarkSample
}

const (
	flowFeed = "flow"
	// barrierDistance is the sync point interval in ts units.
	barrierDistance = 60_000
)

func ownership() *Workload {
	return flowing("ownership", "clients compete for 24 tables under continuous writes",
		func(w *flow) {
			w.feed.tables, w.feed.rate, w.rate = changelog.SmallTables("t", 24), 400, 100
		}, checkFlow)
}

func ownershipUnfenced() *Workload {
	w := flowing("ownership-unfenced", "the same, with a sink declared as unfenced, so that only leases separate owners",
		func(w *flow) {
			w.feed.tables, w.feed.rate, w.rate, w.feed.unfenced = changelog.SmallTables("t", 24), 400, 100, true
		}, checkFlow, checkRareEntries)
	w.Tune = keepLog
	return w
}

func delivery() *Workload {
	return flowing("delivery", "numbered changes into split tables; ends by killing all processes",
		func(w *flow) {
			w.feed.tables, w.feed.rate, w.rate, w.blackout = changelog.MainTables(), 800, 20, true
		}, checkFlow, checkWatermark)
}

func barriers() *Workload {
	w := flowing("barriers", "sync points and truncates over tables that are moved, split and merged meanwhile",
		func(w *flow) {
			w.feed.tables, w.feed.rate, w.rate = changelog.MainTables(), 600, 30
			w.feed.every, w.truncate, w.merge = barrierDistance, 1500*time.Millisecond, true
		}, checkFlow, checkWatermark, checkBarriers)
	w.Forbids = fault.Rewinds
	return w
}

func flowing(name, does string, tune func(*flow), checks ...Check) *Workload {
	checks = append([]Check{checkConvergence}, checks...)
	return &Workload{Name: name, Does: does, Checks: checks, New: func(env *Environment) Execution {
		w := &flow{Environment: env, feed: &feed{name: flowFeed}}
		tune(w)
		return w
	}}
}

// Prepare makes log, changefeed and clients, and waits until everything runs.
func (w *flow) Prepare(ctx context.Context) error {
	err := errors.Join(w.keepBarriers(ctx), w.create(ctx, w.feed))
	if err != nil {
		return err
	}
	w.clients, err = w.newClients(clientMix{Roaming: 6, Pinned: 1})
	if err != nil {
		return err
	}
	w.race = &workload.Contest{
		Board: w.Board, Look: w.targetLister(flowFeed), Tables: 1, Most: 1 << 30, Key: integerKey, Nodes: w.agents(), NoMerges: !w.merge,
	}
	return w.awaitCaughtUp(ctx, w.feed)
}

func integerKey(n int64) string { return hex.EncodeToString(changelog.IntegerKey(n % 12_000)) }

func (env *Environment) agents() []string { return cluster.Names(env.cluster.Agents) }

// keepBarriers makes the cluster retain every barrier for the checkers.
func (w *flow) keepBarriers(ctx context.Context) error {
	if w.feed.every == 0 {
		return nil
	}
	return w.updatePolicy(ctx, func(p *weirv1.Policy) { p.KeepBarriers = 100_000 })
}

// Load appends to the change log while clients race for its dispatchers.
func (w *flow) Load(ctx context.Context) error {
	var wait sync.WaitGroup
	var feedErr, keeperErr, requestErr error
	racing, stop := context.WithCancel(context.WithoutCancel(ctx))
	wait.Go(func() {
		defer stop()
		feedErr = w.write(ctx)
		if feedErr == nil && w.feed.every > 0 {
			w.awaitBacklog(racing)
		}
	})
	wait.Go(func() { keeperErr = w.race.Run(racing) })
	wait.Go(func() {
		admissions := &workload.Admissions{Clients: w.clients, Board: w.Board, Rate: w.rate, TwinShare: 20, Choose: w.race.Choose}
		requestErr = admissions.Run(racing)
	})
	wait.Go(func() { sleep.Repeat(ctx, 100*time.Millisecond, func() { w.mark(ctx) }) })
	wait.Wait()
	return errors.Join(feedErr, keeperErr, requestErr)
}

// awaitBacklog waits until the watermark has passed half of the change log. Faults can hold most barriers up until the load
// ends. The clients keep racing during this wait, so that those barriers overlap operators too.
func (w *flow) awaitBacklog(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	half := (changelog.Start + w.feed.log.Position()) / 2
	for ; ctx.Err() == nil; sleep.For(ctx, 100*time.Millisecond) {
		if c, err := w.admin.Changefeed(ctx, flowFeed, nil); err == nil && c.GetWatermark().GetTs() >= half {
			return
		}
	}
}

// write appends rows and occasional truncates. It is the log's only writer.
func (w *flow) write(ctx context.Context) error {
	r := rand.New(rand.NewPCG(w.Seed, 0xe3a))
	for ctx.Err() == nil {
		part, cancel := ctx, context.CancelFunc(func() {})
		if w.truncate > 0 {
			part, cancel = context.WithTimeout(ctx, w.truncate/2+time.Duration(r.Int64N(int64(w.truncate))))
		}
		err := w.feed.write(part)
		cancel()
		if err == nil && w.truncate > 0 && ctx.Err() == nil {
			err = w.feed.log.Truncate(r.IntN(len(w.feed.tables)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mark samples the watermark.
func (w *flow) mark(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if c, err := w.admin.Changefeed(ctx, flowFeed, nil); err == nil {
		w.marks = append(w.marks, checker.WatermarkSample{At: history.Now(), TS: c.GetWatermark().GetTs()})
	}
}

// Settle changes every table once more and waits until the log is fully replicated.
func (w *flow) Settle(ctx context.Context) error {
	if err := w.feed.log.Touch(); err != nil {
		return err
	}
	if w.blackout {
		w.mark(ctx)
		if err := w.killAll(); err != nil {
			return err
		}
	}
	if err := w.awaitServing(ctx, 60*time.Second); err != nil {
		w.summary.violate("the cluster did not serve within 60 s of the last fault: %v", err)
	}
	if err := w.awaitConvergence(ctx, []*feed{w.feed}); err != nil {
		return err
	}
	w.mark(ctx)
	return nil
}

// killAll kills every process at once and starts them again.
func (env *Environment) killAll() error {
	var wait sync.WaitGroup
	for _, p := range env.cluster.Processes() {
		wait.Go(func() { _, _ = p.Kill() }) // fails only if the process is already down
	}
	wait.Wait()
	return env.cluster.Start()
}

// Collect saves the watermark samples and the finished barriers.
func (w *flow) Collect(ctx context.Context) error {
	if err := jsonfile.WriteLines(w.path(marksFile), w.marks); err != nil {
		return err
	}
	events, err := w.events(ctx)
	if err != nil {
		return err
	}
	return jsonfile.WriteLines(w.path(eventsFile), events)
}

const (
	marksFile  = "watermarks.jsonl"
	eventsFile = "events.jsonl"
)

func (w *flow) events(ctx context.Context) ([]checker.Barrier, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var list []checker.Barrier
	for b, err := range w.admin.Barriers(ctx, &weirv1.ListBarriersRequest{Changefeed: flowFeed, Ended: true, PageSize: 500}) {
		if err != nil {
			return nil, fmt.Errorf("list finished barriers: %w", err)
		}
		list = append(list, checker.Barrier{
			TS: b.GetAt().GetTs(), Stage: enumName(b.GetAt().GetStage().String(), "STAGE_"),
			Result:    enumName(b.GetResult().String(), "BARRIER_RESULT_"),
			Statement: b.GetSpec().GetStatement(), Opened: b.GetOpenedAt(), Granted: b.GetGrantedAt(), Written: b.GetWrittenAt(),
			Ended: b.GetEndedAt(), Permissions: b.GetPermission(),
		})
	}
	return list, nil
}

// withSink calls check with the run's sink, its ledger, and the rows that it should have.
func withSink(ctx context.Context, rec *recording, check func(*evidence.Sink, []evidence.Entry, *changelog.Replica) error) (err error) {
	want, err := changelog.Replay(rec.path(flowFeed + ".wal2json"))
	if err != nil {
		return err
	}
	sink, err := evidence.OpenSink(rec.path(flowFeed + ".db"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, sink.Close()) }()
	entries, err := sink.Entries(ctx)
	if err != nil {
		return err
	}
	return check(sink, entries, want)
}

// checkFlow compares the sink's change counts and rows with the change log. It allows duplicates if any ranges were merged.
func checkFlow(ctx context.Context, rec *recording, s *Summary) error {
	delivered := checker.Delivery
	if slices.ContainsFunc(rec.operators, func(o checker.Operator) bool { return o.Kind == "merge" }) {
		delivered = checker.AtLeastOnceDelivery
	}
	var convergence checker.Convergence
	if err := jsonfile.Read(rec.path(convergenceFile), &convergence); err != nil {
		return err
	}
	return withSink(ctx, rec, func(sink *evidence.Sink, entries []evidence.Entry, want *changelog.Replica) error {
		s.add(checker.SinkOrder(flowFeed, entries))
		if len(convergence.Left) > 0 { // already a violation, which explains any missing rows
			return nil
		}
		if len(rec.setting.Restores) > 0 && checker.Widened(entries) { // a restore that undoes a split acts as a merge
			delivered = checker.AtLeastOnceDelivery
		}
		s.add(delivered(flowFeed, entries, want))
		return compareRows(ctx, s, flowFeed, sink, want)
	})
}

func compareRows(ctx context.Context, s *Summary, feed string, sink *evidence.Sink, want *changelog.Replica) error {
	for table, rows := range want.Tables {
		got, err := sink.Rows(ctx, table, want.Keys[table])
		if err != nil {
			return err
		}
		s.add(checker.Contents(feed, table, rows, got))
	}
	return nil
}

func checkWatermark(ctx context.Context, rec *recording, s *Summary) error {
	marks, err := jsonfile.ReadLines[checker.WatermarkSample](rec.path(marksFile))
	if err != nil {
		return err
	}
	return withSink(ctx, rec, func(_ *evidence.Sink, entries []evidence.Entry, _ *changelog.Replica) error {
		// A restore rewinds the watermark, so each generation is checked on its own.
		for n := range len(rec.setting.Restores) + 1 {
			s.add(checker.Watermark(flowFeed,
				slices.DeleteFunc(slices.Clone(marks), func(m checker.WatermarkSample) bool { return rec.setting.Restores.Before(m.At) != n }),
				slices.DeleteFunc(slices.Clone(entries), func(e evidence.Entry) bool { return rec.setting.Restores.Before(e.At) != n })))
		}
		return nil
	})
}

func checkBarriers(ctx context.Context, rec *recording, s *Summary) error {
	events, err := jsonfile.ReadLines[checker.Barrier](rec.path(eventsFile))
	if err != nil {
		return err
	}
	return withSink(ctx, rec, func(_ *evidence.Sink, entries []evidence.Entry, want *changelog.Replica) error {
		log := checker.ExpectedBarriers{Every: barrierDistance, From: changelog.Start, To: want.LastTS, Truncates: want.Truncates}
		r := checker.Barriers(flowFeed, events, rec.operators, entries, rec.agents.Steps, &log)
		s.add(r)
		s.count("finished barriers", float64(len(events)), 10)
		s.count("barriers that overlapped a move, split or merge", float64(r.Figures["events that overlapped an operator"]),
			0.3*float64(len(events)))
		return nil
	})
}
