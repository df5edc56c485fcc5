package noderuntime

import (
	"context"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// Workload is the kind of work that an incarnation runs. Its methods are called with the incarnation's lock held, so they must
// not block. A Workload may also implement [Extension].
type Workload interface {
	// Resource returns the object of which work.Span is a key range.
	Resource(work *fsm.Work) Resource
	// NewRunner returns the runner of a placement. It must not begin the work, or call the placement's methods.
	NewRunner(p *Placement) Runner
}

// Resource identifies an object that placements divide into key ranges, such as a table. The node uses it as a map key, so its
// dynamic type must be comparable.
type Resource interface {
	// String names the resource in messages.
	String() string
}

// Runner does the work of one placement. Run is called once, on a goroutine of its own. The other methods are called
// concurrently with it and must not block, because the runtime may be holding the incarnation's lock.
type Runner interface {
	// Run works until it is stopped or fails, and calls [Placement.Running] once it has started. It has two obligations:
	//
	//   - It checks [Incarnation.Gate] immediately before each side effect. Run may be called while the gate is closed, and a
	//     lapse of the lease cancels neither context.
	//   - It returns only when none of its side effects can still happen, because the leader takes the final report as proof
	//     of that and starts a successor.
	//
	// A stop order or a graceful shutdown cancels soft: the runner may finish what it has begun. The end of the incarnation
	// cancels both contexts: the runner must give up at once.
	Run(hard, soft context.Context) FinalReport
	// Position returns the position up to which the work is complete. Heartbeats carry the minimum of each changefeed's
	// positions, from which the leader computes the watermark.
	Position() fsm.Position
	// Progress returns the placement's status for a heartbeat. The runtime fills in the dispatcher and the epoch. now is a
	// reading of [Node.Elapsed].
	Progress(now time.Duration) session.Progress
	// Overdue is called if Run has not returned Limits.CloseBound after the event that since describes. If the runner could
	// still cause a side effect, it returns true and a message, and the node calls Config.Abort with that message.
	Overdue(since string) (message string, overdue bool)
}

// Prolonger is a [Runner] that can have a reason to outlast Limits.StopDeadline in a graceful shutdown.
type Prolonger interface {
	// Overtime is called at that deadline, and again after the time that it has returned, until that is zero. It must not block.
	Overtime() time.Duration
}

// FinalReport says how a placement has ended. The zero value reports an ordered stop without a position.
type FinalReport struct {
	// Reason is the reason code of a failure, or empty if the runner was asked to stop. A failure that precedes
	// [Placement.Running] is reported as a failed start.
	Reason string
	// Detail is a message for users. The runtime truncates a long one.
	Detail string
	// Failure optionally has the parts of Detail, and the token for which a store has rejected the placement.
	Failure session.Failure
	// Fatal means that placing the dispatcher again would not help.
	Fatal bool
	// Notes is for the next owner of a shard.
	Notes fsm.Notes
	// LostData means that the cluster must learn of the failure even in a shutdown, in which a Goodbye would replace the report.
	LostData bool
	// Position is where a successor should continue. It is reported only if HasPosition is set.
	HasPosition bool
	Position    fsm.Position
}

// Extension is a [Workload] that exchanges messages of its own with the leader, as replication does for barriers. It guards its
// state with the incarnation's lock, so that the state changes atomically with the placement table.
type Extension interface {
	// The following methods are called with the incarnation's lock held.

	// SessionOpened is called before the first message of each session. Messages of earlier sessions may have been lost.
	SessionOpened()
	// OrdersAccepted is called with each message of orders that is not stale, after its starts and stops have been applied.
	OrdersAccepted(o *session.Orders)
	// ReportsAcked is called after the leader has acknowledged placement reports, which may have changed the running set.
	ReportsAcked()
	// PlacementEnded is called after a runner has returned, and before its final report is queued.
	PlacementEnded(p session.Pair)

	// The following methods are called without the lock.

	// Receive handles a message from the leader that the runtime does not handle itself.
	Receive(m session.FromLeader)
	// Flush sends at most one message, so that a backlog cannot delay heartbeats. The runtime calls it again after wait, or
	// earlier after [Incarnation.Wake]. An error ends the session.
	Flush(stream session.NodeStream) (wait time.Duration, err error)
}

// noExtension stands in for the Extension of a workload that has none.
type noExtension struct{ heartbeatPeriod time.Duration }

func (noExtension) SessionOpened()                 {}
func (noExtension) OrdersAccepted(*session.Orders) {}
func (noExtension) ReportsAcked()                  {}
func (noExtension) PlacementEnded(session.Pair)    {}
func (noExtension) Receive(session.FromLeader)     {}

func (e noExtension) Flush(session.NodeStream) (time.Duration, error) { return e.heartbeatPeriod, nil }
