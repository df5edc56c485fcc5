package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
)

// The schedule of shard-fencing consists of rounds. Each round injects every kind of fault until it has hit a write, and then waits
// for the group to converge. The restore comes between two rounds, at half time.

// slowestRound sets the minimum counts: a run must complete one round in each such period.
func (u *shardSetup) slowestRound() time.Duration {
	if u.failsafe {
		return 7 * time.Minute
	}
	return 3 * time.Minute
}

func (f *shardFencing) inject(ctx context.Context, faults *fault.Scheduler) error {
	if f.unfenced {
		f.injectUntilStale(ctx, faults)
		return nil
	}
	if f.control {
		f.injectControl(ctx, faults)
		return nil
	}
	duration := cmp.Or(f.options.Time, sized(f.options, 30*time.Minute, 0))
	s := &shardSchedule{shardFencing: f, faults: faults, overlapping: f.overlappingKinds(), alone: f.loneKinds()}
	end := time.Now().Add(duration)
	ok := s.rounds(ctx, end.Add(-duration/2)) && s.restore(ctx)
	if ok && duration > 0 {
		s.rounds(ctx, end)
	}
	minimum := float64(max(1, duration/f.slowestRound()))
	for _, k := range slices.Concat(s.overlapping, s.alone) {
		f.summary.count(k.Name+" faults that hit a write", float64(fault.Goal{Kind: k}.Reached(s.records)), minimum)
	}
	f.summary.count("restores from a backup", float64(fault.Completed(s.records, restoreKind)), 1)
	f.summary.count("admitted moves", float64(f.moves.Load()), 10*minimum)
	f.summary.count("rounds after which every shard converged", float64(s.completed), minimum)
	return nil
}

// shardSchedule is the state of the rounds. Its methods return false if the run cannot go on.
type shardSchedule struct {
	*shardFencing
	faults             *fault.Scheduler
	overlapping, alone []*fault.Kind
	records            []fault.Record
	completed          int
}

// rounds runs at least one round, and begins no further one after the given time.
func (s *shardSchedule) rounds(ctx context.Context, until time.Time) bool {
	from := history.Now()
	defer func() { s.windows = append(s.windows, checker.Window{From: from, To: history.Now()}) }()
	for s.once(ctx, s.overlapping, 3) && s.converged(ctx) && s.beganWell(from) && s.once(ctx, s.alone, 1) && s.converged(ctx) {
		s.completed++
		s.options.printf("round %d: all shards are written by their owners; %d moves so far", s.completed, s.moves.Load())
		if time.Now().After(until) {
			return true
		}
	}
	return false
}

func (s *shardSchedule) restore(ctx context.Context) bool {
	if !s.once(ctx, []*fault.Kind{fault.Named(restoreKind)}, 1) {
		return false
	}
	s.options.printf("the restored cluster places no shards until all earlier leases have expired")
	return s.converged(ctx)
}

// once injects one more fault of each kind, in random order.
func (s *shardSchedule) once(ctx context.Context, kinds []*fault.Kind, concurrency int) (ok bool) {
	timeout := s.slowestRound() + 2*time.Minute
	q := &fault.Quota{Concurrency: concurrency, PauseMin: 100 * time.Millisecond, PauseMax: 1500 * time.Millisecond, AnyWriter: true}
	for _, k := range kinds {
		g := fault.Goal{Kind: k, CountMisses: k.Procedure}
		g.Count = g.Reached(s.records) + 1
		q.Goals = append(q.Goals, g)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s.faults.Seed++ // or every round would have the same order and durations
	s.records, ok = s.faults.Fill(ctx, q)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		s.summary.violate("round %d: some faults found no write to hit within %v", s.completed+1, timeout)
	}
	return ok && ctx.Err() == nil
}

func (s *shardSchedule) converged(ctx context.Context) bool {
	err := s.converge(ctx, "")
	if err != nil {
		s.summary.violate("the shards did not converge after fault %d: %v", len(s.records), err)
	}
	return err == nil
}

// beganWell ends a run whose first faults have already left a gap without an excuse. Its verdict is then certain, and a build with
// slow takeovers would need many times as long for the remaining faults. Later rounds skip this, because reading the growing ledgers
// would disturb the workers.
func (s *shardSchedule) beganWell(from int64) bool {
	if s.completed > 0 {
		return true
	}
	now := history.Now()
	agents, err := s.ledgers()
	if err != nil { // the final check reports it
		return true
	}
	g := &groupRecords{
		shardSetup: s.shardSetup, span: checker.Window{From: from, To: now}, lives: s.incarnations(), faults: s.records,
		calls: s.newEvidence(agents, nil).agents.Calls, reports: s.sampler.samples(),
	}
	if !g.hasGapSoFar() {
		return true
	}
	s.options.printf("a shard has been without a working owner for too long; the remaining faults are skipped")
	return false
}

// injectControl partitions workers from the servers until each kind of worker has caused each anomaly.
func (f *shardFencing) injectControl(ctx context.Context, faults *fault.Scheduler) {
	q := &fault.Quota{Concurrency: 2, PauseMax: time.Second, More: func(ctx context.Context) bool {
		agents, ledgerErr := f.ledgers()
		writes, err := f.commits(ctx, 0)
		trial := &Summary{}
		if ledgerErr == nil && err == nil { // the final check reports the errors
			f.newEvidence(agents, writes).countAnomalies(trial)
		}
		f.countSkippedSoFar(ctx, trial)
		return len(trial.MissedMinimums()) > 0 || (f.resizes && !f.hasRepeatedEvent(ctx))
	}}
	for _, kind := range f.kinds() {
		q.Goals = append(q.Goals, fault.Goal{Kind: f.against(kind, "one-way", leases("one-way-agent", 2.5, 3)), Count: 1})
	}
	f.fill(ctx, faults, q, 4*time.Minute)
}

