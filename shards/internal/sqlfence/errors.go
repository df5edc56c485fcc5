package sqlfence

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// The errors of claims and transactions.
var (
	// ErrUnavailable means that the fence cannot work until somebody changes the database or the program.
	ErrUnavailable = errors.New("SHARD_FENCE_UNAVAILABLE")
	// ErrClaimLost means that the owner row has gone back to a lower token, or is missing.
	ErrClaimLost = errors.New("the database no longer has this owner's claim")
	// ErrObjectMissing means that the database cannot find the fence's table or function, which only a new claim creates again.
	ErrObjectMissing = errors.New("the fence's table or function is missing")
	// ErrNotHeld means that a transaction has not found its token in the owner row, or has given up waiting for that row.
	ErrNotHeld = errors.New("SHARD_DATABASE_WAIT: another transaction of the shard holds its row in " + Table + "; shorten the shard's transactions")
	// ErrRolledBack means that the function has ignored the error with which the database ended its transaction.
	ErrRolledBack = errors.New("SHARD_TX_ROLLED_BACK: the database rolled the transaction back after a failed statement, so nothing was " +
		"committed; return the errors of statements from the transaction's function")
	// ErrCommitUnknown means that the transaction may or may not have committed.
	ErrCommitUnknown = errors.New("SHARD_COMMIT_UNKNOWN")
)

var errReadOnly = errors.New("the server is read-only, like a replica or a former primary, so it may be an outdated copy; connect to the primary")

// unsupportedError says that the fence cannot guard a connection. Like every [ErrUnavailable], it is not retried.
type unsupportedError struct{ remedy string }

func (e unsupportedError) Error() string { return "SHARD_CONNECTION_UNSUPPORTED: " + e.remedy }

func (unsupportedError) Unwrap() error { return ErrUnavailable }

// notWrapped names the line that opens a wrapped connection. subject is what the application has to open with it.
func (d Dialect) notWrapped(subject string) error {
	line := `shardmysql.Open(dsn) instead of sql.Open("mysql", dsn), or shardmysql.NewConnector(config) instead of mysql.NewConnector(config); ` +
		"a shard's transactions then run in parallel, so add FOR UPDATE wherever one reads a row and then updates it"
	if d == PostgreSQL {
		line = `shardpgx.Open(url) instead of sql.Open("pgx", url), or shardpgx.NewPool(ctx, url) instead of pgxpool.New(ctx, url); ` +
			"with a configuration of your own, call shardpgx.Configure(config) after you have set Tracer and AfterConnect"
	}
	return unsupportedError{subject + " has ordinary connections, on which a statement could escape the fence; write " + line}
}

// CommitUnknown wraps the cause of an unknown outcome.
func CommitUnknown(cause error) error {
	return fmt.Errorf("%w: the transaction may have committed; return this error from the handler, so that the shard starts again from "+
		"what the database has: %w", ErrCommitUnknown, cause)
}

// RejectedError reports a row that belongs to another cluster, has a higher token, or has been revoked.
type RejectedError struct{ By Row }

// Error describes the row.
func (e *RejectedError) Error() string {
	return fmt.Sprintf("rejected by the row %q, with token %d of cluster %q", e.By.Name, e.By.Token, e.By.Cluster)
}

// Class says what a driver's error means for a transaction.
type Class uint8

// The classes.
const (
	// Unclassified errors carry no code of the database. They come from the network, the driver or the application.
	Unclassified Class = iota
	// Conflict means that the statement has failed because of another transaction.
	Conflict
	// Disconnected means that the server has ended the session, or accepts none at the moment.
	Disconnected
	// Refused is any other error of the database.
	Refused
)

