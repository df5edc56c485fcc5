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
	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/history"
)

// Conductor is the nemesis: it injects and heals faults on a seeded schedule.
type Conductor struct {
	Scene *Scene
	Kinds []*Kind
	Seed  uint64
	// Required lists the Kinds that must be injected at least once. They fall due in order, Spacing apart.
	Required []*Kind
	Spacing  time.Duration
	// Recorder knows the requests in flight.
	Recorder *history.Recorder
	// Events are optional named triggers. Each blocks until its event occurs, or returns false when ctx is done.
	Events map[string]func(ctx context.Context) bool
	// EventTimeout, if set, shortens the wait for an event, which would otherwise use up a short run.
	EventTimeout time.Duration
	// LogFile receives one JSON line per fault.
	LogFile string
	// Tell is an optional callback, called on injection and again, with Mended set, after healing.
	Tell func(Record)

	healing sync.WaitGroup

	mu      sync.Mutex
	active  []*activeFault
	records []Record
	errs    []error
	log     *os.File
	changed chan struct{} // closed when a fault ends
}

// activeFault is a fault that has been injected and not yet healed.
type activeFault struct {
	Injury
	kind    *Kind
	since   time.Time
	record  Record
	targets []*cluster.Process
	open    []history.Operation // requests that it may have hit
}

// Run injects faults until ctx is done, and returns once all are healed.
func (c *Conductor) Run(ctx context.Context) ([]Record, error) {
	if len(c.Kinds) == 0 {
		return nil, nil
	}
	var err error
	if c.log, err = os.Create(c.LogFile); err != nil {
		return nil, fmt.Errorf("write faults: %w", err)
	}
	c.changed = make(chan struct{})
	sched := newSchedule(c.Kinds, c.Events, c.Seed)
	for n, started := 1, time.Now(); ctx.Err() == nil && !c.failed(); {
		next, ok := c.adjust(sched.next(), time.Since(started))
		if !ok {
			sleep(ctx, 10*time.Millisecond)
			continue
		}
		trigger := c.await(ctx, next)
		if ctx.Err() != nil {
			break
		}
		begun, err := c.begin(ctx, n, next, trigger)
		if err != nil {
			c.fail(err)
			break
		}
		if begun {
			n++
		}
	}
	c.healing.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.records, errors.Join(append(c.errs, c.log.Close())...)
}

func (c *Conductor) failed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.errs) > 0
}

// await waits until a fault is due and returns its trigger, if any.
func (c *Conductor) await(ctx context.Context, next plannedFault) (trigger string) {
	if next.alone {
		c.quiet(ctx)
	}
	if next.kind.Procedure && next.kind.Takes == Majority {
		c.healing.Wait() // also for half-begun faults: a restore must not bring back a drain that was being cleared
	}
	sleep(ctx, next.pause)
	if next.trigger == "" {
		return ""
	}
	timeout := 5 * time.Second
	if c.EventTimeout > 0 {
		timeout = min(timeout, c.EventTimeout)
	}
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if c.Events[next.trigger](bounded) {
		return next.trigger
	}
	return "" // timed out: inject without a trigger
}

