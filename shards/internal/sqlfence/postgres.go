package sqlfence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// holdPostgres takes the row's advisory lock, and locks the row itself only where it must. docs/reference/sql-fence.md has the proof.
//
// After an error, PostgreSQL rejects every statement until the transaction ends or returns to a savepoint, and every savepoint is
// younger than these locks. So the connection only has to refuse the statements that end a transaction.
func (o *Owner) holdPostgres(ctx context.Context, tx Tx, idle time.Duration) (rows int64, err error) {
	timeout := ""
	if idle > 0 {
		timeout = ceiling(idle, time.Millisecond)
	}
	switch {
	case o.byFunction && isPlain(o.Shard) && isPlain(o.Cluster): // other text would depend on the session's encoding
		return tx.Exec(ctx, postgresHoldPrepared, o.ownerRow(o.Shard), o.Cluster, int64(o.Token), timeout)
	case o.byFunction:
		return tx.Exec(ctx, o.expandOnce(postgresHoldByFunction, "'"+timeout+"'"))
	case idle > 0:
		return tx.Exec(ctx, o.expandOnce(postgresHold, "'"+timeout+"'"))
	default:
		return tx.Exec(ctx, o.expandOnce(postgresHold, "current_setting('idle_in_transaction_session_timeout')"))
	}
}

func postgresHoldError(err error) error {
	const notHeld, undefinedFunction, undefinedTable, undefinedSchema = "WR001", "42883", "42P01", "3F000"
	switch sqlState(err) {
	case notHeld:
		return ErrNotHeld
	case undefinedFunction, undefinedTable, undefinedSchema:
		return fmt.Errorf("%w: %w", ErrObjectMissing, err)
	default:
		return err
	}
}

func postgresCommitError(err error) error {
	// The server responds to the COMMIT of a failed transaction with no error, so pgx makes one up, which has no code. If pgx rewords it,
	// the outcome merely counts as unknown.
	if err.Error() == "commit unexpectedly resulted in rollback" {
		return fmt.Errorf("%w: %w", ErrRolledBack, err)
	}
	// Errors of these classes concern the connection or the server, and can follow the commit record.
	if state := sqlState(err); len(state) < 2 || oneOf(state[:2], "08", "53", "57", "58", "XX") || state == "40003" {
		return CommitUnknown(err)
	}
	return fmt.Errorf("commit: %w", err)
}

// useFunctions makes the owner's transactions use the fence's functions, and installs or upgrades those if necessary.
func (s store) useFunctions(ctx context.Context) (obstacle string, err error) {
	var mayInstall bool
	probe := func() error { return s.conn.QueryRowContext(ctx, postgresProbe).Scan(&s.byFunction, &mayInstall) }
	if err := probe(); err != nil || s.byFunction {
		return "", err
	}
	if !mayInstall {
		return "this account does not own the table, or may not create functions", nil
	}
	// The statements of one string share a transaction, and so the timeout. Another claim may succeed instead, so only the probe decides.
	failure := s.define(ctx, postgresBrieflyWait+postgresInstall)
	if err := probe(); err != nil || s.byFunction {
		return "", err
	}
	return cmp.Or(failure, errors.New("this account may not execute them")).Error(), nil
}
