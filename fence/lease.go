package fence

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// maxPending bounds the unacknowledged heartbeats; the oldest are evicted. It exceeds the number sent during the longest
// lease at the shortest practical period.
const maxPending = 4096

// DefaultJitter is the tolerance of clock stall detection. A node concludes that its clock has stalled if the leader has measured
// more time between two acks than the node has, beyond drift and this tolerance. Network delay can only lengthen the node's
// measurement, so the tolerance has to cover nothing but rounding.
const DefaultJitter = 10 * time.Millisecond

// LeaseConfig describes one incarnation's lease.
type LeaseConfig struct {
	// Incarnation is the non-zero number issued at registration.
	Incarnation uint64
	// Lease must be the duration recorded at registration, never a local setting, because servers wait for the recorded one.
	Lease time.Duration
	// Class is the node's clock class as recorded at registration.
	Class clock.Class
	// Jitter is the tolerance of clock stall detection; zero means DefaultJitter.
	Jitter time.Duration
}

func (c LeaseConfig) validate() error {
	switch {
	case c.Incarnation == 0:
		return &SettingError{
			CodeNoIncarnation, "Incarnation", "incarnation 0 is invalid; register the node first",
			"",
		}
	case c.Lease <= 0:
		return &SettingError{
			CodeLeaseTooShort, "Lease",
			fmt.Sprintf("lease %v of the registration is not positive", c.Lease),
			"set a lease and register again",
		}
	case c.Lease > MaxLease:
		return &SettingError{
			CodeLeaseTooLong, "Lease",
			fmt.Sprintf("lease %v of the registration is longer than %v", c.Lease, MaxLease),
			"set a shorter one and register again",
		}
	case !c.Class.Valid():
		return &SettingError{
			CodeUnknownClass, "Class", fmt.Sprintf("clock class %v is unknown", c.Class),
			"use boot+raw or monotonic",
		}
	case c.Jitter < 0:
		return &SettingError{
			CodeNegativeAllowance, "Jitter", fmt.Sprintf("jitter is %v", c.Jitter),
			"set it to zero or more",
		}
	}
	return nil
}

// Ack is the leader's acknowledgement of a heartbeat. It renews the lease.
type Ack struct {
	// Incarnation and Seq name the heartbeat.
	Incarnation, Seq uint64
	// Term is the acknowledging leader's term.
	Term uint64
	// Elapsed is the time on the leader's clock since its previous ack to this incarnation in this term; zero for the
	// first.
	Elapsed time.Duration
	// LeaderClass is the leader's clock class; the zero value counts as the worst.
	LeaderClass clock.Class
}

// window is the immutable snapshot of the lease that writes check.
type window struct {
	deadline clock.Reading
	opening  uint64 // number of times the lease has opened
	err      error  // if set, writes fail regardless of the deadline
}

// heartbeat is a heartbeat that was sent and is not yet acknowledged.
type heartbeat struct {
	seq uint64
	at  clock.Reading
}

// Lease is the node side of the protocol for one incarnation. It reads no clock: callers pass the time. It starts closed. After a
// restart or fencing, a node needs a new incarnation and a new Lease.
//
// Send records the time at which each heartbeat leaves, and Acked moves the deadline to that time plus the lease duration.
// Counting from the arrival of the ack would be unsafe: an ack can be delayed for any length of time, during which the leader's
// wait is already running.
//
// All methods are safe for concurrent use, and Check is lock-free.
type Lease struct {
	cfg    LeaseConfig
	window atomic.Pointer[window]

	mu       sync.Mutex
	reason   Reason        // why the lease was fenced, or zero
	term     uint64        // highest term seen
	lastSeq  uint64        // last sequence number issued
	lastSent clock.Reading // send time of lastSeq
	pending  []heartbeat   // ascending seq, all > acked; pruned by dropExpired
	acked    uint64        // highest sequence number acknowledged
	base     ackBase
}

// ackBase is the baseline for stall detection: the send time of the last acknowledged heartbeat, and the term of its ack.
type ackBase struct {
	term uint64
	at   clock.Reading
}

