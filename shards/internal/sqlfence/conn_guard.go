package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// ErrEndRefused is the error of a wrapped connection for a commit or rollback that is not the guard's.
var ErrEndRefused = errors.New("SHARD_TX_ENDED: the function has tried to end its transaction, which is therefore rolled back; " +
	"return nil to commit, or an error to roll back")

// StatementRefused is the error of a wrapped connection to MySQL for a statement that begins with the word.
func StatementRefused(word string) error {
	return fmt.Errorf("SHARD_STATEMENT_REFUSED: on MySQL, the statement that begins with %q could end the transaction unnoticed, so it was "+
		"not sent, and the transaction is rolled back; run DDL outside the function, write DELETE instead of TRUNCATE and SELECT instead "+
		"of DO, set neither autocommit nor unique_checks, or pass the option shardsql.XA() for CALL and other statements that do not commit", word)
}

// A wrapped connection is one of package shardpgx or shardmysql. It sees all statements, and learns from their contexts which are the
// fence's. A context passes through every library between the two, and so reaches exactly the connection that runs the statement.
type roleKey struct{}

// RoleOf returns a [*Probe], a [Begin] or a [*ConnGuard] for a statement of the fence, and nil for any other.
func RoleOf(ctx context.Context) any { return ctx.Value(roleKey{}) }

func withRole(ctx context.Context, role any) context.Context {
	return context.WithValue(ctx, roleKey{}, role)
}

// Probe is the role of the query that identifies a database.
type Probe struct {
	// Wrapped is set by the connection.
	Wrapped atomic.Bool
}

// Begin is the role of a BEGIN that a hold will follow. The connection may postpone it until its next request.
type Begin struct{}

// Beginning returns the context with which the owner begins a transaction.
func (o *Owner) Beginning(ctx context.Context) context.Context {
	if o.Dialect == SQLite {
		return ctx
	}
	return withRole(ctx, Begin{})
}

// ConnGuard is the guard of a transaction on a wrapped connection, and the role of its hold. From that statement until the transaction's end,
// the connection sends nothing that could run outside the transaction, and records here what has gone wrong.
type ConnGuard struct {
	// With ReadOnly, there is nothing to hold. The statement then only delivers the guard, and is not sent.
	Mode

	// Pending is set while the connection has postponed the hold, or awaits its result. It sends no commit meanwhile.
	Pending atomic.Bool
	// Open is set from when the connection gets the guard until it sends the transaction's end.
	Open atomic.Bool

	owner   *Owner
	tx      Tx
	idle    time.Duration
	ending  atomic.Bool
	failure atomic.Pointer[error]
}

// deliverWatch is not SQL, so that the transaction fails if it reaches a connection that is not wrapped.
const deliverWatch = "weir: fence this transaction"

// Raises reports whether a hold that fails keeps the statements behind it from running, so that nobody needs to wait for its result.
func (g *ConnGuard) Raises() bool { return g.owner.byFunction }

// Ending reports whether the next commit or rollback is the guard's.
func (g *ConnGuard) Ending() bool { return g.ending.Load() }

// Fail records why the transaction must not continue, and returns the first such reason.
func (g *ConnGuard) Fail(err error) error {
	g.failure.CompareAndSwap(nil, &err)
	return g.err()
}

func (g *ConnGuard) err() error {
	if failure := g.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}

// Hold implements Guard. On PostgreSQL it may return before the hold has run; see [ConnGuard.Explain].
func (g *ConnGuard) Hold(ctx context.Context, idle time.Duration) (err error) {
	g.idle = idle
	ctx = withRole(ctx, g)
	dialect := g.owner.Dialect
	if dialect == PostgreSQL && !g.ReadOnly {
		err = held(g.owner.holdPostgres(ctx, g.tx, idle))
	} else {
		_, err = g.tx.Exec(ctx, deliverWatch)
	}
	// A Pool may begin its transactions on other connections than those of the *sql.DB that Detect has seen.
	responded := err == nil || errors.Is(err, ErrNotHeld) || dialect.Classify(err) == Refused
	switch {
	case responded && !g.Open.Load():
		return dialect.notWrapped("the pool that begins the transactions")
	case err != nil:
		return postgresHoldError(err)
	default:
		return nil
	}
}

// Verify implements Guard.
func (g *ConnGuard) Verify(context.Context) error { return g.err() }

// Commit implements Guard.
func (g *ConnGuard) Commit(ctx context.Context) error {
	g.ending.Store(true)
	err := g.tx.Commit(ctx)
	switch {
	case err == nil:
		return nil
	case g.ReadOnly:
		return err
	case g.Pending.Load() || g.err() != nil: // the commit was not sent
		return g.Fail(err)
	case g.Open.Load(): // the function has ignored the loss of the connection
		return fmt.Errorf("%w: %w", ErrRolledBack, err)
	case g.owner.Dialect == PostgreSQL:
		return postgresCommitError(err)
	default:
		return mysqlCommitError(err)
	}
}

// Rollback implements Guard.
func (g *ConnGuard) Rollback(ctx context.Context) error {
	g.ending.Store(true)
	err := g.tx.Rollback(ctx)
	if errors.Is(g.err(), ErrEndRefused) { // the connection was closed on purpose, so a retry would not help
		return nil
	}
	return err
}

// Explain corrects the error of a failed transaction, because the function may have ignored or replaced what the connection returned.
// If the hold has failed, none of the function's statements has taken effect.
func (g *ConnGuard) Explain(err error) (holdFailed bool, _ error) {
	switch failure := g.err(); {
	case failure == nil, errors.Is(failure, ErrRolledBack): // the function has seen the cause, and decides
		return false, err
	case g.Pending.Load() && !errors.Is(failure, ErrEndRefused):
		return true, fmt.Errorf("begin the transaction and check its token: %w", postgresHoldError(failure))
	case errors.Is(err, failure):
		return false, err
	default:
		return false, fmt.Errorf("%w; the function then returned: %w", failure, err)
	}
}
