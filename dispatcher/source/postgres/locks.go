package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/fence/clock"
)

// Weir can repeat its transactions at a source, and the application's migrations cannot. So Weir never waits for a lock long
// enough to get into a deadlock whose victim could be the application: it gives up, and tries again.
const (
	// shortLockWait begins such a transaction. The wait is a fifth of the default deadlock_timeout.
	shortLockWait = "SET LOCAL lock_timeout = '200ms'; "
	// lockPause lies between two attempts.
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