// NewLease returns a closed lease. An error is a *SettingError.
func NewLease(cfg LeaseConfig) (*Lease, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if cfg.Jitter == 0 {
		cfg.Jitter = DefaultJitter
	}
	l := &Lease{cfg: cfg}
	l.window.Store(&window{err: ErrNotYetOpen})
	return l, nil
}

// Send returns the next heartbeat's sequence number and records now as its send time. The caller must read now before
// sending any byte, and may reuse a number only to retransmit identical bytes. Calls must be in the order of their readings,
// because a clock that goes backwards fences the lease. After ErrFenced, the only error, the incarnation must send nothing
// more.
func (l *Lease) Send(now clock.Reading) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lastSeq > 0 && now.Regressed(l.lastSent) {
		l.fence(ReasonClockBack)
	}
	if l.reason != 0 {
		return 0, ErrFenced
	}
	l.lastSeq++
	l.lastSent = now
	l.dropExpired(now)
	l.pending = append(l.pending, heartbeat{seq: l.lastSeq, at: now})
	return l.lastSeq, nil
}

// dropExpired drops heartbeats that are too old to renew the lease, and makes room for one more within maxPending.
func (l *Lease) dropExpired(now clock.Reading) {
	n := 0
	for n < len(l.pending) && clock.MaxElapsed(l.pending[n].at, now) >= l.cfg.Lease {
		n++
	}
	n = max(n, len(l.pending)-maxPending+1)
	if n > 0 {
		l.pending = slices.Delete(l.pending, 0, n)
	}
}

// Acked processes an ack received at now. The new deadline counts from the heartbeat's send time and never moves backwards. The
// result is AckOpened if the lease was closed until this ack. A caller may learn of a short lapse in no other way, and must then
// treat its writes in flight as belonging to the previous opening.
func (l *Lease) Acked(ack Ack, now clock.Reading) AckResult {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.admit(ack); r != 0 {
		return r
	}
	if l.stalled(ack, now) {
		l.fence(ReasonClockStall)
		return AckStalled
	}
	sent, known := l.take(ack)
	if !known || clock.MaxElapsed(sent, now) >= l.cfg.Lease {
		return AckLate
	}
	old := l.window.Load()
	next := &window{deadline: sent.Add(l.cfg.Lease).Add(overstay), opening: old.opening}
	result := AckExtended
	if old.check(now, 0) != nil {
		next.opening++
		result = AckOpened
	}
	l.window.Store(next)
	return result
}

// admit returns zero if the ack is for an unacknowledged heartbeat of this incarnation and is not from an old term.
// Otherwise it returns the reason to ignore the ack.
func (l *Lease) admit(ack Ack) AckResult {
	switch {
	case l.reason != 0:
		return AckFenced
	case ack.Incarnation != l.cfg.Incarnation || ack.Seq == 0 || ack.Seq > l.lastSeq:
		return AckForeign
	case ack.Term < l.term:
		return AckOldTerm
	}
	l.term = ack.Term
	if ack.Seq <= l.acked {
		return AckOld
	}
	return 0
}

// stalled reports whether the node's clock has stalled, as it does in a paused virtual machine. Such a clock would keep the lease
// valid after the leader has reassigned the node's work.
//
// Each ack carries the time that has passed on the leader since its previous ack. The node compares that with its own time from
// sending the previously acknowledged heartbeat until now. The node's interval begins earlier and ends later than the leader's,
// whatever the delays and even if acks were lost, so it can be shorter only if the node's clock has stalled.
func (l *Lease) stalled(ack Ack, now clock.Reading) bool {
	if ack.Elapsed <= 0 || l.base.term != ack.Term {
		return false
	}
	least := clock.ScaleDown(ack.Elapsed, clock.Million-l.cfg.Class.Drift(), clock.Million+ack.LeaderClass.Drift())
	return least > clock.MaxElapsed(l.base.at, now)+l.cfg.Jitter
}

