package dispatcher

import (
	"maps"
	"time"

	"github.com/weir-project/weir/fence"
)

// GateCounters counts write gate transitions across all incarnations of the process.
type GateCounters struct {
	// Opened counts first leases and renewals after a lapse. Lapsed counts lease deadlines that passed without a newer ack.
	Opened, Lapsed uint64
	// PausedByLeaderChange counts dispatchers that were paused because a new leader's first ack arrived after the deadline.
	PausedByLeaderChange uint64
	// Fenced counts incarnations that have ended, by reason.
	Fenced map[fence.Reason]uint64
}

// Slack measures how close sink calls came to the lease deadline. It covers calls that took effect or may have.
type Slack struct {
	// Known is true once a call has been measured. Least is the minimum lease time remaining when a call returned; it is
	// negative if the call returned after the deadline.
	Known bool
	Least time.Duration
	// Late counts calls that returned after the deadline. A fenced sink rejects such a call if the range has been claimed
	// since. An unfenced sink has exceeded its maximum write time, and two nodes may have written concurrently.
	Late uint64
}

// WriteSlack holds the Slack of sinks that check fencing tokens and of sinks that do not.
type WriteSlack struct{ Fenced, Unfenced Slack }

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

// recordAckTerm records the leader term of an ack. If the ack reopened the gate in a new term, the pause is attributed to
// the leader change. Only the session's receive goroutine calls it.
func (l *incarnation) recordAckTerm(term uint64, opened bool) {
	if opened && l.ackTerm != 0 && l.ackTerm != term {
		l.mu.Lock()
		paused := uint64(len(l.workers))
		l.mu.Unlock()
		l.node.mu.Lock()
		l.node.gates.PausedByLeaderChange += paused
		l.node.mu.Unlock()
	}
	l.ackTerm = term
}

// recordSlack records the remaining lease time of a call that took effect or may have.
func (w *worker) recordSlack(c *SinkCall) {
	if c.Outcome != CallAccepted && c.Outcome != CallUnknown {
		return
	}
	left := w.inc.gate.Left(c.Returned)
	renewed := w.inc.gate.State().Opening != c.Opening // the deadline that applied to the call is no longer known
	n := w.inc.node
	n.mu.Lock()
	defer n.mu.Unlock()
	s := &n.slack.Fenced
	if w.margin > 0 {
		s = &n.slack.Unfenced
	}
	if renewed || left < 0 {
		s.Late++
	}
	if !renewed && (!s.Known || left < s.Least) {
		s.Known, s.Least = true, left
	}
}

// snapshot copies the counters.
func (g GateCounters) snapshot() GateCounters {
	g.Fenced = maps.Clone(g.Fenced)
	return g
}
