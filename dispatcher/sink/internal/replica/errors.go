package replica

import (
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
)

// The reasons that SQL sinks give, as Reason of [Error] or [dispatcher.StopError].
const (
	// ReasonInvalidSink: the URI cannot be used.
	ReasonInvalidSink = "INVALID_SINK"
	// ReasonBusy: others held locks, or all connections, for too long.
	ReasonBusy = "SINK_BUSY"
	// ReasonUnwritable: the file or database takes no writes.
	ReasonUnwritable = "SINK_UNWRITABLE"
	// ReasonFull: the disk is full.
	ReasonFull = "SINK_FULL"
	// ReasonIO: what the sink is on failed to read or write.
	ReasonIO = "SINK_IO_ERROR"
	// ReasonUnreachable: the server does not answer.
	ReasonUnreachable = "SINK_UNREACHABLE"
	// ReasonDenied: the server knows the agent's user not, or does not let it do what it must.
	ReasonDenied = "SINK_DENIED"
	// ReasonUnfit: the server does not protect rows from stale owners.
	ReasonUnfit = "SINK_UNFIT"
	// ReasonUndecided: whether a schema change was made cannot be told.
	ReasonUndecided = "SINK_UNDECIDED"
	// ReasonMismatch: the table at the sink does not fit the rows.
	ReasonMismatch = "SCHEMA_MISMATCH"
	// ReasonValue: the database cannot hold a value.
	ReasonValue = "VALUE_UNSUPPORTED"
	// ReasonTableName: the table's name cannot be used at the sink.
	ReasonTableName = "SINK_TABLE_NAME"
	// ReasonColumnName: the sink cannot store a column's name, or cannot tell it from another.
	ReasonColumnName = "SINK_COLUMN_NAME"
	// ReasonSideEffect: a trigger, rule or row-level security policy at the sink would act on replicated writes.
	ReasonSideEffect = "SINK_SIDE_EFFECT"
)

// ErrClosed is returned by calls on a writer that was closed, or is being closed.
var ErrClosed = errors.New("the writer is closed")

// Error is a refusal of the database that may heal: the write can be tried again.
type Error struct {
	// Reason is stable; Text says what happened and what to do.
	Reason, Text string
	Err          error
}

// Error is the reason and the text.
func (e *Error) Error() string { return e.Reason + ": " + e.Text }

// Unwrap is the driver's error.
func (e *Error) Unwrap() error { return e.Err }

// Unsupported says that the database cannot hold a value.
func Unsupported(c *dispatcher.Column, want string) error {
	return &dispatcher.StopError{Reason: ReasonValue, Text: fmt.Sprintf("column %s of type %s: %q is not %s, which is what the sink can hold", c.Name, c.Type, c.Value.Text, want)}
}

// Untold refuses to tell the rows of a span from others where the source prints a key in more than one way.
func Untold(at *Layout, key *KeyColumn) error {
	return &dispatcher.StopError{Reason: ReasonValue, Text: fmt.Sprintf(
		"the rows of a part of table %s cannot be told from the others, since values of its key column %s (%s) are printed in more than one way; delete them by hand, or the whole table",
		at.Name, key.Name, key.Type)}
}

// refusedError carries why a schema change cannot be made.
type refusedError struct{ why string }

func (e refusedError) Error() string { return e.why }

// Refuse says why a schema change cannot be made.
func Refuse(format string, args ...any) error { return refusedError{fmt.Sprintf(format, args...)} }
