package fault

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// Scheduler injects and heals faults on a seeded schedule. In Jepsen's terms it is the nemesis.
//
// Random faults test little if they hit an idle process, or if they keep the cluster without a quorum for the whole run. So the
// scheduler waits for work that a fault can interrupt, and keeps these invariants:
//
//   - A quorum of the servers stays available, except during a kind that takes the [Majority]. No fault of the schedule starts
//     while such a kind is active.
//   - Two faults that act on the same resource of a process, such as its connections, never target it together.
//   - Every injected fault is healed and recorded, also after ctx is done.
//
// In [Scheduler.Run], each fault takes these steps. One goroutine runs the first four for all faults, so no fault begins
// between the choice of a target and the injection.
//
//  1. The schedule plans the kind, its duration and when it is due. adjust may replace or skip the plan.
//  2. await waits for the planned pause or trigger.
//  3. chooseTargets picks processes within the invariants, and awaitInFlight waits briefly until they are busy.
//  4. begin injects the fault.
//  5. A goroutine of the fault's own verifies its effect, waits for its duration, and heals it.
type Scheduler struct {
	// Scene is the environment that the faults act on. Run chooses among Kinds.
	Scene *Environment
	Kinds []*Kind
	Seed  uint64
	// Required lists the Kinds that must be injected at least once. The first is due after Spacing, the second after twice that
	// time, and so on.
	Required []*Kind
	Spacing  time.Duration
	// Recorder knows the requests in flight. It is nil if there are no clients.
	Recorder *history.Recorder
	// Events are optional named triggers. Each blocks until its event occurs, or returns false when ctx is done.
	Events map[string]func(ctx context.Context) bool
	// EventTimeout, if set, shortens the wait for an event, which would otherwise use up a short run.
	EventTimeout time.Duration
	// LogFile receives one JSON line per fault.
	LogFile string
	// Tell is an optional callback. It is called after each injection, and again after healing, when the record has Mended set.
	Tell func(Record)

	healing sync.WaitGroup
	started int // the number of faults so far

	mu      sync.Mutex
	active  []*activeFault
	records []Record
	errs    []error
	log     *os.File
	changed chan struct{} // closed when a fault ends
}

// activeFault is a fault that has been injected and not yet healed.
type activeFault struct {
	Injection
	kind    *Kind
	since   time.Time
	record  Record
	targets []*cluster.Process
	quota   *Quota // nil unless the fault is part of one
}

// Run injects Kinds on a random schedule until ctx is done, and returns once all faults are healed.
func (s *Scheduler) Run(ctx context.Context) ([]Record, error) {
	if len(s.Kinds) == 0 {
		return nil, nil
	}
	return s.Script(func() error {
		sched := newSchedule(s.Kinds, s.Events, s.Seed)
		for started := time.Now(); ctx.Err() == nil && !s.failed(); {
			next, ok := s.adjust(sched.next(), time.Since(started))
			if !ok {
				sleep.For(ctx, 10*time.Millisecond)
				continue
			}
			trigger, r := s.await(ctx, next), rand.New(rand.NewPCG(s.Seed, next.seed))
			if f := s.chooseTargets(ctx, next.kind, r); f != nil {
				f.record.Trigger = trigger
				s.awaitInFlight(ctx, f, s.inFlightTimeout(trigger))
				s.launch(ctx, f, next.lasts, r)
			}
		}
		return nil
	})
}

// Script runs a schedule that calls [Scheduler.Fill] and [Scheduler.Inject] from one goroutine. It returns once all faults are
// healed.
func (s *Scheduler) Script(schedule func() error) ([]Record, error) {
	var err error
	s.log, err = os.Create(s.LogFile)
	if err != nil {
		return nil, fmt.Errorf("write faults: %w", err)
	}
	s.changed = make(chan struct{})
	s.fail(schedule())
	s.healing.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.records, errors.Join(append(s.errs, s.log.Close())...)
}

// Inject injects a fault immediately, and heals it when during returns. Calls may be nested.
func (s *Scheduler) Inject(ctx context.Context, k *Kind, target *cluster.Process, during func(Record) error) error {
	f := newFault(k, []*cluster.Process{target})
	if err := s.begin(ctx, f, rand.New(rand.NewPCG(s.Seed, uint64(s.started)))); err != nil {
		return err
	}
	defer s.heal(context.WithoutCancel(ctx), f)
	return during(f.record)
}

func (s *Scheduler) failed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.errs) > 0
}

// await waits until a fault is due and returns its trigger, if any.
func (s *Scheduler) await(ctx context.Context, next plannedFault) (trigger string) {
	if next.alone {
		s.awaitFewer(ctx, 1)
	}
	if next.kind.Procedure && next.kind.Takes == Majority {
		s.healing.Wait() // includes faults that began only in part: a restore must not bring back a drain that is being cleared
	}
	sleep.For(ctx, next.pause)
	if next.trigger == "" {
		return ""
	}
	timeout := 5 * time.Second
	if s.EventTimeout > 0 {
		timeout = min(timeout, s.EventTimeout)
	}
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if s.Events[next.trigger](bounded) {
		return next.trigger
	}
	return "" // timed out: inject without a trigger
}

