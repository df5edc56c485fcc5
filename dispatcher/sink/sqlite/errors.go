package sqlite

import (
	"context"
	"errors"
	"fmt"

	driver "modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// Reason codes of this sink, used in [Error] and [dispatcher.StopError].
const (
	// ReasonInvalidSink: the URI cannot be used.
	ReasonInvalidSink = replica.ReasonInvalidSink
	// ReasonBusy: another process held the file's write lock longer than the busy timeout.
	ReasonBusy = replica.ReasonBusy
	// ReasonUnwritable: the file or its directory cannot be opened or written.
	ReasonUnwritable = replica.ReasonUnwritable
	// ReasonFull: the disk is full.
	ReasonFull = replica.ReasonFull
	// ReasonIO: the operating system failed to read or write the file.
	ReasonIO = replica.ReasonIO
	// ReasonCorrupt: the file is corrupt or is not a SQLite database.
	ReasonCorrupt = "SINK_CORRUPT"
	// ReasonMismatch: the sink's table is incompatible with the rows.
	ReasonMismatch = replica.ReasonMismatch
	// ReasonValue: SQLite cannot store a value.
	ReasonValue = replica.ReasonValue
	// ReasonDDL: a schema change cannot be applied.
	ReasonDDL = dispatcher.ReasonDDLUnsupported
	// ReasonTableName: the table's name cannot be used at the sink.
	ReasonTableName = replica.ReasonTableName
)

// ErrClosed is returned by calls on a writer that was closed, or is being closed.
var ErrClosed = replica.ErrClosed

// Error is a retryable database error.
type Error = replica.Error

// translateError adds a reason code and a remedy to a driver error. Other errors are returned unchanged.
func translateError(path string, err error) error {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	e, ok := errors.AsType[*driver.Error](err)
	if !ok {
		return err
	}
	retryable := func(reason, text, nextStep string) error {
		return &Error{Reason: reason, Text: "sink file " + path + " " + text, NextStep: nextStep, Err: err}
	}
	switch e.Code() & 0xFF {
	case codes.SQLITE_BUSY, codes.SQLITE_LOCKED, codes.SQLITE_PROTOCOL:
		return retryable(ReasonBusy, "is locked by another process", "find that process with fuser or lsof, and stop it or end its transaction")
	case codes.SQLITE_READONLY, codes.SQLITE_CANTOPEN, codes.SQLITE_PERM, codes.SQLITE_AUTH:
		return retryable(ReasonUnwritable,
			fmt.Sprintf("cannot be opened for writing (%v)", e), "check that its directory exists and both are writable for this user")
	case codes.SQLITE_FULL:
		return retryable(ReasonFull, "cannot grow: the disk is full", "free up space")
	case codes.SQLITE_IOERR:
		return retryable(ReasonIO, fmt.Sprintf("cannot be read or written (%v)", e), "check the disk")
	case codes.SQLITE_CONSTRAINT, codes.SQLITE_MISMATCH:
		return replica.OfSomeTable(&dispatcher.StopError{
			Reason:   ReasonMismatch,
			Text:     fmt.Sprintf("a table in sink file %s rejects rows (%v)", path, e),
			NextStep: "correct its definition at the sink, and resume the changefeed",
		})
	case codes.SQLITE_TOOBIG:
		return &dispatcher.StopError{
			Reason:   ReasonValue,
			Text:     "a row exceeds SQLite's limit of 1,000,000,000 bytes",
			NextStep: replica.ValueRemedy,
		}
	case codes.SQLITE_NOTADB:
		return corrupt(path, "is not a SQLite database")
	case codes.SQLITE_CORRUPT:
		return corrupt(path, fmt.Sprintf("is damaged (%v)", e))
	default:
		return fmt.Errorf("sink file %s: %w", path, err)
	}
}

// rejectsRows marks a SQL error of a row's statement as permanent. The write lock keeps the table as it was inspected, so a
// retry would fail in the same way.
func rejectsRows(err error) error {
	if e, ok := errors.AsType[*driver.Error](err); ok && e.Code()&0xFF == codes.SQLITE_ERROR {
		return replica.OfSomeTable(&dispatcher.StopError{
			Reason:   ReasonMismatch,
			Text:     fmt.Sprintf("SQLite rejects rows (%v)", e),
			NextStep: "correct the table at the sink",
		})
	}
	return err
}

func corrupt(path, what string) error {
	return &dispatcher.StopError{
		Reason:   ReasonCorrupt,
		Text:     fmt.Sprintf("sink file %s %s", path, what),
		NextStep: "remove the changefeed, move the file and its -wal and -shm files away, and create the changefeed again",
	}
}

// isPermanent reports whether err is a SQL error or a constraint violation, which a retry cannot fix.
func isPermanent(err error) bool {
	e, ok := errors.AsType[*driver.Error](err)
	return ok && (e.Code()&0xFF == codes.SQLITE_ERROR || e.Code()&0xFF == codes.SQLITE_CONSTRAINT)
}
