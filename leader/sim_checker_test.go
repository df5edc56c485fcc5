package leader

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
)

// simChecker checks invariants with global knowledge: real time and the state of every process. It shares no logic with the
// code under test.
type simChecker struct {
	w              *simWorld
	firstViolation string // the first violation; empty: none

	entries []simVerdict                   // committed entries, by index - 1
	holders map[fsm.Incarnation]*simHolder // processes that know their incarnation
	issued  map[fsm.Incarnation]bool
	gone    map[fsm.Incarnation]bool       // fenced or expired: false is fenced
	heards  map[simHeartbeat]time.Duration // when it reached the server
	worst   time.Duration                  // minimum time from the last possible write to the expiry
	counts  [countAll]int

	confirmed map[uint64]time.Duration // by term, when the latest quorum check began that has succeeded
	listed    map[simListing]uint64    // the index of the first tick of a term that accepted an incarnation
	fencedAt  map[fsm.Incarnation]uint64
	expiredAt map[fsm.Incarnation]uint64
}

type simListing struct {
	term uint64
	inc  fsm.Incarnation
}

// simHolder is a process with the gate that it had under an incarnation.
type simHolder struct {
	node *simNode
	gate *fence.Gate
	// unsound means that the clock was paused. Leases cannot tolerate that; fencing tokens can.
	unsound bool
}

type simHeartbeat struct {
	server int
	inc    fsm.Incarnation
	seq    uint64
}

// simVerdict records the effects of an entry.
type simVerdict struct {
	term  uint64
	at    time.Duration
	named map[fsm.Incarnation]bool // incarnations that its ticks accepted
	hash  fsm.Digest
}

// Coverage counters, so that a run in which nothing happens does not pass.
const (
	countExpired = iota
	countTerms
	countAcks
	countStarts
	countRefusedNames
	countStalls
	countFaults
	countRequests
	countLapsedShards
	countFatalShards
	countQuorumAcks
	countDefeatedExpiries
	countAll
)

func countNames() [countAll]string {
	return [countAll]string{
		"expiries", "terms", "accepted acks", "starts of dispatchers", "incarnations rejected by ticks",
		"stalled clocks found", "faults", "requests admitted", "shards ended by a lapse", "fatal errors of shards",
		"acks without a tick", "expiries defeated by a tick",
	}
}

func newSimJudge(w *simWorld) *simChecker {
	return &simChecker{
		w: w, holders: map[fsm.Incarnation]*simHolder{}, gone: map[fsm.Incarnation]bool{}, issued: map[fsm.Incarnation]bool{},
		heards: map[simHeartbeat]time.Duration{}, worst: math.MaxInt64,
		confirmed: map[uint64]time.Duration{}, listed: map[simListing]uint64{}, fencedAt: map[fsm.Incarnation]uint64{},
		expiredAt: map[fsm.Incarnation]uint64{},
	}
}

func (sc *simChecker) violation(format string, args ...any) {
	if sc.firstViolation == "" {
		sc.firstViolation = fmt.Sprintf(format, args...)
		sc.w.tracef("VIOLATION: %s", sc.firstViolation)
	}
}