// awaitFewer waits until fewer than limit faults are active.
func (s *Scheduler) awaitFewer(ctx context.Context, limit int) {
	for {
		s.mu.Lock()
		busy, changed := len(s.active) >= limit, s.changed
		s.mu.Unlock()
		if !busy {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

func newFault(k *Kind, targets []*cluster.Process) *activeFault {
	return &activeFault{
		kind: k, targets: targets, since: time.Now(),
		record: Record{Kind: k.Name, Family: k.Family, Targets: cluster.Names(targets), Majority: k.Takes == Majority},
	}
}

// chooseTargets picks the targets of a fault. It returns nil if none is eligible.
func (s *Scheduler) chooseTargets(ctx context.Context, k *Kind, r *rand.Rand) *activeFault {
	free := s.free(k)
	if free == nil || ctx.Err() != nil {
		return nil
	}
	targets := k.Aim(ctx, s.Scene, free, r)
	if len(targets) == 0 || !s.keepsQuorum(k, targets) {
		return nil
	}
	return newFault(k, targets)
}

// launch injects a fault, then verifies and heals it in the background.
func (s *Scheduler) launch(ctx context.Context, f *activeFault, lasts time.Duration, r *rand.Rand) {
	if err := s.begin(ctx, f, r); err != nil {
		if ctx.Err() == nil && !errors.Is(err, errIneligible) {
			s.fail(err)
		}
		return
	}
	s.healing.Go(func() {
		ends := time.Now().Add(lasts)
		if f.Proof != nil {
			if err := f.Proof(ctx); err != nil && ctx.Err() == nil {
				f.record.Unreal = err.Error()
			}
		}
		sleep.For(ctx, time.Until(ends))
		s.heal(context.WithoutCancel(ctx), f)
	})
}

// begin injects a fault and registers it as active.
func (s *Scheduler) begin(ctx context.Context, f *activeFault, r *rand.Rand) (err error) {
	open := s.requestsNeeding(ctx, f.record.Targets)
	f.record.N, f.record.Begun = s.started+1, history.Now()
	f.Injection, err = f.kind.Begin(ctx, s.Scene, f.targets, r)
	if err != nil {
		if f.Mend != nil { // undo a partial injection
			s.healing.Go(func() { s.fail(f.Mend(context.WithoutCancel(ctx))) })
		}
		return fmt.Errorf("inject fault %d, %s: %w", f.record.N, f.kind.Name, err)
	}
	s.started++
	f.record.Injected, f.record.Detail = history.Now(), f.Detail
	f.record.Operations = s.stillOpen(open, f.record.Begun)
	s.mu.Lock()
	f.record.Overlaps = len(s.active)
	s.active = append(s.active, f)
	s.mu.Unlock()
	s.notify(f.record)
	return nil
}

// Explains reports whether an active fault, or one healed in the last 15 s, may have caused a process to exit. If targetedOnly
// is set, only faults that target the process count.
func (s *Scheduler) Explains(process string, targetedOnly bool) bool {
	const recently = int64(15 * time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	explains := func(r *Record) bool { return !targetedOnly || slices.Contains(r.Targets, process) }
	for _, f := range s.active {
		if explains(&f.record) {
			return true
		}
	}
	return slices.ContainsFunc(s.records, func(r Record) bool { return explains(&r) && history.Now()-r.Mended < recently })
}

// heal ends a fault and writes its record.
func (s *Scheduler) heal(ctx context.Context, f *activeFault) {
	err := f.Mend(ctx)
	if err != nil {
		err = fmt.Errorf("heal fault %d, %s: %w", f.record.N, f.Detail, err)
		if f.kind.Procedure {
			f.record.Unreal = "the procedure was not completed"
		}
	}
	f.record.Mended = history.Now()
	if f.Instants != nil {
		f.record.Instants = f.Instants()
	}
	err = errors.Join(err, s.countCalls(f))
	s.mu.Lock()
	s.active = slices.DeleteFunc(s.active, func(o *activeFault) bool { return o == f })
	s.records = append(s.records, f.record)
	err = errors.Join(err, json.NewEncoder(s.log).Encode(&f.record))
	close(s.changed)
	s.changed = make(chan struct{})
	s.mu.Unlock()
	s.fail(err)
	s.notify(f.record)
}

func (s *Scheduler) fail(err error) {
	if err == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errs = append(s.errs, err)
}

func (s *Scheduler) notify(r Record) {
	if s.Tell != nil {
		s.Tell(r)
	}
}

// free returns the processes that a fault of kind k may target: those on which no active fault occupies the same resource. It
// returns nil while a fault has taken the majority.
func (s *Scheduler) free(k *Kind) []*cluster.Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*cluster.Process
	for _, p := range s.Scene.Cluster.Processes() {
		taken := slices.ContainsFunc(s.active, func(f *activeFault) bool {
			return f.kind.resource() == k.resource() && slices.Contains(f.targets, p)
		})
		if !taken {
			list = append(list, p)
		}
	}
	if slices.ContainsFunc(s.active, func(f *activeFault) bool { return f.kind.Takes == Majority }) {
		return nil
	}
	return list
}

// keepsQuorum reports whether a quorum would survive the fault. A Majority fault instead requires that no server is down.
func (s *Scheduler) keepsQuorum(k *Kind, targets []*cluster.Process) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	lost := map[string]bool{}
	lose := func(k *Kind, targets []*cluster.Process) {
		for _, p := range targets {
			if p.Role == cluster.ServerRole && k.Takes != Nothing {
				lost[p.Name] = true
			}
		}
	}
	for _, f := range s.active {
		lose(f.kind, f.targets)
	}
	if k.Takes == Majority {
		return len(lost) == 0
	}
	lose(k, targets)
	return len(lost) <= (len(s.Scene.Cluster.Servers)-1)/2
}
