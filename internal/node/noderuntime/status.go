package noderuntime

import (
	"maps"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
)

// Status is a snapshot of a node.
type Status struct {
	// Incarnation is the latest incarnation, or zero before the first registration. Lease and Session belong to it.
	Incarnation fsm.Incarnation
	Lease       fence.Status
	Session     SessionStatus
	// Ranges counts the locked key ranges, including those that earlier incarnations are still closing.
	Ranges   int
	Counters Counters
	Gates    GateCounters
}

// SessionStatus describes the session with the leader.
type SessionStatus struct {
	Connected bool
	// LastError is the error that ended the previous session. It is empty while connected.
	LastError string
}

// Counters holds totals since the start of the process. OrdersRefused counts the messages of orders that were stale, or arrived
// while the incarnation was ending.
type Counters struct{ Sessions, Heartbeats, OrdersRefused uint64 }

// GateCounters counts gate transitions across all incarnations of the process.
type GateCounters struct {
	// Opened counts first leases and renewals after a lapse. Lapsed counts lease deadlines that passed without a newer ack.
	Opened, Lapsed uint64
	// PausedByLeaderChange counts placements that were paused because a new leader's first ack arrived after the deadline.
	PausedByLeaderChange uint64
	// Fenced counts incarnations that have ended, by reason.
	Fenced map[fence.Reason]uint64
}

// Current returns the latest incarnation, which may have ended, or nil before the first registration.
func (n *Node) Current() *Incarnation {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.current
}

// Status returns a snapshot of the node. It may be called at any time, including before and after Run.
//
// visit, unless nil, is called for each runner of the latest incarnation, by dispatcher and epoch. It runs under the
// incarnation's lock, so the runners that it sees belong to the same snapshot.
func (n *Node) Status(visit func(Runner)) Status {
	n.mu.Lock()
	inc := n.current
	s := Status{Counters: n.counters, Gates: n.gates}
	s.Gates.Fenced = maps.Clone(n.gates.Fenced)
	n.mu.Unlock()
	s.Ranges = n.ranges.len()
	if inc == nil {
		return s
	}
	s.Incarnation, s.Lease = inc.ID, inc.Gate.State()
	inc.mu.Lock()
	defer inc.mu.Unlock()
	s.Session = inc.session
	if visit != nil {
		for _, p := range inc.sortedActive() {
			visit(p.runner)
		}
	}
	return s
}

// Liveness returns the latest incarnation, or zero before the first registration, and whether its gate is open. Its cost does not
// depend on the number of placements. It takes the lock that orders and heartbeats need, so a health check that calls it hangs
// if they do.
func (n *Node) Liveness() (id fsm.Incarnation, open bool) {
	inc := n.Current()
	if inc == nil {
		return 0, false
	}
	inc.mu.Lock()
	defer inc.mu.Unlock()
	return inc.ID, inc.Gate.State().State == fence.Open
}

func (n *Node) count(add func(c *Counters)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	add(&n.counters)
}

// countGateEdge counts a gate transition. It is called with the gate's lock held.
func (n *Node) countGateEdge(e fence.Edge) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch e.Kind {
	case fence.EdgeOpened:
		n.gates.Opened++
	case fence.EdgeClosed:
		n.gates.Lapsed++
	case fence.EdgeFenced:
		if n.gates.Fenced == nil {
			n.gates.Fenced = make(map[fence.Reason]uint64)
		}
		n.gates.Fenced[e.Reason]++
	}
}

// recordAckTerm records the leader term of an ack. If the ack has reopened the gate and comes from a new term, the preceding
// pause is counted as the result of the leader change. Only the session's receive goroutine calls it.
func (inc *Incarnation) recordAckTerm(term uint64, opened bool) {
	if opened && inc.ackTerm != 0 && inc.ackTerm != term {
		inc.mu.Lock()
		paused := uint64(len(inc.active))
		inc.mu.Unlock()
		inc.node.mu.Lock()
		inc.node.gates.PausedByLeaderChange += paused
		inc.node.mu.Unlock()
	}
	inc.ackTerm = term
}
