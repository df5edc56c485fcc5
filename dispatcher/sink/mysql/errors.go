package mysql

import (
	"crypto/tls"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"

	"github.com/go-sql-driver/mysql"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/neterror"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// translateError adds a reason code and a remedy to a driver error. Other errors are returned unchanged.
func translateError(dbName string, err error) error {
	serverErr, ok := errors.AsType[*mysql.MySQLError](err)
	if ok {
		return translateServerError(dbName, serverErr, err)
	}
	if errors.Is(err, mysql.ErrPktTooLarge) {
		return packetTooSmall("a row")
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return replica.Retryable(replica.ReasonUnreachable, dbName, "has a TLS certificate that the agent does not accept ("+neterror.Cause(err)+")",
			"Install a certificate for that host name, and name its CA with ssl-ca=PATH in the URI. "+
				"For the certificate that MySQL generates, which has no host name, also add tls=verify-ca.", err)
	}
	if errors.Is(err, mysql.ErrNoTLS) {
		return replica.Retryable(replica.ReasonUnreachable, dbName, "does not offer TLS",
			"Turn on TLS at the server. To send all rows in plaintext, put tls=false into the URI.", err)
	}
	_, network := errors.AsType[net.Error](err)
	if network || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, mysql.ErrInvalidConn) ||
		errors.Is(err, driver.ErrBadConn) {
		return replica.Unreachable(dbName, err)
	}
	return err
}

// translateServerError classifies a server error by its number in the MySQL and MariaDB error references.
func translateServerError(dbName string, e *mysql.MySQLError, err error) error {
	is := func(numbers ...uint16) bool { return slices.Contains(numbers, e.Number) }
	switch {
	case is(1049): // unknown database
		return &dispatcher.StopError{
			Reason:   replica.ReasonInvalidSink,
			Text:     fmt.Sprintf("the %s does not exist", dbName),
			NextStep: "create it, and resume the changefeed",
		}
	case is(1044, 1045, 1142, 1143, 1227, 1698, 3118): // access denied, account locked
		return replica.Retryable(replica.ReasonDenied, dbName, "denied access: "+e.Message, replica.DeniedRemedy, err)
	case is(1290, 1792, 1836, 3100): // read-only server or transaction
		return replica.Retryable(replica.ReasonUnwritable, dbName, "is read-only: "+e.Message, "Change the sink's URI to connect to the primary.", err)
	case is(1021, 1041, 1114): // out of disk or memory, table full
		return replica.Retryable(replica.ReasonFull, dbName, "is out of space: "+e.Message, replica.FullRemedy, err)
	case is(statementTimeout):
		return replica.Retryable(dispatcher.ReasonSinkSlow, dbName, "did not finish even a small statement: "+e.Message, replica.SlowRemedy, err)
	case is(lockWaitTimeout):
		return replica.LockTimeout(dbName, findHolder, err)
	case is(1040, 1203, 1206, 1213, 1226, 1317, 3024, 3572): // connections, locks, deadlocks, time limits
		return replica.Retryable(replica.ReasonBusy, dbName, "is busy: "+e.Message, replica.BusyRemedy, err)
	case is(1053, 1080, 1152, 1158, 1159, 1160, 1161, 1927, 4031): // shutdown, killed or broken connections
		return replica.Retryable(replica.ReasonUnreachable, dbName, "closed the connection: "+e.Message, neterror.NextStep, err)
	case is(1030, 1034, 1035, 1194, 1195): // errors of the storage engine
		return replica.Retryable(replica.ReasonIO, dbName, "reported an internal error: "+e.Message, replica.IORemedy, err)
	case is(1153, 1301):
		return packetTooSmall("a row")
	case is(1118, 1264, 1265, 1292, 1300, 1366, 1367, 1406, 1411, 1416, 1690, 3140, 3854, 3988): // values that do not fit
		return &dispatcher.StopError{
			Reason:   replica.ReasonValue,
			Text:     fmt.Sprintf("the %s cannot store a value: %s", dbName, replica.Excerpt(e.Message)),
			NextStep: replica.ValueRemedy,
		}
	case is(1288, 1369, 1390, 1471, 1526, 1906, 3105): // a view, partition or generated column that takes no such write
		return replica.OfSomeTable(&dispatcher.StopError{
			Reason:   replica.ReasonMismatch,
			Text:     fmt.Sprintf("a table at the %s rejects rows: %s", dbName, e.Message),
			NextStep: "correct its definition at the sink",
		})
	case is(1048, 1062, 1364, 1451, 1452, 1586, 3819, 4025): // constraints
		return replica.OfSomeTable(&dispatcher.StopError{
			Reason:   replica.ReasonMismatch,
			Text:     fmt.Sprintf("a table at the %s rejects rows: %s", dbName, e.Message),
			NextStep: replica.ConstraintRemedy,
		})
	default:
		return fmt.Errorf("%s: %w", dbName, err)
	}
}

// Server error numbers.
const (
	duplicateEntry    = 1062
	unknownThread     = 1094
	tableAccessDenied = 1142
	noSuchTable       = 1146
	lockWaitTimeout   = 1205
	deadlock          = 1213 // the whole transaction is rolled back
	statementTimeout  = 1969 // MariaDB's max_statement_time
)

func hasErrorNumber(err error, number uint16) bool {
	e, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && e.Number == number
}

func packetTooSmall(what string) error {
	return &dispatcher.StopError{
		Reason:    replica.ReasonValue,
		Text:      fmt.Sprintf("%s exceeds the server's max_allowed_packet", what),
		NextStep:  "raise it in the server's configuration, and at once",
		Statement: "SET GLOBAL max_allowed_packet = 1073741824",
	}
}

// isDenied reports whether the account lacks a privilege on a table or column.
func isDenied(err error) bool { return hasErrorNumber(err, 1142) || hasErrorNumber(err, 1143) }

// isPermanent reports whether err is a server error that a retry cannot fix.
func isPermanent(err error) bool {
	e, ok := errors.AsType[*mysql.MySQLError](err)
	if !ok {
		return false
	}
	_, canRetry := errors.AsType[*replica.Error](translateServerError("", e, err))
	return !canRetry
}
