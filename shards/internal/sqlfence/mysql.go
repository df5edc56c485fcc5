package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// mysqlGuard cannot rely on the row lock. InnoDB rolls a whole transaction back after a deadlock and some other errors, which releases
// that lock, and the session then accepts further statements. The guard therefore does three things:
//
//   - It holds a named lock, which survives every rollback and commit, and which a claim requires to be free.
//   - It turns autocommit off and writes a nonce to the owner row. If the nonce is gone in the end, it discards the later statements.
//   - It makes a plain COMMIT or ROLLBACK close the session. If somebody else ends the transaction, as database/sql does after a
//     cancellation, the connection would otherwise return to the pool with the lock and without autocommit.
type mysqlGuard struct {
	owner   *Owner
	tx      StdTx
	slot    int
	nonce   string
	entered bool // the session has the lock and the settings
}

// mysqlLock takes the SQL for a row's name and token, and returns that for the name of a slot's lock.
func (o *Owner) mysqlLock(row, token string, slot int) string {
	lock := o.expand(mysqlLockName, values{"row": row, "epoch": token})
	if slot == 0 {
		return lock
	}
	return o.expand(mysqlSlotName, values{"lock": lock, "slot": strconv.Itoa(slot)})
}

// eachSlot expands an expression with the lock of each slot.
func (o *Owner) eachSlot(expression, row, token string) []string {
	calls := make([]string, slotCount)
	for slot := range calls {
		calls[slot] = o.expand(expression, values{"lock": o.mysqlLock(row, token, slot)})
	}
	return calls
}

func (g *mysqlGuard) exec(ctx context.Context, statement string) error {
	_, err := g.tx.Exec(ctx, g.owner.expandOnce(statement, g.slot, ""))
	return err
}

func mysqlTimeout(idle time.Duration) string {
	if idle <= 0 {
		return "@@wait_timeout"
	}
	return ceiling(idle, time.Second)
}

func (g *mysqlGuard) enter(ctx context.Context, statement string, idle time.Duration) error {
	_, err := g.tx.Exec(ctx, g.owner.expandOnce(statement, g.slot, mysqlTimeout(idle)))
	g.entered = err == nil
	return err
}

// Hold locks the owner row even if it has another token, as InnoDB does with every row that it examines. A stale owner that was paused
// at that point would block its successor, so its session gets a timeout of one second.
func (g *mysqlGuard) Hold(ctx context.Context, idle time.Duration) error {
	if err := g.enter(ctx, mysqlEnter, idle); err != nil {
		return err
	}
	g.nonce = "'" + decimal(rand.Uint64()) + "'" //nolint:gosec // it only has to differ from the previous one
	return held(g.tx.Exec(ctx, g.owner.expandOnce(mysqlHold, 0, g.nonce)))
}

// Verify locks the owner row again, because an implicit commit keeps the nonce but releases the row. The leave gives up the named lock
// just before it commits, and only the row's lock covers that moment.
func (g *mysqlGuard) Verify(ctx context.Context) error {
	var intact bool
	if err := g.tx.Tx.QueryRowContext(ctx, g.owner.expandOnce(mysqlVerify, 0, g.nonce)).Scan(&intact); err != nil {
		return fmt.Errorf("verify the transaction before its commit, for which the function must have closed its rows: %w", err)
	}
	if !intact {
		return ErrRolledBack
	}
	return nil
}

// Commit commits with its first statement, which turns autocommit on. The second only ends the transaction for database/sql.
func (g *mysqlGuard) Commit(ctx context.Context) error {
	err := g.exec(ctx, mysqlLeave)
	if err != nil {
		g.disconnect(ctx)
		return mysqlCommitError(err)
	}
	return mysqlCommitError(g.tx.Commit(ctx))
}

func mysqlCommitError(err error) error {
	switch {
	case err == nil:
		return nil
	case MySQL.Classify(err) == Conflict:
		return fmt.Errorf("commit: %w", err)
	default:
		return CommitUnknown(err)
	}
}

func (g *mysqlGuard) Rollback(ctx context.Context) error {
	err := g.exec(ctx, mysqlRollback)
	if err == nil && g.entered && g.exec(ctx, mysqlLeave) == nil {
		return g.tx.Rollback(ctx)
	}
	g.disconnect(ctx) // a failed SET may still have taken the named lock
	return err
}

func (g *mysqlGuard) disconnect(ctx context.Context) {
	_ = g.exec(ctx, "ROLLBACK AND NO CHAIN RELEASE")
	_ = g.tx.Rollback(ctx)
	if g.tx.Conn != nil {
		Discard(g.tx.Conn)
	}
}

// withMySQLSettings makes each statement of fn commit by itself and return names in UTF-8, whatever the pool's defaults. It also sets
// the shortest lock timeout that MySQL has, for a row that is locked between the two statements of updateMySQL.
func (s store) withMySQLSettings(ctx context.Context, fn func() error) error {
	const (
		change = `SET @weir_autocommit = @@autocommit, @weir_timeout = @@innodb_lock_wait_timeout, @weir_charset = @@character_set_results,
  autocommit = 1, innodb_lock_wait_timeout = 1, character_set_results = utf8mb4`
		restore = `SET autocommit = @weir_autocommit, innodb_lock_wait_timeout = @weir_timeout, character_set_results = @weir_charset`
	)
	if err := s.exec(ctx, change, nil); err != nil {
		return err
	}
	err := fn()
	if failed := s.exec(ctx, restore, nil); failed != nil {
		Discard(s.conn)
		return errors.Join(err, failed)
	}
	return err
}

// updateMySQL needs two statements, because an UPDATE cannot skip locked rows.
func (s store) updateMySQL(ctx context.Context, more values) error {
	unlocked, err := query(ctx, s.conn, s.expand(mysqlUnlockedRows, more), column[string])
	if err != nil || len(unlocked) == 0 {
		return err
	}
	more["rows"] = MySQL.list(unlocked)
	more["free"] = strings.Join(s.eachSlot("IS_FREE_LOCK(${lock})", "table_name", "epoch"), " AND ")
	return s.exec(ctx, mysqlUpdate, more)
}
