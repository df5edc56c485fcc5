package dispatcher

import (
	"maps"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// WorkerPhase is the lifecycle phase of a dispatcher on this node.
type WorkerPhase uint8

// The phases.
const (
	PhaseStarting WorkerPhase = iota + 1 // opening the sink and the source
	PhaseRunning
	PhaseClosing // stopping; the sink has not returned yet
)

// String returns the name of the phase.
func (p WorkerPhase) String() string {
	switch p {
	case PhaseStarting:
		return "starting"
	case PhaseRunning:
		return "running"
	case PhaseClosing:
		return "closing"
	default:
		return "unset"
	}
}

// WorkerStatus describes one dispatcher on this node.
type WorkerStatus struct {
	Dispatcher fsm.DispatcherID
	Epoch      fsm.Epoch
	Claim      uint64 // number of the newest claim under the epoch; 0 before the first
	Changefeed string
	Table      TableName
	Span       fsm.Span
	// Trigger is set for the changefeed's trigger dispatcher, whose Table is empty.
	Trigger bool
	Phase   WorkerPhase
	// Position is the position up to which all rows are written and all barriers passed. Positioned is true once a claim has
	// succeeded.
	Position   fsm.Position
	Positioned bool
	// LagMS is how far the sink is behind the source: 0 while the source is idle, the time spent so far during the
	// initial copy, -1 if unknown. It grows while the dispatcher is blocked.
	LagMS int64
	Rows  uint64
	// Idle is true when the source has ended and everything is written.
	Idle bool
	// LastError is the latest sink error since the last successful write, or the reason why a barrier report was rejected.
	LastError string
	// The next four fields are zero unless the dispatcher is blocked at a barrier. Standing is the state of that wait, Event
	// the barrier, Statement its DDL (empty for a sync point), and Permission the number of the latest write permission.
	Standing   WaitState
	Event      fsm.BarrierKey
	Statement  string
	Permission uint64
	// CopiedRows counts the rows of the copy in progress, including those of earlier placements. CopyTotal estimates the
	// final count, and is 0 if unknown. Both are 0 unless a copy is in progress.
	CopiedRows, CopyTotal uint64
	// SkipReason and SkipDetail say why the span is not replicated, although its position advances; see [Gap].
	SkipReason, SkipDetail string
	// Staged is set while the span's rows go to a staging table, which readers do not see. StaleSinceMS is that of its [Gap].
	Staged       bool
	StaleSinceMS int64
}

// SessionStatus describes the session with the leader.
type SessionStatus struct {
	Connected bool
	// LastError is the error that ended the previous session. It is empty while connected.
	LastError string
}

// Counters holds totals since the start of the process.
type Counters struct {
	// OrdersRefused counts the messages of orders that were stale, or arrived while the incarnation was ending.
	Sessions, Heartbeats, OrdersRefused uint64
	// Claims, Writes and Events (barrier writes) count sink calls. Rows counts the rows of accepted writes.
	Claims, Writes, Events, Rows uint64
	// Refused, Fenced, Unknown and Failed count unsuccessful sink calls by [CallOutcome].
	Refused, Fenced, Unknown, Failed uint64
}

// GateCounters counts write gate transitions across all incarnations of the process.
type GateCounters struct {
	// Opened counts first leases and renewals after a lapse. Lapsed counts lease deadlines that passed without a newer ack.
	Opened, Lapsed uint64
	// PausedByLeaderChange counts dispatchers that were paused because a new leader's first ack arrived after the deadline.
	PausedByLeaderChange uint64
	// Fenced counts incarnations that have ended, by reason.
	Fenced map[fence.Reason]uint64
}

// Status is a snapshot of a node.
type Status struct {
	Node fsm.NodeName
	// Incarnation is the latest incarnation, or zero before the first registration.
	Incarnation fsm.Incarnation
	Lease       fence.Status
	Session     SessionStatus
	// Dispatchers lists that incarnation's dispatchers, sorted by id and epoch.
	Dispatchers []WorkerStatus
	// Ranges counts the locked key ranges, including those that earlier incarnations are still closing.
	Ranges   int
	Counters Counters
	Gates    GateCounters
	Slack    WriteSlack
	// ChangefeedRows divides Counters.Rows by the name of the changefeed.
	ChangefeedRows map[string]uint64
}

// Incarnation returns the latest incarnation, or zero before the first registration. It takes the same locks as orders and
// heartbeats, so a watchdog can poll it to detect a stalled node.
func (n *Node) Incarnation() fsm.Incarnation {
	id, _ := n.runtime.Liveness()
	return id
}

// Ready reports whether the node is registered and holds a lease, so that its dispatchers may write. Unlike Status, its cost
// does not depend on the number of dispatchers.
func (n *Node) Ready() bool {
	_, open := n.runtime.Liveness()
	return open
}

// Identity returns the node's name and its newest incarnation, which is zero before the first registration.
func (n *Node) Identity() (fsm.NodeName, fsm.Incarnation) {
	if inc := n.runtime.Current(); inc != nil {
		return n.cfg.Node, inc.ID
	}
	return n.cfg.Node, 0
}

// Status returns a snapshot of the node. It may be called at any time, including before and after Run.
func (n *Node) Status() Status {
	n.mu.Lock()
	s := Status{Node: n.cfg.Node, Counters: n.counters, Slack: n.slack, ChangefeedRows: maps.Clone(n.rows)}
	n.mu.Unlock()
	r := n.runtime.Status(func(runner noderuntime.Runner) {
		s.Dispatchers = append(s.Dispatchers, workerOf(runner).fullStatus())
	})
	s.Incarnation, s.Lease, s.Ranges = r.Incarnation, r.Lease, r.Ranges
	s.Session, s.Gates = SessionStatus(r.Session), GateCounters(r.Gates)
	s.Counters.Sessions = r.Counters.Sessions
	s.Counters.Heartbeats = r.Counters.Heartbeats
	s.Counters.OrdersRefused = r.Counters.OrdersRefused
	return s
}

// fullStatus adds the lag and the barrier wait to the worker's status. The incarnation's lock must be held.
func (w *worker) fullStatus() WorkerStatus {
	s := w.status()
	s.LagMS = w.activity.report(w.node.elapsed()).LagMS
	bw := w.inc.barriers.waits[w.pair]
	if bw == nil {
		return s
	}
	s.Standing, s.Event, s.Statement, s.Permission = bw.state, bw.key, bw.spec.Statement, bw.permission.number
	if bw.rejection != 0 {
		s.LastError = explainRejection(bw).Line()
	}
	return s
}