// quiet returns when no fault is active.
func (c *Conductor) quiet(ctx context.Context) {
	for {
		c.mu.Lock()
		busy, changed := len(c.active) > 0, c.changed
		c.mu.Unlock()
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

// begin injects a fault if it has an eligible target, and schedules its healing.
func (c *Conductor) begin(ctx context.Context, n int, next plannedFault, trigger string) (bool, error) {
	k, r := next.kind, rand.New(rand.NewPCG(c.Seed, next.seed))
	free := c.free(k)
	if free == nil {
		return false, nil
	}
	targets := k.Aim(ctx, c.Scene, free, r)
	if len(targets) == 0 || !c.keepsQuorum(k, targets) {
		return false, nil
	}
	in := &activeFault{kind: k, targets: targets, since: time.Now()}
	in.record = Record{N: n, Kind: k.Name, Family: k.Family, Trigger: trigger, Majority: k.Takes == Majority}
	for _, p := range targets {
		in.record.Targets = append(in.record.Targets, p.Name)
	}
	c.awaitInFlight(ctx, in, trigger)
	in.open = c.aimedAt(ctx, in.record.Targets)
	in.record.Begun = history.Now()
	var err error
	in.Injury, err = k.Begin(ctx, c.Scene, targets, r)
	cutShort := err != nil && ctx.Err() != nil // the run ended during injection
	if cutShort || errors.Is(err, errNotNow) {
		if in.Mend != nil { // the fault may have taken effect
			c.healing.Go(func() { c.fail(in.Mend(context.WithoutCancel(ctx))) })
		}
		return false, nil
	} else if err != nil {
		err = fmt.Errorf("begin fault %d, %s: %w", n, k.Name, err)
		if in.Mend != nil { // undo a partial injection
			err = errors.Join(err, in.Mend(context.WithoutCancel(ctx)))
		}
		return false, err
	}
	in.record.Detail = in.Detail
	in.record.Operations = c.stillOpen(in)
	c.mu.Lock()
	in.record.Overlaps = len(c.active)
	c.active = append(c.active, in)
	c.mu.Unlock()
	c.notify(in.record)
	c.healing.Go(func() {
		ends := time.Now().Add(next.lasts)
		if in.Proof != nil {
			if err := in.Proof(ctx); err != nil && ctx.Err() == nil {
				in.record.Unreal = err.Error()
			}
		}
		sleep(ctx, time.Until(ends))
		c.heal(context.WithoutCancel(ctx), in)
	})
	return true, nil
}

// awaitInFlight waits briefly until a target has work in flight.
func (c *Conductor) awaitInFlight(ctx context.Context, in *activeFault, trigger string) {
	timeout := 300 * time.Millisecond
	if trigger != "" {
		timeout = 5 * time.Millisecond // a longer wait would miss the event
	} else if c.rarelyHits() {
		timeout = 2 * time.Second
	}
	for end := time.Now().Add(timeout); ctx.Err() == nil && time.Now().Before(end); time.Sleep(200 * time.Microsecond) {
		for _, p := range in.targets {
			if p.Role == cluster.AgentRole {
				if open, err := evidence.LastIsAttempt(c.Scene.Cluster.Ledger(p.Name)); open || err != nil {
					return
				}
			}
		}
		if len(c.aimedAt(ctx, in.record.Targets)) > 0 {
			return
		}
	}
}

// Explains reports whether an active or recent fault may have caused a process to exit. If mine is set, only faults that
// target the process count.
func (c *Conductor) Explains(process string, mine bool) bool {
	const lately = int64(15 * time.Second)
	c.mu.Lock()
	defer c.mu.Unlock()
	explains := func(r *Record) bool { return !mine || slices.Contains(r.Targets, process) }
	for _, in := range c.active {
		if explains(&in.record) {
			return true
		}
	}
	return slices.ContainsFunc(c.records, func(r Record) bool { return explains(&r) && history.Now()-r.Mended < lately })
}

// heal ends a fault and writes its record.
func (c *Conductor) heal(ctx context.Context, in *activeFault) {
	err := in.Mend(ctx)
	if err != nil {
		err = fmt.Errorf("mend fault %d, %s: %w", in.record.N, in.Detail, err)
		if in.kind.Procedure {
			in.record.Unreal = "the procedure was not completed"
		}
	}
	in.record.Mended = history.Now()
	if in.Instants != nil {
		in.record.Instants = in.Instants()
	}
	for _, p := range in.targets {
		if p.Role == cluster.AgentRole {
			calls, cerr := evidence.InFlightAt(c.Scene.Cluster.Ledger(p.Name), in.record.Begun)
			in.record.Calls += calls
			err = errors.Join(err, cerr)
		}
	}
	c.mu.Lock()
	c.active = slices.DeleteFunc(c.active, func(o *activeFault) bool { return o == in })
	c.records = append(c.records, in.record)
	err = errors.Join(err, json.NewEncoder(c.log).Encode(&in.record))
	close(c.changed)
	c.changed = make(chan struct{})
	c.mu.Unlock()
	c.fail(err)
	c.notify(in.record)
}

func (c *Conductor) fail(err error) {
	if err == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.errs = append(c.errs, err)
}

func (c *Conductor) notify(r Record) {
	if c.Tell != nil {
		c.Tell(r)
	}
}

// free returns the processes that no conflicting fault targets, or nil while quorum is lost.
func (c *Conductor) free(k *Kind) []*cluster.Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []*cluster.Process
	for _, p := range c.Scene.Cluster.Processes() {
		taken := slices.ContainsFunc(c.active, func(in *activeFault) bool {
			return in.kind.hold() == k.hold() && slices.Contains(in.targets, p)
		})
		if !taken {
			list = append(list, p)
		}
	}
	if slices.ContainsFunc(c.active, func(in *activeFault) bool { return in.kind.Takes == Majority }) {
		return nil
	}
	return list
}

// keepsQuorum reports whether a quorum would survive the fault. A Majority fault instead requires that no server is down.
func (c *Conductor) keepsQuorum(k *Kind, targets []*cluster.Process) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	lost := map[string]bool{}
	lose := func(k *Kind, targets []*cluster.Process) {
		for _, p := range targets {
			if p.Role == cluster.ServerRole && k.Takes != Nothing {
				lost[p.Name] = true
			}
		}
	}
	for _, in := range c.active {
		lose(in.kind, in.targets)
	}
	if k.Takes == Majority {
		return len(lost) == 0
	}
	lose(k, targets)
	return len(lost) <= (len(c.Scene.Cluster.Servers)-1)/2
}

// aimedAt returns the requests in flight that need one of the targets: all, if that is the leader or changes the quorum by joining.
func (c *Conductor) aimedAt(ctx context.Context, targets []string) []history.Operation {
	if slices.ContainsFunc(c.Scene.Cluster.Spares, func(p *cluster.Process) bool { return slices.Contains(targets, p.Name) }) {
		return c.Recorder.InFlight()
	}
	if !slices.ContainsFunc(c.Scene.Cluster.Servers, func(p *cluster.Process) bool { return slices.Contains(targets, p.Name) }) {
		return nil
	}
	leads := slices.Contains(targets, c.Scene.Leader(ctx))
	return slices.DeleteFunc(c.Recorder.InFlight(), func(op history.Operation) bool {
		return !leads && (len(op.Tries) == 0 || !slices.Contains(targets, op.Tries[len(op.Tries)-1]))
	})
}

// stillOpen counts the requests that were still in flight at injection.
func (c *Conductor) stillOpen(in *activeFault) int {
	n := 0
	for _, op := range in.open {
		if end := c.Recorder.Returned(op.ID); end == 0 || end > in.record.Begun {
			n++
		}
	}
	return n
}

func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}