// leases returns a kind of the catalogue whose duration is given in leases.
func leases(name string, least, most float64) *fault.Kind {
	return fault.Named(name).WithDuration(time.Duration(least*float64(shardLease)), time.Duration(most*float64(shardLease)))
}

// overlappingKinds returns the faults of which several are active at once. Signals reach only the process that the harness has
// started, so the commands of a paused or killed `weir run` are left to its watchdogs.
func (f *shardFencing) overlappingKinds() []*fault.Kind {
	kinds := []*fault.Kind{
		fault.Named("kill-leader"), fault.Named("kill-follower"), fault.Named("kill-servers"),
		fault.Named("pause-leader"), fault.Named("isolate-leader"), fault.Named("halves"),
	}
	if f.failsafe { // an outage that can begin while workers are being replaced
		kinds = append(kinds, renamed("kill-cluster", leases("kill-servers", 2, 4)), fault.Named("agent-off-leader"))
	}
	if slices.Contains(f.kinds(), wrappedWorker) {
		kinds = append(kinds,
			f.against(wrappedWorker, "kill-watchdog", &fault.Kind{Family: fault.Processes, Least: time.Second, Most: time.Second, Begin: killChild}))
	}
	for _, kind := range f.kinds() {
		kinds = append(kinds,
			f.against(kind, "kill", leases("kill-agent", 0.01, 2)),
			f.against(kind, "pause", leases("pause-agent", 1.5, 3)),
			f.against(kind, "brief-pause", leases("pause-agent", 0.6, 1.2)), // the lease may lapse without the incarnation expiring
			f.against(kind, "isolate", leases("isolate-agent", 1.5, 3)),
			f.against(kind, "one-way", leases("one-way-agent", 0.6, 3)),
		)
	}
	return kinds
}

// loneKinds returns the faults that check the recovery themselves or hit many workers, and therefore overlap no others.
func (f *shardFencing) loneKinds() []*fault.Kind {
	kinds := []*fault.Kind{
		fault.Named("rolling-restart"),
		{Name: "rolling-workers", Family: fault.Processes, Aim: fault.AllAgents, Begin: f.restartWorkers},
	}
	kinds = append(kinds, f.applicationKinds()...)
	if f.failsafe {
		kinds = slices.Concat(kinds, f.outageKinds(), f.failoverKinds())
	}
	for _, kind := range f.kinds() {
		kinds = append(kinds, f.against(kind, "broken", &fault.Kind{Family: fault.Work, Least: time.Second, Most: shardLease, Begin: f.breakWorker}))
	}
	return kinds
}

// against renames a fault, and aims it at a worker of one kind that is writing.
func (f *shardFencing) against(kind workerKind, name string, k *fault.Kind) *fault.Kind {
	k.Name = name + "-" + string(kind)
	k.Aim = func(_ context.Context, _ *fault.Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
		for _, i := range r.Perm(len(free)) {
			if f.kindOf[free[i].Name] == kind && f.isWriting(free[i]) {
				return []*cluster.Process{free[i]}
			}
		}
		return nil
	}
	return k
}

func (f *shardFencing) isWriting(p *cluster.Process) bool {
	at, err := evidence.Newest(f.cluster.Ledger(p.Name), func(l *evidence.Line) bool { return l.Outcome == "accepted" })
	return err == nil && time.Duration(history.Now()-at) < 200*time.Millisecond
}

func killChild(_ context.Context, _ *fault.Environment, targets []*cluster.Process, _ *rand.Rand) (fault.Injection, error) {
	_, err := targets[0].KillChild()
	return fault.Injection{
		Detail: "a watchdog of " + targets[0].Name + " killed",
		Proof:  func(context.Context) error { return err }, // the last shard may just have left, and the fault then does not count
		Mend:   func(context.Context) error { return nil },
	}, nil
}

// breakWorker makes a worker fail every shard while it keeps its lease. It stays broken until all shards run elsewhere.
func (f *shardFencing) breakWorker(_ context.Context, _ *fault.Environment, targets []*cluster.Process, _ *rand.Rand) (fault.Injection, error) {
	name := targets[0].Name
	marker := f.path(name + ".broken")
	return fault.Injection{Detail: name + " fails every shard", Mend: func(ctx context.Context) error {
		if err := f.converge(ctx, name); err != nil {
			f.summary.violate("the shards did not leave the broken worker %s: %v", name, err)
		}
		return os.Remove(marker)
	}}, os.WriteFile(marker, nil, 0o600)
}

func (f *shardFencing) restartWorkers(_ context.Context, _ *fault.Environment, targets []*cluster.Process, r *rand.Rand) (fault.Injection, error) {
	return fault.Injection{Detail: "the workers restarted in turn", Mend: func(ctx context.Context) error {
		for _, i := range r.Perm(len(targets)) {
			if err := f.restartWorker(ctx, targets[i]); err != nil {
				return fmt.Errorf("restart %s: %w", targets[i].Name, err)
			}
		}
		return nil
	}}, nil
}

func (f *shardFencing) restartWorker(ctx context.Context, p *cluster.Process) error {
	p.Stop(stopTimeout)
	if status := p.Latest().Status; status != "exit status 0" {
		f.summary.violate("the graceful shutdown of %s ended with %s; see %s", p.Name, status, p.LogFile)
	}
	if err := p.Start(); err != nil {
		return err
	}
	if err := f.converge(ctx, ""); err != nil {
		f.summary.violate("the shards did not converge after the restart of %s: %v", p.Name, err)
	}
	return nil
}
