package fence

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// GateConfig configures a [Gate].
type GateConfig struct {
	Lease  LeaseConfig
	Clock  clock.Clock
	Timers clock.Timers
	// OnEdge, if set, is called for every transition in order, for ledgers and metrics. It runs under the gate's lock, so it
	// must return quickly and must not call the gate.
	OnEdge func(Edge)
}

// EdgeKind is the type of a gate transition.
type EdgeKind uint8

const (
	// EdgeOpened: the lease is valid. A writer may continue once it has claimed its sink again.
	EdgeOpened EdgeKind = iota + 1
	// EdgeClosed: the deadline passed and in-flight writes were canceled.
	EdgeClosed
	// EdgeFenced: the gate is closed permanently.
	EdgeFenced
)

// String names the edge.
func (k EdgeKind) String() string {
	switch k {
	case EdgeOpened:
		return "opened"
	case EdgeClosed:
		return "closed"
	case EdgeFenced:
		return "fenced"
	default:
		return fmt.Sprintf("edge(%d)", uint8(k))
	}
}

// Edge is a state transition of a gate.
type Edge struct {
	Kind        EdgeKind
	Incarnation uint64
	Opening     uint64
	Reason      Reason
	// At is when the gate detected the transition.
	At clock.Reading
	// Deadline is the lease deadline. When the gate closes, no write has started after Deadline, however late At is.
	Deadline clock.Reading
}

// Gate admits a node's writes while its Lease is valid, and cancels in-flight writes when the lease lapses. All methods are safe
// for concurrent use.
//
// A gate could be a flag that a timer clears at the deadline, but that would be unsafe. When a paused process resumes, a writer
// may run before the timer's goroutine does, and would see a gate that is still open. Allow therefore reads the clock itself, and
// safety depends on nothing else. Run only cancels writes that are already in flight, so that they end sooner.
//
// A gate starts closed, opens with the first ack, and may close and reopen any number of times until it is fenced. Each period
// for which it is open is an opening, with its own number. A write that was delayed during a lapse may still reach the sink, so a
// writer must claim its sink again in each opening; see [Gate.AllowIn].
type Gate struct {
	lease  *Lease
	clock  clock.Clock
	timers clock.Timers
	onEdge func(Edge)

	mu      sync.Mutex
	open    bool                         // the last edge emitted was EdgeOpened
	fenced  bool                         // EdgeFenced has been emitted
	nextID  uint64                       // next key in bound
	bound   map[uint64]func(cause error) // cancel functions of the contexts bound to the current opening
	changed chan struct{}                // closed and replaced at every edge
	rearm   chan struct{}                // wakes Run when the gate opens
}

// NewGate returns a closed gate. Run must be running for writes in flight to be canceled.
func NewGate(cfg GateConfig) (*Gate, error) {
	lease, err := NewLease(cfg.Lease)
	if err != nil {
		return nil, err
	}
	if cfg.Clock == nil || cfg.Timers == nil {
		return nil, &SettingError{
			CodeNoClock, "Clock", "a gate needs a clock and timers",
			"pass both",
		}
	}
	if class := clock.ClassOf(cfg.Clock); class.Drift() > cfg.Lease.Class.Drift() {
		return nil, &SettingError{
			CodeUnknownClass, "Class", fmt.Sprintf("the clock (%s) drifts more than the class recorded at registration (%s) allows; register with %s",
				class.String(), cfg.Lease.Class.String(), class.String()),
			"",
		}
	}
	return &Gate{
		lease: lease, clock: cfg.Clock, timers: cfg.Timers, onEdge: cfg.OnEdge,
		bound: make(map[uint64]func(error)), changed: make(chan struct{}), rearm: make(chan struct{}, 1),
	}, nil
}

// Allow returns nil if a write that takes effect within w may start now; w is zero for a sink that checks tokens. It reads the
// clock, so the goroutine that writes must call it immediately before it calls the sink. It returns the errors of [Lease.Check]
// and does not allocate.
func (g *Gate) Allow(w time.Duration) error { return g.lease.Check(g.clock.Now(), w) }

// AllowIn is Allow for a writer whose claim at the sink was made under the given opening, see [Lease.CheckIn].
func (g *Gate) AllowIn(opening uint64, w time.Duration) error {
	return g.lease.CheckIn(opening, g.clock.Now(), w)
}

// Send returns the next heartbeat's sequence number and records its send time; see [Lease.Send].
func (g *Gate) Send() (uint64, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.clock.Now()
	seq, err := g.lease.Send(now)
	if err != nil {
		g.syncState(now)
	}
	return seq, err
}

// Acked processes an ack that was just received. If the lease had lapsed, even undetected, the contexts bound to the
// previous opening are canceled before the gate reopens.
func (g *Gate) Acked(ack Ack) AckResult {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.clock.Now()
	before := g.lease.window.Load()
	result := g.lease.Acked(ack, now)
	switch result {
	case AckOpened:
		g.announceClosed(now, before, ReasonLapsed)
		g.announceOpened(now)
	case AckStalled:
		g.syncState(now)
	case AckExtended, AckLate, AckOld, AckOldTerm, AckForeign, AckFenced:
	}
	return result
}

