package replica

import (
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/neterror"
	"github.com/weir-project/weir/internal/base/advice"
)

// Reason codes of SQL sinks, used in [Error] and [dispatcher.StopError].
const (
	// ReasonInvalidSink: the URI cannot be used.
	ReasonInvalidSink = "INVALID_SINK"
	// ReasonBusy: a wait for a lock or a connection timed out.
	ReasonBusy = "SINK_BUSY"
	// ReasonUnwritable: the file or database is not writable.
	ReasonUnwritable = "SINK_UNWRITABLE"
	// ReasonFull: the disk is full.
	ReasonFull = "SINK_FULL"
	// ReasonIO: the sink's storage failed.
	ReasonIO = "SINK_IO_ERROR"
	// ReasonUnreachable: the server does not respond.
	ReasonUnreachable = "SINK_UNREACHABLE"
	// ReasonDenied: authentication failed, or the agent's user lacks a privilege.
	ReasonDenied = "SINK_DENIED"
	// ReasonUnfit: the server does not fence stale writers.
	ReasonUnfit = "SINK_UNFIT"
	// ReasonUndecided: it is unknown whether a schema change was applied.
	ReasonUndecided = "SINK_UNDECIDED"
	// ReasonMismatch: the sink's table is incompatible with the rows.
	ReasonMismatch = "SCHEMA_MISMATCH"
	// ReasonValue: the database cannot store a value.
	ReasonValue = "VALUE_UNSUPPORTED"
	// ReasonTableName: the table's name cannot be used at the sink.
	ReasonTableName = "SINK_TABLE_NAME"
	// ReasonColumnName: the sink cannot store a column's name, or cannot tell it from another.
	ReasonColumnName = "SINK_COLUMN_NAME"
	// ReasonSideEffect: a trigger, rule or row-level security policy at the sink would act on replicated writes, or the
	// table cannot roll them back.
	ReasonSideEffect = "SINK_SIDE_EFFECT"
)

// ErrClosed is returned by calls on a writer that was closed, or is being closed.
var ErrClosed = errors.New("the writer is closed")

// Error is a retryable database error.
type Error struct {
	// Reason is a stable code. Text says what has happened, NextStep what to do, and Statement is an SQL statement that does it.
	Reason, Text        string
	NextStep, Statement string
	Err                 error
}

// Error returns the reason code, the text and the next step.
func (e *Error) Error() string { return e.Reason + ": " + e.Parts().Line() }

// Parts implements [advice.Explained].
func (e *Error) Parts() advice.Message {
	return advice.Message{Summary: e.Text, NextStep: e.NextStep, Statement: e.Statement}
}

func (e *Error) say(m advice.Message) *Error {
	e.Text, e.NextStep, e.Statement = m.Problem(), m.NextStep, m.Statement
	return e
}

// Unwrap returns the driver's error.
func (e *Error) Unwrap() error { return e.Err }

// Explain implements [dispatcher.ExplainedError].
func (e *Error) Explain() (reason, text string) { return e.Reason, e.Parts().Line() }

// Retryable returns an [Error]. problem continues a sentence that begins with the database's name.
func Retryable(reason, dbName, problem, nextStep string, err error) error {
	return &Error{Reason: reason, Text: "the sink " + dbName + " " + problem, NextStep: nextStep, Err: err}
}

// Unreachable returns the error for a connection that has failed without a response from the server.
func Unreachable(dbName string, err error) error {
	return Retryable(ReasonUnreachable, dbName, "is unreachable ("+neterror.Cause(err)+")", neterror.Advice(err), err)
}

// Next steps that are the same for all database servers.
const (
	DeniedRemedy = "Check the password and the privileges of the user in the sink's URI."
	FullRemedy   = "Free up space on the sink's server."
	BusyRemedy   = "Check the sink's load and connection limit, and look for other applications that write the replicated tables."
	IORemedy     = "Check the database server's log and disks."
)

// ValueRemedy is the next step of an error with [ReasonValue].
const ValueRemedy = "change the value at the source, or use another kind of sink"

// Unsupported returns the error for a value that the database cannot store.
func Unsupported(c *dispatcher.Column, want string) error {
	return &dispatcher.StopError{
		Reason:   ReasonValue,
		Text:     fmt.Sprintf("column %s of type %s: the sink cannot store %q; it must be %s", c.Name, c.Type, Clip(c.Value.Text), want),
		NextStep: ValueRemedy,
	}
}

// AmbiguousKey returns the error for a span whose rows cannot be identified, because a key column's type has more than one
// text representation.
func AmbiguousKey(tbl *Layout, key *KeyColumn) error {
	return &dispatcher.StopError{
		Reason: ReasonValue,
		Text: fmt.Sprintf("cannot identify the span's rows in table %s: key column %s (%s) has more than one text representation",
			tbl.Name, key.Name, key.Type),
		NextStep: "delete them manually, or delete the whole table",
	}
}

// rejectedError explains why a schema change cannot be applied.
type rejectedError struct{ why string }

func (e rejectedError) Error() string { return e.why }

// Reject returns the error for a schema change that cannot be applied.
func Reject(format string, args ...any) *advice.Error {
	return advice.Errorf(format, args...).Typed(func(m advice.Message) error { return rejectedError{m.Line()} })
}

// Stop returns a [dispatcher.StopError], to which the caller can add a next step.
func Stop(reason, format string, args ...any) *advice.Error {
	return advice.Errorf(format, args...).Typed(func(m advice.Message) error { return dispatcher.NewStopError(reason, m) })
}

// ConstraintRemedy is the next step for a row that violates a constraint at the sink.
const ConstraintRemedy = "drop the constraint, because the source does not guarantee it; if the source has the same unique constraint, " +
	"merge the table's dispatchers instead"

// OfSomeTable marks an error whose text does not say which table it is about. The table's writer adds that.
func OfSomeTable(stop *dispatcher.StopError) error { return unnamedError{stop} }

type unnamedError struct{ *dispatcher.StopError }

func (e unnamedError) Unwrap() error { return e.StopError }
