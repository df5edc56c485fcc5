package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/fence/clock"
)

// PostgreSQL resolves a deadlock by aborting one of its transactions, which could be a migration of the application. Weir
// can repeat its own transactions, but the application may not be able to. Weir therefore never waits for a lock long
// enough for the deadlock check to run: it times out first, releases its locks, and tries again.
const (
	// shortLockWait limits the current transaction's waits for locks to a fifth of the default deadlock_timeout.
	shortLockWait = "SET LOCAL lock_timeout = '200ms'; "
	// lockPause is the delay between two attempts.
	lockPause = 50 * time.Millisecond

	codeDeadlock = "40P01" // deadlock_detected
)

func isLockConflict(err error) bool {
	return hasCode(err, codeLockTimeout) || hasCode(err, codeDeadlock)
}

// retryLocks repeats a transaction for as long as it fails to get a lock.
func retryLocks(ctx context.Context, conn *pgconn.PgConn, transaction func() error) error {
	for {
		err := transaction()
		if !isLockConflict(err) {
			return err
		}
		if conn.TxStatus() != 'I' {
			if _, err := querySimple(ctx, conn, "ROLLBACK"); err != nil {
				return err
			}
		}
		if err := clock.Sleep(ctx, clock.SystemTimers{}, lockPause); err != nil {
			return err
		}
	}
}
