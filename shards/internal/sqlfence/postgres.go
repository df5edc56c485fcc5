package sqlfence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

var errEnded = errors.New("SHARD_TX_ENDED: the function has sent COMMIT or ROLLBACK, so its later statements were not fenced; remove that statement")

// postgresGuard relies on the server after an error. PostgreSQL then rejects every statement until the transaction ends or returns to a
// savepoint, and every savepoint is younger than the locks of the hold.
type postgresGuard struct {
	Tx

	owner *Owner
}

// Hold takes the row's advisory lock, and locks the row itself only where it must. docs/reference/sql-fence.md has the proof.
func (g postgresGuard) Hold(ctx context.Context, idle time.Duration) error {
	err := held(g.sendHold(ctx, idle))
	if err == nil {
		return nil
	}
	return postgresHoldError(err)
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

func (g postgresGuard) sendHold(ctx context.Context, idle time.Duration) (int64, error) {
	o, timeout := g.owner, ""
	if idle > 0 {
		timeout = ceiling(idle, time.Millisecond)
	}
	switch {
	case o.byFunction && o.CachesStatements && isPlain(o.Shard) && isPlain(o.Cluster): // other text would depend on the session's encoding
		return g.Exec(ctx, postgresHoldPrepared, o.ownerRow(o.Shard), o.Cluster, int64(o.Token), timeout)
	case o.byFunction:
		return g.Exec(ctx, o.expandOnce(postgresHoldByFunction, 0, "'"+timeout+"'"))
	case idle > 0:
		return g.Exec(ctx, o.expandOnce(postgresHold, 0, "'"+timeout+"'"))
	default:
		return g.Exec(ctx, o.expandOnce(postgresHold, 0, "current_setting('idle_in_transaction_session_timeout')"))
	}
}

func (postgresGuard) Verify(context.Context) error { return nil }

func (g postgresGuard) Commit(ctx context.Context) error {
	ended := g.HasEnded()
	err := g.Tx.Commit(ctx)
	if err == nil && ended { // the server only warns of a COMMIT outside a transaction
		return CommitUnknown(errEnded)
	}
	if err == nil {
		return nil
	}
	return postgresCommitError(err)
}

func postgresCommitError(err error) error {
	// The server responds to the COMMIT of a failed transaction with no error, so pgx and lib/pq make one up, which has no code. If they
	// reword it, the outcome merely counts as unknown.
	if oneOf(err.Error(), "commit unexpectedly resulted in rollback",
		"pq: Could not complete operation in a failed transaction", "pq: could not complete operation in a failed transaction") {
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
