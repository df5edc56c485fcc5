//go:build full

package shardsql_test

import (
	"slices"
	"testing"

	"github.com/weir-project/weir/jepsen/database"
)

// fenceCase is a row of the conformance table. Its owner writes a row, meets the event, writes another row, and ignores all errors.
type fenceCase struct {
	name string
	// where selects the setups that can provoke the event. Without it, all can.
	where func(setup) bool
	// event is nil in the cases that also pause the claim.
	event event
	// first replaces the first write, and writes that row too.
	first event
	// want matches the errors of both, to show that the injection works.
	want string
	// rewinds is set for a rollback after which a library starts over, so that only the second row commits.
	rewinds bool

	// before is what an administrator begins just before each transaction. It returns a function that waits for the end of that.
	before func(*rig) (await func())
	// instead replaces the pauses, for a case in which no transaction may run at all.
	instead func(*testing.T, setup)
	// installer makes the first claim, and so installs its release's functions. The setup's client makes the second.
	installer *client

	// newCount gives the successors other names for the same keys.
	newCount bool
	// stale and successor replace the setup's client in one of the roles.
	stale, successor *client
	// setting is a default of the PostgreSQL database, and serverFlag is an argument of the server.
	setting, serverFlag string
}

func onKind(kind database.Kind) func(setup) bool {
	return func(s setup) bool { return s.kind == kind }
}

func withDriver(names ...string) func(setup) bool {
	return func(s setup) bool { return slices.Contains(names, s.client.driver) }
}

func onServer(s setup) bool     { return !s.isSQLite() }
func inPython(s setup) bool     { return s.client.python }
func isWrapped(s setup) bool    { return onServer(s) && !inPython(s) }
func wrappedPgx(s setup) bool   { return s.client.layer == "pgx" }
func inSession(s setup) bool    { return s.client.layer == "session" }
func inSQLAlchemy(s setup) bool { return inSession(s) || s.client.layer == "connection" }
func inDjango(s setup) bool     { return s.client.layer == "django" }

