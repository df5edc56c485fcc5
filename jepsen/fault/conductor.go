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

// Conductor plays faults by seed until its context ends.
type Conductor struct {
	Scene *Scene
	Kinds []*Kind
	Seed  uint64
	// Required are those of Kinds that must come at least once. They fall due in order, Spacing apart.
	Required []*Kind
	Spacing  time.Duration
	// Recorder knows the requests in flight.
	Recorder *history.Recorder
	// Events are what faults can wait for, by name: each returns true when it has just happened, false when the context
	// ended before. May be empty.
	Events map[string]func(ctx context.Context) bool
	// EventTimeout, if set, shortens the wait for an event, which would otherwise use up a short run.
	EventTimeout time.Duration
	// LogFile takes a line for each fault.
	LogFile string
	// Tell hears of each fault when it has begun and, with Mended set, when it is over; may be nil.
	Tell func(Record)

	mended sync.WaitGroup

	mu      sync.Mutex
	active  []*injury
	records []Record
	errs    []error
	log     *os.File
	changed chan struct{} // closed when a fault ends
}

// injury is an active fault.
type injury struct {
	Injury
	kind    *Kind
	since   time.Time
	record  Record
	targets []*cluster.Process
	open    []history.Operation // requests that it may have hit
}

// Run plays until the context ends, and returns when all is mended.
func (c *Conductor) Run(ctx context.Context) ([]Record, error) {
	if len(c.Kinds) == 0 {
		return nil, nil
	}
	var err error
	if c.log, err = os.Create(c.LogFile); err != nil {
		return nil, fmt.Errorf("write faults: %w", err)
	}
	c.changed = make(chan struct{})
	score := newScore(c.Kinds, c.Events, c.Seed)
	for n, started := 1, time.Now(); ctx.Err() == nil && !c.failed(); {
		next, ok := c.adjust(score.next(), time.Since(started))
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
	c.mended.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.records, errors.Join(append(c.errs, c.log.Close())...)
}

func (c *Conductor) failed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.errs) > 0
}

// await returns when it is time for a fault, with what triggered it.
func (c *Conductor) await(ctx context.Context, next cue) (trigger string) {
	if next.alone {
		c.quiet(ctx)
	}
	if next.kind.Procedure && next.kind.Takes == Majority {
		c.mended.Wait() // also for half-begun faults: a restore must not bring back a drain that was being cleared
	}
	sleep(ctx, next.pause)
	if next.trigger == "" {
		return ""
	}
	patience := 5 * time.Second
	if c.EventTimeout > 0 {
		patience = min(patience, c.EventTimeout)
	}
	bounded, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if c.Events[next.trigger](bounded) {
		return next.trigger
	}
	return "" // it did not come: the fault comes by time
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

// begin injects a fault if there is somebody whom it can hit now, and has it mended after its time.
func (c *Conductor) begin(ctx context.Context, n int, next cue, trigger string) (bool, error) {
	k, r := next.kind, rand.New(rand.NewPCG(c.Seed, next.seed))
	free := c.free(k)
	if free == nil {
		return false, nil
	}
	targets := k.Aim(ctx, c.Scene, free, r)
	if len(targets) == 0 || !c.spares(k, targets) {
		return false, nil
	}
	in := &injury{kind: k, targets: targets, since: time.Now()}
	in.record = Record{N: n, Kind: k.Name, Family: k.Family, Trigger: trigger, Majority: k.Takes == Majority}
	for _, p := range targets {
		in.record.Targets = append(in.record.Targets, p.Name)
	}
	c.moment(ctx, in, trigger)
	in.open = c.aimedAt(ctx, in.record.Targets)
	in.record.Begun = history.Now()
	var err error
	in.Injury, err = k.Begin(ctx, c.Scene, targets, r)
	cutShort := err != nil && ctx.Err() != nil // the run's time was over meanwhile
	if cutShort || errors.Is(err, errNotNow) {
		if in.Mend != nil { // nobody knows whether it has begun
			c.mended.Go(func() { c.fail(in.Mend(context.WithoutCancel(ctx))) })
		}
		return false, nil
	} else if err != nil {
		err = fmt.Errorf("begin fault %d, %s: %w", n, k.Name, err)
		if in.Mend != nil { // a part of it may have happened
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
	c.tell(in.record)
	c.mended.Go(func() {
		ends := time.Now().Add(next.lasts)
		if in.Proof != nil {
			if err := in.Proof(ctx); err != nil && ctx.Err() == nil {
				in.record.Unreal = err.Error()
			}
		}
		sleep(ctx, time.Until(ends))
		c.mend(context.WithoutCancel(ctx), in)
	})
	return true, nil
}

// moment waits a little until the fault would hit something in flight.
func (c *Conductor) moment(ctx context.Context, in *injury, trigger string) {
	patience := 300 * time.Millisecond
	if trigger != "" {
		patience = 5 * time.Millisecond // else the event would be over
	} else if c.rarelyHits() {
		patience = 2 * time.Second
	}
	for end := time.Now().Add(patience); ctx.Err() == nil && time.Now().Before(end); time.Sleep(200 * time.Microsecond) {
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

// Explains says whether a fault may have made a process end by itself: one is active, or was until lately. With mine, only
// those count that aimed at the process.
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

// mend ends a fault and writes its record.
func (c *Conductor) mend(ctx context.Context, in *injury) {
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
	c.active = slices.DeleteFunc(c.active, func(o *injury) bool { return o == in })
	c.records = append(c.records, in.record)
	err = errors.Join(err, json.NewEncoder(c.log).Encode(&in.record))
	close(c.changed)
	c.changed = make(chan struct{})
	c.mu.Unlock()
	c.fail(err)
	c.tell(in.record)
}

func (c *Conductor) fail(err error) {
	if err == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.errs = append(c.errs, err)
}

func (c *Conductor) tell(r Record) {
	if c.Tell != nil {
		c.Tell(r)
	}
}

// free returns the processes that no active fault of the same family has; nil while a majority is lost.
func (c *Conductor) free(k *Kind) []*cluster.Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []*cluster.Process
	for _, p := range c.Scene.Cluster.Processes() {
		taken := slices.ContainsFunc(c.active, func(in *injury) bool {
			return in.kind.hold() == k.hold() && slices.Contains(in.targets, p)
		})
		if !taken {
			list = append(list, p)
		}
	}
	if slices.ContainsFunc(c.active, func(in *injury) bool { return in.kind.Takes == Majority }) {
		return nil
	}
	return list
}

// spares says whether the servers that would be left can still decide, or need not.
func (c *Conductor) spares(k *Kind, targets []*cluster.Process) bool {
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

// stillOpen counts the requests that had not been answered when the fault began.
func (c *Conductor) stillOpen(in *injury) int {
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
