package fence

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// TrackerConfig configures a [Tracker].
type TrackerConfig struct {
	// Term is the leader's term, which acks carry.
	Term uint64
	// Class is the server's clock class: its drift lengthens every wait.
	Class clock.Class
	// Appends is the process's record of append times, shared by all terms.
	Appends *Appends
}

// Tracker is the server side of the protocol for one leader term. It reads no clock: callers pass the time. Create it after the
// term's first entry is applied and discard it when leadership is lost; only the append times outlive it. All methods are safe
// for concurrent use.
//
// A leader cannot acknowledge a heartbeat at once. It may have been deposed without knowing it, and its successor would know
// nothing of the lease that it has extended. It therefore repeats these steps, which cover all nodes together:
//
//  1. RecordHeartbeat notes each heartbeat as it arrives.
//  2. Capture collects the heartbeats since the last tick, and the leader proposes a tick that names their incarnations.
//  3. Once that tick is applied, Release returns the acks for the incarnations that it accepted.
//
// After step 3, the leader may Enroll those incarnations. Their heartbeats then go to CaptureEnrolled instead of Capture, and a
// quorum check takes the place of the tick.
//
// Due finds the incarnations whose last renewal is so old that their leases must have lapsed.
type Tracker struct {
	cfg TrackerConfig

	mu       sync.Mutex
	contacts map[uint64]*contact
	// arrived has every contact with a pending heartbeat, so that a capture need not visit the others.
	arrived []arrival
}

type arrival struct {
	incarnation uint64
	contact     *contact
}

// contact is the per-term state of one incarnation.
type contact struct {
	newest     uint64 // highest sequence number received
	receivedAt clock.Reading
	pending    bool   // a heartbeat arrived since the last Capture
	rejected   bool   // a tick's verdict rejected the incarnation, which is permanent
	acked      uint64 // highest sequence number acknowledged
	ackedAt    clock.Reading
	health
	enrollment
}

// health detects a node that sends heartbeats but does no work: its gate stays closed because acks do not reach it, or it makes
// no progress on its orders. Renewing its lease would leave its dispatchers stalled forever. After the limit, ticks therefore
// omit the node, and it expires like one that is silent.
type health struct {
	closedSince, stalledSince clock.Reading
	closed, stalled           bool
	done                      uint64 // Heartbeat.Done as of stalledSince
	limit                     time.Duration
}

// Heartbeat is a heartbeat received by the leader.
type Heartbeat struct {
	Incarnation, Seq uint64
	// Open reports whether the node's gate was open at send time.
	Open bool
	// Done is the index of the last orders that the node has executed, and Due the index of the latest orders for it.
	Done, Due uint64
	// Lease is the duration recorded at registration.
	Lease time.Duration
}

// HeartbeatResult is the effect of a heartbeat.
type HeartbeatResult uint8

const (
	// HeartbeatCounted: the next tick or quorum check will cover the heartbeat.
	HeartbeatCounted HeartbeatResult = iota + 1
	// HeartbeatOld: the heartbeat is a duplicate or out of order; ignored.
	HeartbeatOld
	// HeartbeatSilenced: the node has been closed or stalled for too long. Ticks omit it until it recovers.
	HeartbeatSilenced
	// HeartbeatRejected: a tick has rejected the incarnation as fenced or ended. The node must register again.
	HeartbeatRejected
)

// String names the result.
func (h HeartbeatResult) String() string {
	switch h {
	case HeartbeatCounted:
		return "counted"
	case HeartbeatOld:
		return "old"
	case HeartbeatSilenced:
		return "silenced"
	case HeartbeatRejected:
		return "refused"
	default:
		return fmt.Sprintf("heard(%d)", uint8(h))
	}
}

// NewTracker returns an empty tracker. The error is a *SettingError.
func NewTracker(cfg TrackerConfig) (*Tracker, error) {
	switch {
	case cfg.Term == 0:
		return nil, &SettingError{
			CodeNoTerm, "Term", "term 0 has no leader",
			"create the tracker after the leader term has begun",
		}
	case cfg.Appends == nil:
		return nil, &SettingError{
			CodeNoAppends, "Appends", "a tracker needs the process's record of append times",
			"pass it",
		}
	case !cfg.Class.Valid():
		return nil, &SettingError{
			CodeUnknownClass, "Class", fmt.Sprintf("clock class %s is unknown", cfg.Class.String()),
			"use boot+raw or monotonic",
		}
	}
	return &Tracker{cfg: cfg, contacts: make(map[uint64]*contact)}, nil
}

