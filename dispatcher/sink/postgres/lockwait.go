package postgres

import (
	"context"
	"errors"
	"math"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// pauseBetweenAttempts sleeps in a statement, because the server would end a transaction that stays idle.
const pauseBetweenAttempts = "ROLLBACK TO SAVEPOINT before_ddl; SELECT pg_sleep(0.5)"

// retryLocks runs DDL with a short lock timeout, and repeats it until it gets its locks. While DDL waits for a long-running
// reader of a table, all new readers queue behind it, so a single long wait would block them all.
func retryLocks(ctx context.Context, tx sqltoken.Tx, ddl func(context.Context) error) error {
	return retryLocksUpTo(ctx, tx, math.MaxInt, ddl)
}

// longWaitEvery is the number of attempts of which the last one waits longer.
const longWaitEvery = 20

// retryLocksUpTo is retryLocks that returns the error of the last attempt.
func retryLocksUpTo(ctx context.Context, tx sqltoken.Tx, attempts int, ddl func(context.Context) error) error {
	// Check deferred constraints at each statement, where a violation fails only its own table. At the commit, it would
	// roll back the changes of all tables.
	if err := replica.Exec(ctx, tx, "SET CONSTRAINTS ALL IMMEDIATE; SAVEPOINT before_ddl"); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		timeout := "100ms"
		if attempt%longWaitEvery == 0 {
			// PostgreSQL cancels a blocking autovacuum only after a wait of deadlock_timeout, which is 1 s by default.
			timeout = "1500ms"
		}
		if err := replica.Exec(ctx, tx, "SELECT set_config('lock_timeout', $1, true)", timeout); err != nil {
			return err
		}
		err := ddl(ctx)
		if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "55P03" || attempt == attempts { // lock_not_available
			return err
		}
		if err := replica.Exec(ctx, tx, pauseBetweenAttempts); err != nil {
			return err
		}
	}
}
