//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
)

// failure makes the server fail a statement, or roll back all or part of a transaction.
type failure struct {
	name string
	// want matches the error, to show that the injection works.
	want   string
	inject func(*rig, *sql.Tx) error
	// breaksAtomicity is set if the function goes on to commit by itself, which the fence can only keep from being stale.
	breaksAtomicity bool
}

// statements ignores errors until the end, like the applications that the test is about.
func statements(list ...string) func(*rig, *sql.Tx) error {
	return func(_ *rig, tx *sql.Tx) (all error) {
		for _, statement := range list {
			_, err := tx.Exec(statement)
			all = errors.Join(all, err)
		}
		return all
	}
}

const (
	duplicate  = "INSERT INTO accounts VALUES (1, 0)"
	lockFirst  = "UPDATE accounts SET n = n + 1 WHERE id = 1"
	lockSecond = "UPDATE accounts SET n = n + 1 WHERE id = 2"
)

func (r *rig) createAccounts() {
	r.exec("CREATE TABLE accounts (id INT PRIMARY KEY, n INT)")
	r.exec("INSERT INTO accounts VALUES (1, 0), (2, 0)")
	r.exec("CREATE TABLE ballast (data TEXT)")
	if r.isSQLite() {
		r.exec("CREATE TRIGGER refuse BEFORE DELETE ON accounts BEGIN SELECT RAISE(ROLLBACK, 'raised'); END")
	}
}

func failuresOf(on target) []failure {
	all := []failure{
		{name: "constraint", want: "(?i)duplicate|unique", inject: statements(duplicate)},
		{name: "savepoint", want: "(?i)duplicate|unique", inject: statements("SAVEPOINT s", duplicate, "ROLLBACK TO SAVEPOINT s")},
	}
	terminated := failure{name: "terminated", want: "57P01|1317|1927|connection", inject: func(r *rig, tx *sql.Tx) error {
		return statements(r.suicide())(r, tx)
	}}
	switch {
	case on.isSQLite():
		return append(all,
			failure{name: "or rollback", want: "UNIQUE", inject: statements("INSERT OR ROLLBACK INTO accounts VALUES (1, 0)")},
			failure{name: "raise", want: "raised", inject: statements("DELETE FROM accounts")},
			failure{name: "disk full", want: "full", inject: statements("PRAGMA max_page_count = 100", "INSERT INTO ballast VALUES (zeroblob(1000000))")},
			failure{name: "interrupt", want: "deadline|interrupt", inject: interrupt})
	case on.isMySQL():
		all = append(all, terminated,
			failure{name: "deadlock", want: "1213", inject: deadlock()},
			failure{name: "deadlock and DDL", want: "1213", breaksAtomicity: true, inject: deadlock("DROP TABLE IF EXISTS missing")},
			failure{name: "deadlock and autocommit", want: "1213", breaksAtomicity: true, inject: deadlock("SET autocommit = 1")},
			failure{name: "lock not available", want: "1205|3572", inject: whileLocked("SELECT 1 FROM accounts WHERE id = 2 FOR UPDATE NOWAIT")},
			failure{name: "canceled", want: "1317", inject: statements("KILL QUERY CONNECTION_ID()")})
	default:
		all = append(all, terminated,
			failure{name: "deadlock", want: "40P01", inject: deadlock()},
			failure{name: "lock timeout", want: "55P03", inject: whileLocked("SET LOCAL lock_timeout = 1; " + lockSecond)},
			failure{name: "statement timeout", want: "57014", inject: statements("SET LOCAL statement_timeout = 5; SELECT pg_sleep(60)")},
			failure{name: "serialization", want: "40001", inject: changedSinceSnapshot})
	}
	switch on.kind {
	case database.Logical18:
		return append(all, failure{name: "transaction timeout", want: "25P04", inject: statements("SET LOCAL transaction_timeout = 5; SELECT pg_sleep(60)")})
	case database.MariaDB:
		return append(all, failure{name: "serialization", want: "1020", inject: changedSinceSnapshot})
	default:
		return all
	}
}

func interrupt(r *rig, tx *sql.Tx) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), 10*time.Millisecond)
	defer cancel()
	_, err := tx.ExecContext(ctx, "INSERT INTO ballast WITH RECURSIVE endless(n) AS (SELECT 1 UNION ALL SELECT 1 FROM endless) SELECT sum(n) FROM endless")
	return err
}

// rival begins another transaction that has locked the second account. It writes more than the owner, so InnoDB spares it in a deadlock.
func (r *rig) rival() *sql.Tx {
	other, err := r.db.Begin()
	require.NoError(r.t, err)
	require.NoError(r.t, statements("INSERT INTO ballast VALUES ('')"+strings.Repeat(", ('')", 50), lockSecond)(r, other))
	return other
}

func whileLocked(statement string) func(*rig, *sql.Tx) error {
	return func(r *rig, tx *sql.Tx) error {
		other := r.rival()
		defer func() { _ = other.Rollback() }()
		return statements(statement)(r, tx)
	}
}

func deadlock(then ...string) func(*rig, *sql.Tx) error {
	return func(r *rig, tx *sql.Tx) error {
		other := r.rival()
		defer func() { _ = other.Rollback() }()
		if _, err := tx.Exec(lockFirst); err != nil {
			return err
		}
		theirs, ours := lockFirst, lockSecond
		if r.isPostgres() { // the victim is the first to look for a cycle after it has formed
			theirs, ours = "SET LOCAL deadlock_timeout = '1h'; "+theirs, "SET LOCAL deadlock_timeout = 1; "+ours
		}
		done := async(func() error { return statements(theirs)(r, other) })
		for r.isPostgres() && r.number("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'transactionid'") == 0 && len(done) == 0 {
			time.Sleep(time.Millisecond)
		}
		err := statements(append([]string{ours}, then...)...)(r, tx)
		assert.NoError(r.t, <-done)
		return err
	}
}

func changedSinceSnapshot(r *rig, tx *sql.Tx) error {
	if r.isMySQL() {
		_ = statements("SET innodb_snapshot_isolation = ON", "SELECT count(*) FROM accounts")(r, tx)
	}
	r.exec(lockFirst)
	return statements(lockFirst)(r, tx)
}
