package worker

import (
	"errors"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// The reason codes of a shard's failures and stalls.
const (
	reasonFailed   = "HANDLER_FAILED"
	reasonPanicked = "HANDLER_PANICKED"
	reasonReturned = "HANDLER_RETURNED"
	reasonStuck    = "HANDLER_STUCK"
	reasonStopping = "HANDLER_STOPPING"
	reasonHung     = "HANDLER_HUNG"
	reasonRetrying = "HANDLER_RETRYING"
	reasonFlush    = "FLUSH_FAILED"

	reasonLagging    = session.ReasonLagging
	reasonLagUnknown = session.ReasonLagUnknown
)

// ErrNotOwner matches every [LostError].
var ErrNotOwner = errors.New("this worker no longer owns the shard")

// These cancel a handler that still owns its shard.
var (
	ErrMoved        = errors.New("the shard is being moved or resized")
	ErrPaused       = errors.New("the shard's group is being paused")
	ErrParked       = errors.New("the shard is being parked")
	ErrShardRemoved = errors.New("the shard is being removed")
	ErrGroupRemoved = errors.New("the shard's group is being removed")
	errStopping     = errors.New("the shard is being stopped")
)

func stopError(cause fsm.StopCause) error {
	switch cause {
	case fsm.StopMove:
		return ErrMoved
	case fsm.StopPause:
		return ErrPaused
	case fsm.StopPark:
		return ErrParked
	case fsm.StopShardRemoved:
		return ErrShardRemoved
	case fsm.StopGroupRemoved:
		return ErrGroupRemoved
	default: // the server is of an earlier or a later release
		return errStopping
	}
}

// ErrNoProgress cancels a handler that has missed its progress deadline.
var ErrNoProgress = errors.New("the handler has missed its progress deadline")

var errGoexit = errors.New("the function called runtime.Goexit")

// LostError says why an ownership has ended. Unless the handler has already returned, it becomes the placement's final report.
type LostError struct {
	Reason, Detail string
	// NewerToken is the token for which the store has rejected the shard's own, or 0.
	NewerToken fsm.Epoch
	// Parks means that the shard must not start again until a user resumes it.
	Parks bool
}

// Error returns the reason code and the detail.
func (l *LostError) Error() string { return l.Reason + ": " + l.Detail }

// Unwrap returns ErrNotOwner.
func (*LostError) Unwrap() error { return ErrNotOwner }

// FatalError marks a handler's error that parks the shard.
type FatalError struct{ Err error }

// Error returns the message of the handler's error.
func (e *FatalError) Error() string { return e.Err.Error() }

// Unwrap returns the handler's error.
func (e *FatalError) Unwrap() error { return e.Err }

// FlushError marks a handler's error that is a failure even after the cancellation, because data was lost.
type FlushError struct{ Err error }

// Error returns the message of the handler's error.
func (e *FlushError) Error() string { return e.Err.Error() }
