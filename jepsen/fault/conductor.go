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
)

// Conductor is the nemesis: it injects and heals faults on a seeded schedule.
type Conductor struct {
	Scene *Scene
	Kinds []*Kind
	Seed  uint64
	// Required lists the Kinds that must be injected at least once. They fall due in order, Spacing apart.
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
	// Tell is an optional callback, called on injection and again, with Mended set, after healing.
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
	Injury
	kind    *Kind
	since   time.Time
	record  Record
	targets []*cluster.Process
	quota   *Quota // nil unless the fault is part of one
}

// Run injects Kinds on a random schedule until ctx is done, and returns once all faults are healed.
func (c *Conductor) Run(ctx context.Context) ([]Record, error) {
	if len(c.Kinds) == 0 {
		return nil, nil
	}
	return c.Script(func() error {
		sched := newSchedule(c.Kinds, c.Events, c.Seed)
		for started := time.Now(); ctx.Err() == nil && !c.failed(); {
			next, ok := c.adjust(sched.next(), time.Since(started))
			if !ok {
				sleep(ctx, 10*time.Millisecond)
				continue
			}
			trigger, r := c.await(ctx, next), rand.New(rand.NewPCG(c.Seed, next.seed))
			if in := c.aim(ctx, next.kind, r); in != nil {
				in.record.Trigger = trigger
				c.awaitInFlight(ctx, in, c.inFlightTimeout(trigger))
				c.launch(ctx, in, next.lasts, r)
			}
		}
		return nil
	})
}

// Script runs a schedule that calls [Conductor.Fill] and [Conductor.Inject] from one goroutine. It returns once all faults are
// healed.
func (c *Conductor) Script(schedule func() error) ([]Record, error) {
	var err error
	c.log, err = os.Create(c.LogFile)
	if err != nil {
		return nil, fmt.Errorf("write faults: %w", err)
	}
	c.changed = make(chan struct{})
	c.fail(schedule())
	c.healing.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.records, errors.Join(append(c.errs, c.log.Close())...)
}

// Inject injects a fault immediately, and heals it when during returns. Calls may be nested.
func (c *Conductor) Inject(ctx context.Context, k *Kind, target *cluster.Process, during func(Record) error) error {
	in := newFault(k, []*cluster.Process{target})
	if err := c.begin(ctx, in, rand.New(rand.NewPCG(c.Seed, uint64(c.started)))); err != nil {
		return err
	}
	defer c.heal(context.WithoutCancel(ctx), in)
	return during(in.record)
}

func (c *Conductor) failed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.errs) > 0
}

// await waits until a fault is due and returns its trigger, if any.
func (c *Conductor) await(ctx context.Context, next plannedFault) (trigger string) {
	if next.alone {
		c.awaitFewer(ctx, 1)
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

// awaitFewer waits until fewer than limit faults are active.
func (c *Conductor) awaitFewer(ctx context.Context, limit int) {
	for {
		c.mu.Lock()
		busy, changed := len(c.active) >= limit, c.changed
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

func newFault(k *Kind, targets []*cluster.Process) *activeFault {
	return &activeFault{
		kind: k, targets: targets, since: time.Now(),
		record: Record{Kind: k.Name, Family: k.Family, Targets: processNames(targets), Majority: k.Takes == Majority},
	}
}

// aim chooses the targets of a fault. It returns nil if none is eligible.
func (c *Conductor) aim(ctx context.Context, k *Kind, r *rand.Rand) *activeFault {
	free := c.free(k)
	if free == nil || ctx.Err() != nil {
		return nil
	}
	targets := k.Aim(ctx, c.Scene, free, r)
	if len(targets) == 0 || !c.keepsQuorum(k, targets) {
		return nil
	}
	return newFault(k, targets)
}

// launch injects a fault, then verifies and heals it in the background.
func (c *Conductor) launch(ctx context.Context, in *activeFault, lasts time.Duration, r *rand.Rand) {
	if err := c.begin(ctx, in, r); err != nil {
		if ctx.Err() == nil && !errors.Is(err, errNotNow) {
			c.fail(err)
		}
		return
	}
	c.healing.Go(func() {
		ends := time.Now().Add(lasts)
		if in.Proof != nil {
			if err := in.Proof(ctx); err != nil && ctx.Err() == nil {
				in.record.Unreal = err.Error()
			}
		}
		sleep(ctx, time.Until(ends))
		c.heal(context.WithoutCancel(ctx), in)
	})
}

// begin injects a fault and registers it as active.
func (c *Conductor) begin(ctx context.Context, in *activeFault, r *rand.Rand) (err error) {
	open := c.aimedAt(ctx, in.record.Targets)
	in.record.N, in.record.Begun = c.started+1, history.Now()
	in.Injury, err = in.kind.Begin(ctx, c.Scene, in.targets, r)
	if err != nil {
		if in.Mend != nil { // undo a partial injection
			c.healing.Go(func() { c.fail(in.Mend(context.WithoutCancel(ctx))) })
		}
		return fmt.Errorf("inject fault %d, %s: %w", in.record.N, in.kind.Name, err)
	}
	c.started++
	in.record.Injected, in.record.Detail = history.Now(), in.Detail
	in.record.Operations = c.stillOpen(open, in.record.Begun)
	c.mu.Lock()
	in.record.Overlaps = len(c.active)
	c.active = append(c.active, in)
	c.mu.Unlock()
	c.notify(in.record)
	return nil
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
		err = fmt.Errorf("heal fault %d, %s: %w", in.record.N, in.Detail, err)
		if in.kind.Procedure {
			in.record.Unreal = "the procedure was not completed"
		}
	}
	in.record.Mended = history.Now()
	if in.Instants != nil {
		in.record.Instants = in.Instants()
	}
	err = errors.Join(err, c.countCalls(in))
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

func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}
