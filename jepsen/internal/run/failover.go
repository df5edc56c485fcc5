package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/sleep"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

// failover holds the state of [Failover].
type failover struct {
	*harness
	observer *observer
	timing   timing
	// dispatcher replicates the one table that is written all the time.
	dispatcher uint64
	outages    map[string][]checker.Outage
	drained    drained
}

// failureMode is a way in which a dispatcher loses its owner.
type failureMode struct {
	name string
	// trial describes one trial.
	trial  string
	bounds func(timing) checker.OutageBounds
	// inject ends the placement of the busy dispatcher, and returns when it did so.
	inject func(ctx context.Context, f *failover, owner *cluster.Process) (at int64, err error)
	// restartSupervisor restarts the owner's supervisor after each trial, to reset its restart backoff.
	restartSupervisor bool
}

func failureModes() []failureMode {
	return []failureMode{
		{
			name: "owner killed", trial: "kill -9 of the owner's supervisor and agent, as in a machine failure",
			bounds: timing.lease,
			inject: func(_ context.Context, _ *failover, owner *cluster.Process) (int64, error) {
				incarnation, err := owner.Kill()
				return incarnation.Signalled, err
			},
		},
		{name: "owner and leader killed", trial: "the same, and kill -9 of the leader at once", bounds: timing.both, inject: killBoth},
		{
			name: "supervised exit", trial: "kill -9 of the owner's agent, but not its supervisor", bounds: timing.exit, restartSupervisor: true,
			inject: func(_ context.Context, _ *failover, owner *cluster.Process) (int64, error) { return owner.KillChild() },
		},
		{name: "planned move", trial: "a Move of the dispatcher, measured from the request", bounds: timing.planned, inject: move},
	}
}

func killBoth(ctx context.Context, f *failover, owner *cluster.Process) (int64, error) {
	name := f.observer.leader(ctx)
	for _, s := range f.cluster.Servers {
		if s.Name != name {
			continue
		}
		both := make(chan error, 1)
		go func() {
			_, err := s.Kill()
			both <- err
		}()
		incarnation, err := owner.Kill()
		return incarnation.Signalled, errors.Join(err, <-both)
	}
	return 0, errors.New("no leader")
}

func move(ctx context.Context, f *failover, owner *cluster.Process) (int64, error) {
	to := f.cluster.Agents[0].Name
	if to == owner.Name {
		to = f.cluster.Agents[1].Name
	}
	at := history.Now()
	_, err := f.admin.AdmitOperator(ctx, &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: f.dispatcher, From: owner.Name, To: to,
	})
	if err != nil {
		return 0, fmt.Errorf("move: %w", err)
	}
	return at, nil
}