// RecordHeartbeat records a heartbeat and its arrival time.
func (t *Tracker) RecordHeartbeat(hb Heartbeat, at clock.Reading) HeartbeatResult {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.contacts[hb.Incarnation]
	if c == nil {
		c = &contact{}
		t.contacts[hb.Incarnation] = c
	}
	switch {
	case c.rejected:
		return HeartbeatRejected
	case hb.Seq <= c.newest:
		return HeartbeatOld
	}
	c.newest, c.receivedAt = hb.Seq, at
	c.observe(hb, at)
	if c.silenced(at) {
		c.pending = false
		return HeartbeatSilenced
	}
	if !c.pending {
		t.arrived = append(t.arrived, arrival{hb.Incarnation, c})
	}
	c.pending = true
	return HeartbeatCounted
}

func (s *health) observe(hb Heartbeat, at clock.Reading) {
	s.limit = silenceAfter(hb.Lease)
	if closed := !hb.Open; closed != s.closed {
		s.closed, s.closedSince = closed, at
	}
	behind := hb.Done < hb.Due
	if behind != s.stalled || hb.Done != s.done {
		s.stalled, s.done, s.stalledSince = behind, hb.Done, at
	}
}

func (s *health) silenced(now clock.Reading) bool {
	return s.closed && clock.MinElapsed(s.closedSince, now) > s.limit ||
		s.stalled && clock.MinElapsed(s.stalledSince, now) > s.limit
}

// Excuse takes d, which ends now, off the time for which nodes have been closed or stalled. Call it when the leader could not
// send acks or orders for that long, so that it does not silence nodes for a failure of its own.
func (t *Tracker) Excuse(d time.Duration, now clock.Reading) {
	t.mu.Lock()
	defer t.mu.Unlock()
	postpone := func(since clock.Reading) clock.Reading {
		return since.Add(max(0, min(d, clock.MinElapsed(since, now))))
	}
	for _, c := range t.contacts {
		c.closedSince, c.stalledSince = postpone(c.closedSince), postpone(c.stalledSince)
	}
}

// Returned forgets for how long an incarnation has been closed or stalled. Call it before the first heartbeat after a long silence, in
// which the node could get no acks or orders.
func (t *Tracker) Returned(incarnation uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.contacts[incarnation]; c != nil {
		c.health = health{}
	}
}

// Batch is the set of heartbeats that one tick or quorum check covers, and whose acks it may release.
type Batch struct {
	heartbeats []captured
}

type captured struct {
	incarnation, seq uint64
	receivedAt       clock.Reading
	contact          *contact
}

// Incarnations returns the incarnations to name in the tick, in ascending order.
func (b *Batch) Incarnations() []uint64 {
	out := make([]uint64, len(b.heartbeats))
	for i, h := range b.heartbeats {
		out[i] = h.incarnation
	}
	return out
}

// Capture returns the heartbeats received since the last call, except those of enrolled incarnations. Call it before proposing
// the tick, so that every heartbeat in the batch arrived before the entry is appended anywhere. If the tick is not applied on
// this server, drop the batch; later heartbeats replace it.
func (t *Tracker) Capture() *Batch {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.capture(false)
}

// capture takes the pending heartbeats of either the enrolled incarnations or the others. Requires t.mu.
func (t *Tracker) capture(enrolled bool) *Batch {
	b := &Batch{}
	for _, a := range t.arrived {
		if c := a.contact; c.pending && c.enrolled() == enrolled {
			c.pending = false
			b.heartbeats = append(b.heartbeats, captured{a.incarnation, c.newest, c.receivedAt, c})
		}
	}
	t.arrived = slices.DeleteFunc(t.arrived, func(a arrival) bool { return !a.contact.pending })
	slices.SortFunc(b.heartbeats, func(x, y captured) int { return cmp.Compare(x.incarnation, y.incarnation) })
	return b
}

// Release returns the acks to send for a batch. Call it once the batch's tick is applied on this server, not merely
// committed, with the entry's term and the incarnations that the verdict rejected. An entry of another term releases
// nothing, even at the same index. Send acks in the order of the calls. Each heartbeat is acknowledged at most once, and a
// rejected incarnation never again.
//
// Ack.Elapsed is measured between successive values of now, but never from before the previously acknowledged heartbeat
// arrived. Otherwise a leader that paused between reading its clock and Capture would report more time than the node
// measured, and the node would infer a clock stall.
func (t *Tracker) Release(b *Batch, term uint64, rejected []uint64, now clock.Reading) []Ack {
	t.mu.Lock()
	defer t.mu.Unlock()
	if term != t.cfg.Term {
		return nil
	}
	for _, inc := range rejected {
		if c := t.contacts[inc]; c != nil {
			c.rejected, c.pending = true, false
		}
	}
	acks := make([]Ack, 0, len(b.heartbeats))
	for _, h := range b.heartbeats {
		c := t.contacts[h.incarnation]
		if c == nil || c.rejected || h.seq <= c.acked {
			continue
		}
		ack := Ack{Incarnation: h.incarnation, Seq: h.seq, Term: t.cfg.Term, LeaderClass: t.cfg.Class}
		if c.acked > 0 {
			ack.Elapsed = max(0, clock.MaxElapsed(c.ackedAt, now))
		}
		c.acked, c.ackedAt = h.seq, clock.Later(h.receivedAt, now)
		acks = append(acks, ack)
	}
	return acks
}

