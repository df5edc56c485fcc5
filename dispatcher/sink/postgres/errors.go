package postgres

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/internal/neterror"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// isBroken reports whether err is a connection failure rather than an error response.
func isBroken(err error) bool {
	if _, fromServer := errors.AsType[*pgconn.PgError](err); fromServer {
		return false
	}
	_, connecting := errors.AsType[*pgconn.ConnectError](err)
	_, network := errors.AsType[net.Error](err)
	return connecting || network || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, pgconn.ErrConnClosed)
}

// translateErrorAt returns a function like translateError whose advice for denied access names the URI's user, or says where
// its password came from.
func translateErrorAt(uri string, loc *location) func(string, error) error {
	return func(dbName string, err error) error {
		e, ok := errors.AsType[*pgconn.PgError](err)
		if !ok {
			return translateError(dbName, err)
		}
		config := loc.refusedConfig(err)
		problem := "denied access: " + replica.Excerpt(e.Message)
		switch e.Code {
		case "28P01": // invalid_password
			origin, nextStep := libpq.ExplainPassword(uri, config)
			return replica.Retryable(replica.ReasonDenied, dbName, problem+"; "+origin, nextStep, err)
		case "28000": // invalid_authorization_specification
			return replica.Retryable(replica.ReasonDenied, dbName, problem,
				"Check that role "+quote(config.User)+" exists, may log in, and is allowed in the sink's pg_hba.conf.", err)
		case "42501": // insufficient_privilege
			return replica.Retryable(replica.ReasonDenied, dbName, problem,
				"Grant the missing privilege to role "+quote(config.User)+" at the sink, or make that role the owner.", err)
		default:
			return translateError(dbName, err)
		}
	}
}

// translateError adds a reason code and a remedy to a driver error. Other errors are returned unchanged.
func translateError(dbName string, err error) error {
	serverErr, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case ok:
		return translateServerError(dbName, serverErr, err)
	case isBroken(err):
		return replica.Unreachable(dbName, err)
	default:
		return err
	}
}

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }

// translateServerError classifies a server error by its SQLSTATE, whose first two characters are the error class.
func translateServerError(dbName string, e *pgconn.PgError, err error) error {
	message := replica.Excerpt(e.Message)
	if e.Detail != "" {
		message += ": " + replica.Excerpt(e.Detail)
	}
	// A constraint violation in a metadata table or the catalog is a race between two writers, and not the user's
	// constraint.
	own := strings.HasPrefix(e.TableName, replica.ReservedPrefix) || e.SchemaName == "pg_catalog"
	switch class := e.Code[:min(2, len(e.Code))]; {
	case e.Code == "3D000":
		return &dispatcher.StopError{
			Reason:   replica.ReasonInvalidSink,
			Text:     fmt.Sprintf("the %s does not exist", dbName),
			NextStep: "create it, and resume the changefeed",
		}
	case class == "28", e.Code == "42501", e.Code == "3F000": // 3F000: the user cannot access the schema
		return replica.Retryable(replica.ReasonDenied, dbName, "denied access: "+message, replica.DeniedRemedy, err)
	case e.Code == "25006":
		return replica.Retryable(replica.ReasonUnwritable, dbName, "is read-only",
			"Change the sink's URI to connect to the primary, or to list all servers with target_session_attrs=read-write.", err)
	case e.Code == "53100":
		return replica.Retryable(replica.ReasonFull, dbName, "cannot grow: the disk is full", replica.FullRemedy, err)
	case e.Code == queryCanceled:
		return replica.Retryable(dispatcher.ReasonSinkSlow, dbName, "did not finish even a small statement: "+message, replica.SlowRemedy, err)
	case e.Code == "55P03": // lock_not_available
		return replica.LockTimeout(dbName, findHolder, err)
	case class == "53", class == "40", class == "25":
		return replica.Retryable(replica.ReasonBusy, dbName, "is busy: "+message, replica.BusyRemedy, err)
	case class == "57", class == "08":
		return replica.Retryable(replica.ReasonUnreachable, dbName, "closed the connection: "+message, neterror.NextStep, err)
	case class == "58", class == "XX":
		return replica.Retryable(replica.ReasonIO, dbName, "reported an internal error: "+message, replica.IORemedy, err)
	case class == "22", class == "54": // invalid data, or a limit such as the size of an index entry
		return &dispatcher.StopError{
			Reason:   replica.ReasonValue,
			Text:     fmt.Sprintf("the %s cannot store a value: %s", dbName, message),
			NextStep: "change the column's type, enum labels or indexes at the sink, or the value at the source",
		}
	case isPathFailure(e):
		return pathFailure(dbName, e)
	case isTableMismatch(e):
		return replica.OfSomeTable(&dispatcher.StopError{
			Reason:   replica.ReasonMismatch,
			Text:     fmt.Sprintf("a table at the %s rejects rows: %s", dbName, message),
			NextStep: "correct its definition at the sink",
		})
	case class == "23" && !own:
		return &dispatcher.StopError{
			Reason:   replica.ReasonMismatch,
			Text:     fmt.Sprintf("table %s at the %s: its constraint %s rejects rows (%s)", e.TableName, dbName, e.ConstraintName, message),
			NextStep: replica.ConstraintRemedy,
		}
	default:
		return fmt.Errorf("%s: %w", dbName, err)
	}
}

// isTableMismatch reports whether a table's definition makes a write fail on every attempt. Missing tables and columns do not
// count, because a retry reloads the layout.
func isTableMismatch(e *pgconn.PgError) bool {
	switch e.Code {
	case "21000", // two source keys are equal at the sink
		"23502",                   // NOT NULL
		"42804", "42846", "42883", // no cast or operator for a type
		"42P10", "55000", // a key that ON CONFLICT cannot use, such as a deferrable one
		"0A000", "42809", "428C9", "44000", // a view, foreign table or generated column that takes no such write
		"P0001": // an exception in a CHECK or index function
		return e.SeverityUnlocalized == "ERROR" // a rejected connection is FATAL
	default:
		return false
	}
}

// queryCanceled is the SQLSTATE of statement_timeout. A wait for a lock reaches lock_timeout first, which has its own.
const queryCanceled = "57014"

func isTimeout(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == queryCanceled
}

// isConflict implements [replica.Database.IsConflict].
func isConflict(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (e.Code == "23505" || e.Code == "23P01") && e.SchemaName != "pg_catalog" // unique_violation, exclusion_violation
}

// isDeadlock reports whether the server rolled back a transaction to break a deadlock.
func isDeadlock(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == "40P01"
}

func isDenied(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == "42501"
}

// isTableFailure implements [replica.Database.IsTableFailure]. It accepts the errors of isPermanent, and also a missing
// privilege, an exceeded limit, an object in the wrong state and an exception in an event trigger. It excludes a duplicate
// key in the catalog, which is a race between two writers that a retry resolves.
func isTableFailure(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.SeverityUnlocalized == "ERROR" && (e.Code != "23505" || e.SchemaName != "pg_catalog") &&
		(isPermanent(err) || isDenied(err) || strings.HasPrefix(e.Code, "54") || e.Code == "55000" || e.Code == "P0001")
}

// isPermanent reports whether err is a server error that a retry cannot fix: an unsupported feature, invalid data, a
// constraint violation, a dependent object, or a syntax or access rule violation other than a missing privilege.
func isPermanent(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return false
	}
	switch e.Code[:min(2, len(e.Code))] {
	case "0A", "22", "23", "2B", "42":
		return e.Code != "42501"
	default:
		return false
	}
}