// applied checks an entry that a server has applied. The first server to apply it sets the reference.
func (sc *simChecker) applied(s *simServer, index int, e *simEntry, verdicts []fsm.Verdict) {
	if index <= len(sc.entries) {
		if known := &sc.entries[index-1]; known.hash != s.state.Hash() || known.term != e.term {
			sc.violation("equal prefix, equal state: %s has another state at index %d than the server that applied it first", s.name(), index)
		}
		return
	}
	done := simVerdict{term: e.term, at: e.at, hash: s.state.Hash()}
	sc.w.mark(done.hash.A)
	for i := range verdicts {
		v := &verdicts[i]
		if v.Reason == fsm.StaleExpire {
			sc.counts[countDefeatedExpiries]++
		}
		if !v.OK() {
			continue
		}
		switch c := e.proposals[i].Command.(type) {
		case *fsm.Tick:
			if done.named == nil {
				done.named = map[fsm.Incarnation]bool{}
			}
			sc.ticked(c, v, done.named)
		case *fsm.ExpireNode:
			sc.expired(c)
			sc.expiredAt[c.Incarnation] = uint64(index)
		case *fsm.Goodbye:
			sc.forgotten(c)
		case *fsm.FenceNode:
			sc.gone[v.Facts.Incarnation] = false
			sc.fencedAt[v.Facts.Incarnation] = uint64(index)
			sc.w.tracef("%s is fenced: %s", c.Node, c.Why)
		case *fsm.RegisterNode:
			if sc.issued[v.Facts.Incarnation] {
				sc.violation("incarnations are not used again: %v is issued to %s", v.Facts.Incarnation, c.Node)
			}
			sc.issued[v.Facts.Incarnation] = true
		case *fsm.BeginTerm:
			sc.counts[countTerms]++
		}
	}
	for inc := range done.named {
		sc.listed[simListing{e.term, inc}] = cmp.Or(sc.listed[simListing{e.term, inc}], uint64(index))
	}
	sc.entries = append(sc.entries, done)
}

// ticked checks that no tick accepts an incarnation that has ended.
func (sc *simChecker) ticked(t *fsm.Tick, v *fsm.Verdict, named map[fsm.Incarnation]bool) {
	for _, inc := range names(t) {
		named[inc] = true
	}
	for _, inc := range v.RefusedNames {
		delete(named, inc)
		sc.counts[countRefusedNames]++
	}
	for inc := range named {
		if _, is := sc.gone[inc]; is {
			sc.violation("an ended incarnation is never named: a tick was accepted for %v", inc)
		}
	}
}

// expired checks that the last write that the lease allows precedes the expiry in real time.
func (sc *simChecker) expired(c *fsm.ExpireNode) {
	sc.counts[countExpired]++
	sc.gone[c.Incarnation] = true
	h := sc.holders[c.Incarnation]
	if h == nil || h.unsound {
		return
	}
	margin := sc.w.now - sc.closing(h.gate)
	sc.w.tracef("%s is expired, %v after its lease ended", c.Node, margin)
	sc.worst = min(sc.worst, margin)
	if margin <= 0 {
		sc.violation("a lease is over before the work is given away: %v of %s may write for %v after its expiry", c.Incarnation, c.Node, -margin)
	}
}

// closing returns the real time at which the node's lease check starts to fail, or now if it already does.
func (sc *simChecker) closing(gate *fence.Gate) time.Duration {
	now := sc.w.now
	defer func() { sc.w.now = now }()
	open := func(t time.Duration) bool {
		sc.w.now = t
		return gate.Allow(0) == nil
	}
	lo, hi := now-5*time.Second, now+5*time.Second
	if open(now) {
		lo = now
	}
	for hi-lo > 1 {
		if mid := lo + (hi-lo)/2; open(mid) {
			lo = mid
		} else {
			hi = mid
		}
	}
	return hi
}

func (sc *simChecker) registered(n *simNode) {
	if h := sc.holders[n.inc]; h != nil {
		sc.violation("incarnations are not used again: %v is that of %s and of another process", n.inc, n)
	}
	n.holder = &simHolder{node: n, gate: n.gate, unsound: n.clock.stalled}
	sc.holders[n.inc] = n.holder
}

// heard records when a heartbeat reached a server.
func (sc *simChecker) heard(s *simServer, inc fsm.Incarnation, seq uint64) {
	sc.heards[simHeartbeat{s.host, inc, seq}] = sc.w.now
}

// acknowledged checks that an ack follows an applied tick of this term that accepted the incarnation. Either that tick or a
// quorum check must have begun after the heartbeat arrived.
func (sc *simChecker) acknowledged(s *simServer, n *simNode, inc fsm.Incarnation, a *session.Ack) {
	if a.Index == 0 || a.Index > uint64(s.applied) {
		sc.violation("an ack follows an applied tick: %s acknowledges heartbeat %d of %s with index %d, and has applied %d",
			s.name(), a.Seq, n, a.Index, s.applied)
		return
	}
	e := &sc.entries[a.Index-1]
	at, arrived := sc.heards[simHeartbeat{s.host, inc, a.Seq}]
	switch {
	case !arrived:
		sc.violation("an ack follows a heartbeat: %s acknowledges heartbeat %d of %v, which has not come", s.name(), a.Seq, inc)
	case e.term == a.Term && e.named[inc] && e.at >= at:
	default:
		sc.acknowledgedByQuorum(n, inc, a, at)
	}
}