// Failover measures how long replication stalls after an owner failure, a move or a drain, and compares the results with the
// protocol's bounds.
func Failover(ctx context.Context, o *Options) (err error) {
	b, err := startHarness(ctx, o, "failover", func(c *cluster.Config) error {
		c.Supervise = true
		return nil
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	trials, many := cmp.Or(o.Trials, sized(o, 50, 3)), sized(o, 1000, 60)
	f := &failover{harness: b, outages: map[string][]checker.Outage{}}
	busy := &feed{name: failoverFeed, tables: changelog.SmallTables("busy", 1), rate: 100}
	if err := f.prepare(ctx, busy); err != nil {
		return err
	}
	feeding, stop := context.WithCancel(ctx)
	defer stop()
	fed := make(chan error, 1)
	go func() { fed <- busy.write(feeding) }()
	for _, w := range failureModes() {
		for n := range trials {
			if err := f.try(ctx, &w); err != nil {
				return fmt.Errorf("%s, trial %d: %w", w.name, n+1, err)
			}
		}
		o.printf("%s: %d trials done", w.name, trials)
	}
	if err := f.drain(ctx, many); err != nil {
		return err
	}
	stop()
	if err := <-fed; err != nil {
		return err
	}
	return f.checkResults(ctx, trials, many)
}

const failoverFeed = "failover"

func (f *failover) prepare(ctx context.Context, busy *feed) (err error) {
	f.observer, err = newObserver(f.harness, workload.NewClusterView(nil))
	if err != nil {
		return err
	}
	f.timing, err = f.readTiming(ctx)
	if err != nil {
		return err
	}
	if err := f.create(ctx, busy); err != nil {
		return err
	}
	f.dispatcher, err = f.dispatcherOf(ctx, busy.name, busy.tables[0].Name)
	return err
}

// try runs one trial, once the cluster is healthy and the table is being written.
func (f *failover) try(ctx context.Context, w *failureMode) error {
	before, err := f.awaitWrites(ctx, 0)
	if err != nil {
		return err
	}
	if err := f.awaitWatermark(ctx, before); err != nil {
		return err
	}
	for _, a := range f.cluster.Agents {
		if a.Name != before.GetNode() {
			continue
		}
		at, err := w.inject(ctx, f, a)
		if err != nil {
			return err
		}
		f.outages[w.name] = append(f.outages[w.name], checker.Outage{Dispatcher: f.dispatcher, Epoch: evidence.Epoch(before.GetEpoch()), At: at})
		_, err = f.awaitWrites(ctx, before.GetEpoch())
		if err == nil && w.restartSupervisor && !a.Stop(stopTimeout) {
			err = fmt.Errorf("%s did not stop within %v of SIGTERM", a.Name, stopTimeout)
		}
		return err
	}
	return fmt.Errorf("owner %q is not an agent", before.GetNode())
}

// awaitWatermark waits until the watermark has advanced under the dispatcher's current placement. If owners keep dying before
// that, the cluster takes it for a crash loop and delays the next start. A trial is meant to measure a single failure.
func (f *failover) awaitWatermark(ctx context.Context, d *weirv1.Dispatcher) error {
	return sleep.Until(ctx, time.Minute, func() error {
		feed, err := f.admin.Changefeed(ctx, failoverFeed, nil)
		if err == nil && feed.GetWatermarkAt() <= d.GetPlacedAt() {
			err = fmt.Errorf("the watermark has not advanced since dispatcher %d was placed", d.GetId())
		}
		return err
	})
}

// awaitCluster restarts stopped processes and waits until every agent is live. On an overloaded machine a server may exit by
// itself. The trials go on in that case, and the summary reports the exit as a violation.
func (f *failover) awaitCluster(ctx context.Context) error {
	for {
		if err := f.cluster.Start(); err != nil {
			return err
		}
		live, err := f.liveNodes(ctx)
		if err == nil && live == len(f.cluster.Agents) {
			return nil
		}
		if !sleep.For(ctx, 100*time.Millisecond) {
			return fmt.Errorf("%d of %d agents are live: %w", live, len(f.cluster.Agents), errors.Join(err, ctx.Err()))
		}
	}
}

// awaitWrites waits until the table is written under an epoch greater than after. If after is 0, it also waits for every
// process.
func (f *failover) awaitWrites(ctx context.Context, after uint64) (*weirv1.Dispatcher, error) {
	ctx, cancel := context.WithTimeout(ctx, 60*time.Second)
	defer cancel()
	if after == 0 {
		if err := f.awaitCluster(ctx); err != nil {
			return nil, err
		}
	}
	for {
		applied, leader := f.observer.applied(ctx)
		d, err := f.admin.Dispatcher(ctx, f.dispatcher, nil)
		clusterUp := after != 0 || len(applied) == len(f.cluster.Servers) && leader != ""
		if err == nil && clusterUp && d.GetEpoch() > after && d.GetPhase() == weirv1.Phase_PHASE_RUNNING && d.GetOperator() == 0 &&
			d.GetProgress().GetEpoch() == d.GetEpoch() && d.GetProgress().GetRows() > 0 {
			return d, nil
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return nil, fmt.Errorf("the table is not written 60 s later: dispatcher %v: %w", d, errors.Join(err, ctx.Err()))
		}
	}
}

// checkResults stops the cluster, reads the evidence and prints the table.
func (f *failover) checkResults(ctx context.Context, trials, many int) error {
	f.stop()
	ops, err := f.recorder.Close()
	if err != nil {
		return err
	}
	agents, err := f.ledgers()
	if err != nil {
		return err
	}
	newest, err := f.newestEpoch(ctx)
	if err != nil {
		return err
	}
	s := f.summary
	s.outcomes(ops)
	s.note("lease %v, heartbeat %v, tick %v; each bound allows another %v for machine load",
		f.timing.lasts, f.timing.heartbeat, f.timing.tick, noise)
	s.note("%-24s %6s %9s %9s %9s %9s %9s", "from the fault to the", "trials", "minimum", "median", "maximum", "earliest", "bound")
	s.note("successor's first write")
	for _, w := range failureModes() {
		durations, missing := checker.OutageDurations(agents, "write", f.outages[w.name])
		f.row(w.name, w.bounds(f.timing), durations, missing, trials)
	}
	durations, missing := checker.OutageDurations(agents, "claim", f.drained.outages)
	f.row("move of a drain", f.timing.drained(), durations, missing, many)
	s.note("drain: %d moves in %.1f s", len(f.drained.outages), f.drained.took.Seconds())
	for _, w := range failureModes() {
		s.note("%s: %s", w.name, w.trial)
	}
	s.note("move of a drain: from the entry that confirms the stop to the successor's first claim; %d dispatchers, %d at once",
		many, drainConcurrency)
	for name, outages := range f.outages {
		for _, o := range outages {
			if newest <= o.Epoch {
				s.violate("%s: the sink's own ledger has no write under a later epoch than %d", name, o.Epoch)
			}
		}
	}
	f.removeBinary()
	return s.finish(f.options)
}

func (f *failover) row(name string, bounds checker.OutageBounds, durations []time.Duration, missing, want int) {
	s := f.summary
	s.count(name+": trials", float64(len(durations)), float64(want))
	if missing > 0 {
		s.violate("%s: no successor has written after %d of the faults", name, missing)
	}
	if len(durations) == 0 {
		return
	}
	ms := func(d time.Duration) string { return fmt.Sprintf("%.3f s", d.Seconds()) }
	s.note("%-24s %6d %9s %9s %9s %9s %9s", name, len(durations),
		ms(durations[0]), ms(durations[len(durations)/2]), ms(durations[len(durations)-1]), ms(bounds.Least), ms(bounds.Most))
	early, late := bounds.Beyond(durations)
	if early > 0 {
		s.violate("%s: %d successors wrote sooner than %v after the fault, before the old owner must have stopped", name, early, bounds.Least)
	}
	if late > 0 {
		s.violate("%s: %d of %d took longer than %v and %v for noise", name, late, len(durations), bounds.Most, bounds.Noise)
	}
}

// newestEpoch returns the highest epoch under which the sink has accepted a write.
func (f *failover) newestEpoch(ctx context.Context) (newest evidence.Epoch, err error) {
	sink, err := evidence.OpenSink(f.path(failoverFeed + ".db"))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, sink.Close()) }()
	entries, err := sink.Entries(ctx)
	for _, e := range entries {
		if e.Op == "write" {
			newest = max(newest, e.Epoch)
		}
	}
	return newest, err
}