// Node describes a live incarnation in the applied state.
type Node struct {
	Incarnation uint64
	// LastTick is the index of the last applied entry that has renewed the lease: a tick, the registration, or the start of
	// a term.
	LastTick uint64
	// Lease and Class are those recorded at registration.
	Lease time.Duration
	Class clock.Class
	// Fenced is set if a command has fenced the incarnation. Ticks no longer renew it.
	Fenced bool
}

// Expirable is an incarnation whose lease has lapsed even under the maximum clock drift.
type Expirable struct {
	Incarnation uint64
	// ExpectTick is the compare-and-set condition of the expiry, which fails if a later tick has named the incarnation.
	ExpectTick uint64
	// Silent is the time since the last renewal; see [Tracker.Silence].
	Silent time.Duration
	Fenced bool
}

// Due returns the incarnations that may be expired now, longest silent first; nodes must list all live ones. An incarnation
// is due once its [Tracker.Silence] has reached [Wait], unless it is unfenced and has a heartbeat pending.
//
// Due ends the enrollment of the incarnations that it returns, and discards the state of those that are not in nodes.
func (t *Tracker) Due(now clock.Reading, nodes []Node) []Expirable {
	t.mu.Lock()
	defer t.mu.Unlock()
	live := make(map[uint64]struct{}, len(nodes))
	var due []Expirable
	for _, n := range nodes {
		live[n.Incarnation] = struct{}{}
		silent := t.silence(n, now)
		if silent < Wait(n.Lease, n.Class, t.cfg.Class) {
			continue
		}
		if c := t.contacts[n.Incarnation]; c != nil {
			if c.pending && !n.Fenced {
				continue
			}
			c.dueTick = max(c.dueTick, n.LastTick)
		}
		due = append(due, Expirable{n.Incarnation, n.LastTick, silent, n.Fenced})
	}
	t.forget(live, now)
	slices.SortFunc(due, func(x, y Expirable) int {
		return cmp.Or(cmp.Compare(y.Silent, x.Silent), cmp.Compare(x.Incarnation, y.Incarnation))
	})
	return due
}

// Silence returns the time since a node's lease can last have been renewed: since this server received its LastTick, or since
// the arrival of the last heartbeat that CaptureEnrolled has returned, whichever is later.
func (t *Tracker) Silence(n Node, now clock.Reading) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.silence(n, now)
}

func (t *Tracker) silence(n Node, now clock.Reading) time.Duration {
	silent := clock.MinElapsed(t.cfg.Appends.LearnTick(n.Incarnation, n.LastTick, now), now)
	if c := t.contacts[n.Incarnation]; c != nil {
		return min(silent, c.sinceRenewal(now))
	}
	return silent
}

// forget discards incarnations that are not live. An incarnation may only seem so because its registration is newer than the
// caller's view. It is therefore kept if it has a pending heartbeat, or a lease of which only this tracker knows.
func (t *Tracker) forget(live map[uint64]struct{}, now clock.Reading) {
	alive := func(inc uint64) bool {
		_, ok := live[inc]
		return ok
	}
	for inc, c := range t.contacts {
		if !c.pending && !alive(inc) && c.sinceRenewal(now) >= MaxWait() {
			delete(t.contacts, inc)
		}
	}
	t.cfg.Appends.Forget(alive)
}

// Silenced returns, in ascending order, the incarnations that ticks omit despite their heartbeats, because they have been
// closed or stalled for more than twice their lease.
func (t *Tracker) Silenced(now clock.Reading) []uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []uint64
	for inc, c := range t.contacts {
		if !c.rejected && c.silenced(now) {
			out = append(out, inc)
		}
	}
	slices.Sort(out)
	return out
}

// IsSilenced reports whether [Tracker.Silenced] lists an incarnation.
func (t *Tracker) IsSilenced(incarnation uint64, now clock.Reading) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, ok := t.contacts[incarnation]
	return ok && !c.rejected && c.silenced(now)
}
