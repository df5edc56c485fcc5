package mysql

import (
	"context"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// retryStatement runs DDL with the shortest lock timeout, and repeats it until it gets its metadata lock. While DDL waits
// for a long-running reader of a table, all new readers queue behind it, so a single long wait would block them all.
func retryStatement(ctx context.Context, tx sqltoken.Tx, statement func() error) error {
	for {
		if err := replica.Exec(ctx, tx, "SET SESSION lock_wait_timeout = 1"); err != nil {
			return err
		}
		result := statement()
		if err := replica.Exec(ctx, tx, "SET SESSION lock_wait_timeout = DEFAULT"); err != nil {
			return err
		}
		if !hasErrorNumber(result, lockWaitTimeout) {
			return result
		}
		if err := replica.Exec(ctx, tx, "DO SLEEP(1)"); err != nil {
			return err
		}
	}
}
