package dispatcher

import (
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Ledger records a history from which a checker can verify that no two nodes wrote one range at the same time.
// Implementations must be safe for concurrent use.
type Ledger interface {
	// Gate records gate transitions, in order. It is called with the gate's lock held, so it must return quickly and must
	// not call back into the node.
	Gate(edge fence.Edge)
	// Attempt records a sink call before it is made. If the process crashes, the call may have taken effect.
	Attempt(call SinkCall)
	// Outcome records the result of the call.
	Outcome(call SinkCall)
	// Event records a dispatcher's step at a barrier.
	Event(step BarrierStep)
}

// BarrierStepKind is a step that a dispatcher takes at a barrier.
type BarrierStepKind uint8

// The steps, in order. BarrierStepPassed is recorded before anything beyond the barrier is written.
const (
	BarrierStepWaiting BarrierStepKind = iota + 1 // everything before the barrier is written, and nothing beyond it
	BarrierStepWritten
	BarrierStepPassed
)

// String returns the name of the kind.
func (k BarrierStepKind) String() string {
	switch k {
	case BarrierStepWaiting:
		return "waiting"
	case BarrierStepWritten:
		return "written"
	case BarrierStepPassed:
		return "passed"
	default:
		return "unset"
	}
}

// BarrierStep records one step of one dispatcher at a barrier.
type BarrierStep struct {
	Kind        BarrierStepKind
	Node        fsm.NodeName
	Incarnation fsm.Incarnation
	Dispatcher  fsm.DispatcherID
	Epoch       fsm.Epoch
	Changefeed  string
	Key         fsm.BarrierKey
	// Permission is the write permission that was used. Recorded is true if the write was a no-op because the sink already
	// had a record of the barrier.
	Permission uint64
	Recorded   bool
	// At is when the step completed.
	At clock.Reading
}

// CallKind is the type of a sink call.
type CallKind uint8

// The call kinds. CallBarrier writes a barrier.
const (
	CallClaim CallKind = iota + 1
	CallWrite
	CallBarrier
)

// String returns the name of the kind.
func (k CallKind) String() string {
	switch k {
	case CallClaim:
		return "claim"
	case CallWrite:
		return "write"
	case CallBarrier:
		return "event"
	default:
		return "unset"
	}
}

// CallOutcome is the result of a sink call.
type CallOutcome uint8

// The outcomes. Only CallAccepted is known to have taken effect; CallUnknown may have.
const (
	CallAccepted CallOutcome = iota + 1
	// CallRefused means that nothing was sent, because the lease check inside the call failed.
	CallRefused
	// CallFenced means that the sink rejected the fencing token.
	CallFenced
	// CallUnknown means that the call passed a lease check and then failed.
	CallUnknown
	// CallFailed means that the call failed before its first lease check.
	CallFailed
)

// String returns the name of the outcome.
func (o CallOutcome) String() string {
	switch o {
	case CallAccepted:
		return "accepted"
	case CallRefused:
		return "refused"
	case CallFenced:
		return "fenced"
	case CallUnknown:
		return "unknown"
	case CallFailed:
		return "failed"
	default:
		return "unset"
	}
}

// SinkCall is one call to a sink.
type SinkCall struct {
	Kind        CallKind
	Node        fsm.NodeName
	Incarnation fsm.Incarnation
	Dispatcher  fsm.DispatcherID
	Token       Token
	Sink        string
	Table       TableName
	Span        fsm.Span
	// Opening identifies the period, between two lease lapses, in which the call was made.
	Opening uint64
	// Resume and Rows describe the batch of a write. For a claim, Resume is the returned position.
	Resume fsm.Position
	Rows   int
	// Event and Permission are the barrier and write permission of a CallBarrier.
	Event      fsm.BarrierKey
	Permission uint64
	// Begun is read before the call, Allowed just before its last successful lease check (zero if none), and Returned after
	// the call. Any effect lies between Allowed and Returned.
	Begun, Allowed, Returned clock.Reading
	// Outcome and Err are set when the call has ended.
	Outcome CallOutcome
	Err     error
}