// SawTerm records a leader's term. Acks from older terms are then ignored.
func (g *Gate) SawTerm(term uint64) { g.lease.SawTerm(term) }

// Fence closes the gate permanently and cancels in-flight writes. The first reason is kept.
func (g *Gate) Fence(reason Reason) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lease.Fence(reason)
	g.syncState(g.clock.Now())
}

// State returns the current status of the lease.
func (g *Gate) State() Status { return g.lease.State(g.clock.Now()) }

// Left returns the time from at to the latest deadline, which is negative if at is past it.
func (g *Gate) Left(at clock.Reading) time.Duration { return g.lease.window.Load().left(at) }

// Incarnation returns the incarnation that owns the gate.
func (g *Gate) Incarnation() uint64 { return g.lease.Incarnation() }

// Bind derives a context that is canceled, with ErrLapsed or ErrFenced as its cause, when the gate closes. Reopening does
// not revive it. Bind also returns the current opening, for AllowIn, and fails as Allow does. The caller must call release
// when done.
func (g *Gate) Bind(parent context.Context) (ctx context.Context, opening uint64, release func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	opening = g.lease.Opening()
	if err := g.lease.CheckIn(opening, g.clock.Now(), 0); err != nil {
		return nil, 0, nil, err
	}
	ctx, cancel := context.WithCancelCause(parent)
	id := g.nextID
	g.nextID++
	g.bound[id] = cancel
	return ctx, opening, func() { g.release(id) }, nil
}

func (g *Gate) release(id uint64) {
	g.mu.Lock()
	cancel := g.bound[id]
	delete(g.bound, id)
	g.mu.Unlock()
	if cancel != nil {
		cancel(context.Canceled)
	}
}

// InFlight is how many bound contexts have neither been released nor canceled.
func (g *Gate) InFlight() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.bound)
}

// WaitOpen blocks until writes may start and returns the opening. The error is ErrFenced, which is permanent, or the
// context's cause.
func (g *Gate) WaitOpen(ctx context.Context) (uint64, error) {
	for {
		g.mu.Lock()
		changed, opening := g.changed, g.lease.Opening()
		err := g.lease.CheckIn(opening, g.clock.Now(), 0)
		g.mu.Unlock()
		if err == nil {
			return opening, nil
		}
		if errors.Is(err, ErrFenced) {
			return 0, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}

// Run cancels in-flight writes whenever the deadline passes. When the context ends it fences the gate with ReasonShutdown
// and returns nil, so stop it last. It does no I/O.
//
// Timers use a different clock than the lease, so Run rereads the lease's clock at least every quarter lease. That bounds
// the time to detect a lapse after a suspend or when the clocks disagree.
func (g *Gate) Run(ctx context.Context) error {
	longest := g.lease.cfg.Lease / 4
	timer := g.timers.NewTimer(longest)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			g.Fence(ReasonShutdown)
			return nil
		case <-g.rearm:
		case <-timer.C():
		}
		timer.Reset(min(longest, g.closeIfLapsed(longest)))
	}
}

// closeIfLapsed closes an open gate whose deadline has passed. It returns the time until the next check.
func (g *Gate) closeIfLapsed(idle time.Duration) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.clock.Now()
	g.syncState(now)
	if !g.open {
		return idle
	}
	return max(g.lease.Remaining(now), time.Nanosecond)
}

// syncState emits the pending edge if the lease has lapsed or been fenced. Requires g.mu.
func (g *Gate) syncState(now clock.Reading) {
	s := g.lease.State(now)
	win := g.lease.window.Load()
	switch s.State {
	case Fenced:
		g.announceFenced(now, win, s.Reason)
	case Closed:
		g.announceClosed(now, win, s.Reason)
	case Open:
	}
}

func (g *Gate) announceOpened(now clock.Reading) {
	win := g.lease.window.Load()
	g.open = true
	g.edge(Edge{Kind: EdgeOpened, Opening: win.opening, Reason: ReasonNone, At: now, Deadline: win.deadline})
	select {
	case g.rearm <- struct{}{}:
	default:
	}
}

func (g *Gate) announceClosed(now clock.Reading, win *window, reason Reason) {
	if !g.open {
		return
	}
	g.open = false
	g.cancelBound(ErrLapsed)
	g.edge(Edge{Kind: EdgeClosed, Opening: win.opening, Reason: reason, At: now, Deadline: win.deadline})
}

func (g *Gate) announceFenced(now clock.Reading, win *window, reason Reason) {
	if g.fenced {
		return
	}
	g.fenced, g.open = true, false
	g.cancelBound(ErrFenced)
	g.edge(Edge{Kind: EdgeFenced, Opening: win.opening, Reason: reason, At: now, Deadline: win.deadline})
}

func (g *Gate) cancelBound(cause error) {
	for _, cancel := range g.bound {
		cancel(cause)
	}
	clear(g.bound)
}

func (g *Gate) edge(e Edge) {
	e.Incarnation = g.lease.cfg.Incarnation
	close(g.changed)
	g.changed = make(chan struct{})
	if g.onEdge != nil {
		g.onEdge(e)
	}
}