// fenceCases is the conformance table of both languages. calls names the actions of sdk/python/tests/fence_owner.py.
var fenceCases = []fenceCase{
	// Takeovers.
	{name: "claim"},
	{name: "claim and new count", newCount: true},
	{name: "takeover from Go", where: inPython, stale: &standard, event: statements()},
	{name: "takeover by Go", where: inPython, successor: &standard, event: statements()},

	// A wrapped connection may send the hold with the first statement.
	{name: "first an argument", where: isWrapped, first: calls("argument"), event: statements()},
	{name: "first a query", where: isWrapped, first: calls("query", "argument"), event: statements()},
	{name: "first a prepared statement", where: isWrapped, first: calls("prepared"), event: statements()},
	{name: "first a batch", where: wrappedPgx, first: calls("batch"), event: statements()},
	{name: "first a copy", where: wrappedPgx, first: calls("copy"), event: statements()},
	{name: "first a savepoint", where: isWrapped, first: statements("SAVEPOINT s", writeRow, "ROLLBACK TO s", writeRow), event: statements()},
	{name: "first an error", where: isWrapped, want: "42703|1054", first: calls("bad query", "argument"), event: statements()},
	{
		name: "first SET TRANSACTION", where: isWrapped, want: "25001",
		first: statements("SET TRANSACTION ISOLATION LEVEL READ COMMITTED", writeRow), event: statements("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"),
	},

	// An administrator changes the database.
	{name: "replaced table", where: onServer, before: replaceTable, event: statements()},
	{name: "read-only server", where: onServer, instead: checkReadOnlyServer},

	// The database fails a statement, or rolls back.
	{name: "constraint", want: "(?i)duplicate|unique", event: statements(duplicate)},
	{name: "savepoint", want: "(?i)duplicate|unique", event: statements("SAVEPOINT s", duplicate, "ROLLBACK TO SAVEPOINT s")},
	{name: "terminated", where: onServer, want: "57P01|1317|1927|connection", event: terminate},
	{name: "deadlock", where: onServer, want: "1213|40P01", event: deadlock()},
	{name: "lock timeout", where: setup.isPostgres, want: "55P03", event: whileLocked("SET LOCAL lock_timeout = 1; " + lockSecond)},
	{name: "statement timeout", where: setup.isPostgres, want: "57014", event: statements("SET LOCAL statement_timeout = 5; SELECT pg_sleep(60)")},
	{
		name: "transaction timeout", where: onKind(database.Logical18), want: "25P04|connection",
		event: statements("SET LOCAL transaction_timeout = 5; SELECT pg_sleep(60)"),
	},
	{
		name: "serialization", where: func(s setup) bool { return s.isPostgres() && s.isolation != "read uncommitted" }, // which keeps no snapshot
		want: "40001", event: changedSinceSnapshot, setting: "default_transaction_isolation = 'repeatable read'",
	},
	{name: "snapshot isolation", where: func(s setup) bool { return s.kind == database.MariaDB && s.isolation == "" }, want: "1020", event: changedSinceSnapshot},
	{name: "lock not available", where: setup.isMySQL, want: "1205|3572", event: whileLocked("SELECT 1 FROM accounts WHERE id = 2 FOR UPDATE NOWAIT")},
	{
		name: "rollback on timeout", where: setup.isMySQL, want: "1205", serverFlag: "--innodb-rollback-on-timeout",
		event: sequence(statements("SET innodb_lock_wait_timeout = 0"), whileLocked(lockSecond)), // MySQL raises that to one second
	},
	{name: "canceled", where: setup.isMySQL, want: "1317", event: statements("KILL QUERY CONNECTION_ID()")},
	{name: "deadlock and DDL", where: setup.isMySQL, want: "1213", event: deadlock("DROP TABLE IF EXISTS missing")},
	{name: "deadlock and autocommit", where: setup.isMySQL, want: "1213", event: deadlock("SET autocommit = 1")},
	{name: "or rollback", where: setup.isSQLite, want: "UNIQUE", event: statements(orRollback)},
	{name: "raise", where: setup.isSQLite, want: "raised", event: statements("DELETE FROM accounts")},
	{name: "disk full", where: setup.isSQLite, want: "full", event: statements("PRAGMA max_page_count = 100", "INSERT INTO ballast VALUES (zeroblob(1000000))")},
	{name: "interrupt", where: setup.isSQLite, want: "deadline|interrupt", event: interrupt},

	// The application ends the transaction with SQL.
	{name: "COMMIT", event: statements("COMMIT")},
	{name: "ROLLBACK", event: statements("/* undo */ rollback")},
	{name: "ROLLBACK in a script", where: setup.isPostgres, event: statements("SELECT ';'; ROLLBACK; " + writeRow)},
	{name: "chain", where: onServer, event: statements("ROLLBACK AND CHAIN", writeRow, "COMMIT")},
	{name: "BEGIN", where: setup.isMySQL, event: statements("BEGIN")},
	{name: "DDL", where: setup.isMySQL, event: statements("DROP TABLE IF EXISTS missing")},
	{name: "failed DDL", where: setup.isMySQL, want: "1399|SHARD_STATEMENT_REFUSED", event: statements("DROP TABLE missing")},
	{name: "procedure", where: setup.isMySQL, event: statements("CALL begin_again()")},
	{name: "SET autocommit", where: setup.isMySQL, event: statements("SET autocommit = 1")},

	// The application ends it through the driver.
	{name: "commit method", event: calls("commit")},
	{name: "rollback method", rewinds: true, event: calls("rollback")},
	{name: "with connection", where: inPython, event: calls("with connection")},
	{name: "autocommit", where: inPython, rewinds: true, event: calls("rollback", "autocommit")},
	{name: "another cursor", where: inPython, event: calls("another cursor")},
	{name: "copy", where: withDriver("psycopg2", "psycopg", "async-psycopg", "asyncpg"), event: sequence(statements("ROLLBACK"), calls("copy", "commit"))},
	{name: "pipeline", where: withDriver("psycopg", "async-psycopg"), event: calls("pipeline")},
	{name: "reset", where: withDriver("psycopg2", "asyncpg"), event: calls("reset", "autocommit")},
	{name: "executescript", where: withDriver("sqlite3"), event: calls("executescript")},
	{name: "reconnect", where: withDriver("pymysql"), event: sequence(terminate, calls("ping", "autocommit"))},

	// The application ends it through SQLAlchemy.
	{name: "failed flush", where: inSession, want: "IntegrityError", rewinds: true, event: calls("flush a duplicate", "session rollback")},
	{name: "session commit", where: inSession, want: "IntegrityError", event: calls("session commit", "flush a duplicate", "session rollback")},
	{name: "invalidate", where: inSQLAlchemy, event: calls("invalidate")},
	{name: "close", where: inSQLAlchemy, event: calls("close")},

	// The application uses Django's transactions and connections.
	{name: "inner atomic", where: inDjango, want: "IntegrityError", event: calls("inner atomic")},
	{name: "new connection", where: inDjango, event: calls("django reconnect")},
}