// take removes the acknowledged heartbeat and its predecessors from pending, and returns its send time.
func (l *Lease) take(ack Ack) (clock.Reading, bool) {
	l.acked = ack.Seq
	n := 0
	for n < len(l.pending) && l.pending[n].seq < ack.Seq {
		n++
	}
	known := n < len(l.pending) && l.pending[n].seq == ack.Seq
	if !known {
		l.pending = slices.Delete(l.pending, 0, n)
		return clock.Reading{}, false
	}
	at := l.pending[n].at
	l.pending = slices.Delete(l.pending, 0, n+1)
	l.base = ackBase{term: ack.Term, at: at}
	return at, true
}

// SawTerm records a leader's term. Acks from older terms are then ignored.
func (l *Lease) SawTerm(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term = max(l.term, term)
}

// Fence closes the lease permanently. It returns false, and keeps the first reason, if the lease was already fenced.
func (l *Lease) Fence(reason Reason) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.fence(reason)
}

func (l *Lease) fence(reason Reason) bool {
	if l.reason != 0 {
		return false
	}
	l.reason = reason
	old := l.window.Load()
	l.window.Store(&window{deadline: old.deadline, opening: old.opening, err: ErrFenced})
	l.pending = nil
	return true
}

// Check returns nil if a write that takes effect within w of now is covered by the lease; w is zero for a sink that checks
// tokens. Every write calls it immediately before the sink. It neither allocates nor locks. The error is ErrNotYetOpen,
// ErrLapsed, ErrMargin or ErrFenced.
func (l *Lease) Check(now clock.Reading, w time.Duration) error {
	return l.window.Load().check(now, w)
}

// CheckIn is Check for a writer that claimed its sink during the given opening. It returns ErrReopened if the lease has
// lapsed since then, however briefly.
func (l *Lease) CheckIn(opening uint64, now clock.Reading, w time.Duration) error {
	win := l.window.Load()
	if err := win.check(now, w); err != nil {
		return err
	}
	if win.opening != opening {
		return ErrReopened
	}
	return nil
}

// check compares margin with the remaining time, because adding a large margin to now could overflow.
func (w *window) check(now clock.Reading, margin time.Duration) error {
	if w.err != nil {
		return w.err
	}
	left := w.left(now)
	switch {
	case left <= 0:
		return ErrLapsed
	case left <= margin:
		return ErrMargin
	}
	return nil
}

func (w *window) left(now clock.Reading) time.Duration {
	return min(w.deadline.Boot-now.Boot, w.deadline.Raw-now.Raw)
}

// Remaining is the time to the deadline, zero when no write may start.
func (l *Lease) Remaining(now clock.Reading) time.Duration {
	win := l.window.Load()
	if win.err != nil {
		return 0
	}
	return max(0, win.left(now))
}

// Opening returns the number of times the lease has opened. A claim at a sink is valid for one opening.
func (l *Lease) Opening() uint64 { return l.window.Load().opening }

// Incarnation returns the incarnation that holds the lease.
func (l *Lease) Incarnation() uint64 { return l.cfg.Incarnation }

// Status describes a lease, for status output and heartbeats.
type Status struct {
	Incarnation uint64
	State       State
	Reason      Reason
	// Remaining is the time to the deadline; zero unless open.
	Remaining time.Duration
	Lease     time.Duration
	// Opening counts how often the lease has opened.
	Opening uint64
	// Term is the highest leader term seen. NewestAck and LastSent are the highest sequence numbers acknowledged and sent.
	Term, NewestAck, LastSent uint64
}

// State describes the lease at now.
func (l *Lease) State(now clock.Reading) Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	win := l.window.Load()
	s := Status{
		Incarnation: l.cfg.Incarnation, Lease: l.cfg.Lease, Opening: win.opening,
		Term: l.term, NewestAck: l.acked, LastSent: l.lastSeq,
	}
	switch {
	case l.reason != 0:
		s.State, s.Reason = Fenced, l.reason
	case win.err != nil:
		s.State, s.Reason = Closed, ReasonNotYetOpen
	case win.left(now) <= 0:
		s.State, s.Reason = Closed, ReasonLapsed
	default:
		s.State, s.Reason, s.Remaining = Open, ReasonNone, win.left(now)
	}
	return s
}
