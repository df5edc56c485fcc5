package worker

import "errors"

// The reason codes of a shard's failures.
const (
	reasonFailed   = "HANDLER_FAILED"
	reasonPanicked = "HANDLER_PANICKED"
	reasonReturned = "HANDLER_RETURNED"
	reasonHung     = "HANDLER_HUNG"
)

// ErrNotOwner matches every [LostError].
var ErrNotOwner = errors.New("this worker no longer owns the shard")

// ErrStopping cancels a handler that still owns its shard.
var ErrStopping = errors.New("the shard is being moved, paused or removed")

// LostError says why an ownership has ended. Unless the handler has already returned, it becomes the placement's final report.
type LostError struct{ Reason, Detail string }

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