func (sc *simChecker) acknowledgedByQuorum(n *simNode, inc fsm.Incarnation, a *session.Ack, arrived time.Duration) {
	sc.counts[countQuorumAcks]++
	listedAt, listed := sc.listed[simListing{a.Term, inc}]
	fencedAt, fenced := sc.fencedAt[inc]
	expiredAt, expired := sc.expiredAt[inc]
	switch {
	case !listed || listedAt > a.Index:
		sc.violation("an ack follows a tick that accepted the name: term %d acknowledges heartbeat %d of %s without one", a.Term, a.Seq, n)
	case fenced && fencedAt <= a.Index:
		sc.violation("a fenced node is not renewed: heartbeat %d of %s is acknowledged at index %d", a.Seq, n, a.Index)
	case expired && expiredAt <= a.Index:
		sc.violation("an expired node is not renewed: heartbeat %d of %s is acknowledged at index %d", a.Seq, n, a.Index)
	case sc.confirmed[a.Term] < arrived:
		sc.violation("an ack follows a quorum check that is younger than the heartbeat: heartbeat %d of %s came %v after the last one",
			a.Seq, n, arrived-sc.confirmed[a.Term])
	}
}

// extended checks that no ack extends the lease of an expired incarnation.
func (sc *simChecker) extended(n *simNode, a *session.Ack) {
	sc.counts[countAcks]++
	if sc.gone[n.inc] && !n.holder.unsound {
		sc.violation("no ack opens an expired lease: heartbeat %d of %s, acknowledged in term %d", a.Seq, n, a.Term)
	}
	sc.writes(n)
}

// writes checks mutual exclusion whenever a node may have gained the right to write. The passage of time only closes gates,
// so every overlap begins here.
func (sc *simChecker) writes(n *simNode) {
	for _, x := range n.workers {
		if n.holder.unsound || !x.mayWrite() {
			continue
		}
		for _, o := range sc.w.nodes {
			for _, y := range o.workers {
				if x != y && !o.holder.unsound && overlap(x, y) && y.mayWrite() {
					sc.violation("one writer per key: %s may write dispatcher %v, and %s dispatcher %v", n, x.pair, o, y.pair)
				}
			}
		}
	}
}

func (sc *simChecker) stalled(n *simNode) {
	sc.counts[countStalls]++
	if !n.holder.unsound {
		sc.violation("no sound clock counts as stalled: %s", n)
	}
}

// converged reports whether there is a leader, every dispatcher is writing, and no operator is running.
func (sc *simChecker) converged() (ok bool, why string) {
	var s *simServer
	for _, o := range sc.w.servers {
		if o.leads && o.activeTerm != nil && (s == nil || o.term > s.term) {
			s = o
		}
	}
	if s == nil {
		return false, "nobody leads"
	}
	v := s.View()
	if n := v.OperatorCount(); n > 0 {
		for op := range v.Operators() {
			return false, fmt.Sprintf("%d operators, the first is %v of dispatcher %d, %v", n, op.Kind, op.Dispatcher, op)
		}
	}
	for row := range v.Dispatchers() {
		h := sc.holders[row.Incarnation]
		if row.Phase != fsm.Running || h == nil {
			return false, fmt.Sprintf("dispatcher %d is %v on %v", row.ID, row.Phase, row.Incarnation)
		}
		writes := false
		for _, x := range h.node.workers {
			writes = writes || x.pair == session.Pair{Dispatcher: row.ID, Epoch: row.Epoch} && x.mayWrite() && (x.permit == nil || x.mayCommit())
		}
		if !writes {
			return false, fmt.Sprintf("dispatcher %d runs on %s by the state, and is not written", row.ID, h.node)
		}
	}
	return true, ""
}