// Classify reads the database's error code. The zero Dialect knows those of all servers, for a database that has not responded yet.
func (d Dialect) Classify(err error) Class {
	if state := sqlState(err); state != "" {
		// Serialization failure, deadlock and lock timeout; then too many connections, and the timeouts of a transaction.
		disconnected := strings.HasPrefix(state, "08") || strings.HasPrefix(state, "57P") || oneOf(state, "53300", "25P03", "25P04")
		return classOf(oneOf(state, "40001", "40P01", "55P03"), disconnected)
	}
	if d == SQLite {
		if code, ok := sqliteCode(err); ok {
			return classOf(oneOf(code, sqliteBusy, sqliteLocked), false)
		}
	} else if number, ok := numberField(err, "Number"); ok {
		// A changed record, lock timeout, two kinds of deadlock and a conflict in group replication; then three limits on connections,
		// shutdown, an interrupted statement, a killed session and an idle one.
		return classOf(oneOf(number, 1020, 1205, 1213, 3058, 3101), oneOf(number, 1040, 1203, 1226, 1053, 1317, 1927, 4031))
	}
	return Unclassified
}

// NeedsRepair reports whether an error says that the schema, the account or the server does not allow a statement, whatever its values.
func (d Dialect) NeedsRepair(err error) bool {
	if state := sqlState(err); state != "" {
		// Syntax, missing objects and privileges; resources such as the disk; I/O; corruption; and a read-only server.
		return oneOf(state[:min(2, len(state))], "42", "53", "58", "XX") || state == "25006"
	}
	if d == SQLite {
		code, _ := sqliteCode(err)
		return oneOf(code, 1, 8, 10, 11, 13) // syntax or a missing object, a read-only file, I/O, corruption and a full disk
	}
	// Syntax, a missing column, table or routine; four kinds of missing privilege; a full disk or table; and a read-only server.
	number, _ := numberField(err, "Number")
	return oneOf(number, 1064, 1054, 1146, 1305, 1044, 1142, 1143, 1227, 1021, 1114, 1290)
}

// IsReadOnly reports whether the session accepts no writes. A SQLite file is not counted, because another connection would not help.
func IsReadOnly(err error) bool {
	// MySQL's codes are for read_only, transaction_read_only and innodb_read_only.
	number, _ := numberField(err, "Number")
	return errors.Is(err, errReadOnly) || sqlState(err) == "25006" || oneOf(number, 1290, 1792, 1836)
}

// isMissingTable is for the errors of this package's own statements, because SQLite has only its general code for a missing table.
func (d Dialect) isMissingTable(err error) bool {
	if d == SQLite {
		code, _ := sqliteCode(err)
		return code == 1
	}
	number, _ := numberField(err, "Number")
	return number == 1146 || sqlState(err) == "42P01"
}

func classOf(conflict, disconnected bool) Class {
	switch {
	case conflict:
		return Conflict
	case disconnected:
		return Disconnected
	default:
		return Refused
	}
}

func oneOf[T comparable](value T, list ...T) bool { return slices.Contains(list, value) }

// sqlState returns the code of an error from PostgreSQL.
func sqlState(err error) string {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return coded.SQLState()
	}
	return ""
}

// SQLite's primary result codes.
const (
	sqliteBusy       = 5
	sqliteLocked     = 6
	sqliteConstraint = 19
)

// sqliteCode returns the primary code of an error from modernc.org/sqlite or mattn/go-sqlite3.
func sqliteCode(err error) (int64, bool) {
	code, ok := extendedSQLiteCode(err)
	return code & 0xff, ok
}

func extendedSQLiteCode(err error) (int64, bool) {
	var coded interface{ Code() int }
	if errors.As(err, &coded) {
		return int64(coded.Code()), true
	}
	return numberField(err, "ExtendedCode")
}

// numberField finds an integer field in an error's tree. Some drivers have no method for their codes, and this package may not
// import their types.
func numberField(err error, name string) (int64, bool) {
	if value := reflect.Indirect(reflect.ValueOf(err)); value.Kind() == reflect.Struct {
		if field, ok := value.Type().FieldByName(name); ok && len(field.Index) == 1 {
			switch number := value.Field(field.Index[0]); {
			case number.CanInt():
				return number.Int(), true
			case number.CanUint():
				return int64(number.Uint()), true
			}
		}
	}
	switch wrapper := err.(type) { //nolint:errorlint // this walks the tree itself
	case interface{ Unwrap() error }:
		return numberField(wrapper.Unwrap(), name)
	case interface{ Unwrap() []error }:
		for _, cause := range wrapper.Unwrap() {
			if number, ok := numberField(cause, name); ok {
				return number, true
			}
		}
	}
	return 0, false
}
