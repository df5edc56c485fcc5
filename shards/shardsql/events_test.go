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
)

// event happens in the middle of a transaction. It ignores errors until its end, like the applications that the tests are about.
type event func(*rig, fencedTx) error

func (e event) in(r *rig, tx *sql.Tx) error { return e(r, r.standardTx(tx, nil)) }

func sequence(events ...event) event {
	return func(r *rig, tx fencedTx) (all error) {
		for _, e := range events {
			all = errors.Join(all, e(r, tx))
		}
		return all
	}
}

func statements(list ...string) event {
	return func(_ *rig, tx fencedTx) (all error) {
		for _, statement := range list {
			all = errors.Join(all, tx.exec(statement))
		}
		return all
	}
}

func calls(actions ...string) event {
	return func(_ *rig, tx fencedTx) (all error) {
		for _, action := range actions {
			all = errors.Join(all, tx.call(action))
		}
		return all
	}
}

const (
	duplicate  = "INSERT INTO accounts VALUES (1, 0)"
	orRollback = "INSERT OR ROLLBACK INTO accounts VALUES (1, 0)"
	lockFirst  = "UPDATE accounts SET n = n + 1 WHERE id = 1"
	lockSecond = "UPDATE accounts SET n = n + 1 WHERE id = 2"
)

func (r *rig) createAccounts() {
	r.exec("CREATE TABLE accounts (id INT PRIMARY KEY, n INT)")
	r.exec("INSERT INTO accounts VALUES (1, 0), (2, 0)")
	r.exec("CREATE TABLE ballast (data TEXT)")
	if r.isMySQL() {
		r.exec("CREATE PROCEDURE begin_again() START TRANSACTION")
	}
	if r.isSQLite() {
		r.exec("CREATE TRIGGER refuse BEFORE DELETE ON accounts BEGIN SELECT RAISE(ROLLBACK, 'raised'); END")
	}
}

func terminate(r *rig, tx fencedTx) error { return tx.exec(r.suicide()) }

func interrupt(r *rig, tx fencedTx) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), 10*time.Millisecond)
	defer cancel()
	return tx.send(ctx, "INSERT INTO ballast WITH RECURSIVE endless(n) AS (SELECT 1 UNION ALL SELECT 1 FROM endless) SELECT sum(n) FROM endless")
}

// rival begins another transaction that has locked the second account. It writes more than the owner, so InnoDB spares it in a deadlock.
func (r *rig) rival() *sql.Tx {
	other, err := r.db.Begin()
	require.NoError(r.t, err)
	require.NoError(r.t, statements("INSERT INTO ballast VALUES ('')"+strings.Repeat(", ('')", 50), lockSecond).in(r, other))
	return other
}

func whileLocked(statement string) event {
	return func(r *rig, tx fencedTx) error {
		other := r.rival()
		defer func() { _ = other.Rollback() }()
		return statements(statement)(r, tx)
	}
}

func deadlock(then ...string) event {
	return func(r *rig, tx fencedTx) error {
		other := r.rival()
		defer func() { _ = other.Rollback() }()
		if err := tx.exec(lockFirst); err != nil {
			return err
		}
		theirs, ours := lockFirst, lockSecond
		if r.isPostgres() { // the victim is the first to look for a cycle after it has formed
			theirs, ours = "SET LOCAL deadlock_timeout = '1h'; "+theirs, "SET LOCAL deadlock_timeout = 1; "+ours
		}
		done := async(func() error { return statements(theirs).in(r, other) })
		for r.isPostgres() && r.number("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'transactionid'") == 0 && len(done) == 0 {
			time.Sleep(time.Millisecond)
		}
		err := statements(append([]string{ours}, then...)...)(r, tx)
		assert.NoError(r.t, <-done)
		return err
	}
}

func changedSinceSnapshot(r *rig, tx fencedTx) error {
	if r.isMySQL() {
		_ = statements("SET innodb_snapshot_isolation = ON", "SELECT count(*) FROM accounts")(r, tx)
	}
	r.exec(lockFirst)
	return statements(lockFirst)(r, tx)
}
