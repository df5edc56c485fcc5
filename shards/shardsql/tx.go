package shardsql

import (
	"context"
	"database/sql"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
)

// ErrCommitUnknown matches the error of a transaction that may have committed, or may still do so, for example because the connection
// was lost during the commit. Return it from the handler. The shard then starts again, and its next claim settles the outcome.
var ErrCommitUnknown = sqlfence.ErrCommitUnknown

// ErrRolledBack matches the error of a transaction whose function returned nil although the database had rolled it back.
var ErrRolledBack = sqlfence.ErrRolledBack

// Do calls fn in a transaction. It commits if fn returns nil and the worker still owns the shard, and otherwise rolls back. fn must
// close its rows, and must not call this package. A statement that could end the transaction is refused; on MySQL, see [XA].
//
// After a serialization failure, a deadlock, a lock timeout or a connection that was lost before the commit, Do calls fn again in a
// new transaction; see [RetryFor]. Any error but [ErrCommitUnknown] means that nothing was committed. If the ownership has ended, the
// error matches [shards.ErrNotOwner], and the handler's context is canceled.
//
// fn must use the context that it is given. If ctx is canceled, as by a planned stop, that context lasts for half of the stop grace,
// so that the transaction can commit and the successor need not repeat its work. It ends at once at ctx's deadline, and when the
// ownership is lost. Do returns within the stop grace even if the database does not respond, and may call fn on another goroutine.
//
// On PostgreSQL, the database checks the token only with fn's first statement, or else after fn has returned.
//
// Do is safe for concurrent use. On a SQLite connection, it sets a busy timeout if there is none, and replaces the commit hook.
func Do(ctx context.Context, db *sql.DB, s *shards.Shard, fn func(context.Context, *sql.Tx) error, options ...Option) error {
	return standardPool(db).Do(ctx, s, fn, options...)
}

// Poll calls fn as [Do] does, again and again. It returns nil once ctx is canceled, or else the first error that Do does not retry.
//
// fn returns how many items it has processed, which Poll adds to the shard's load after the commit. While there are none, Poll waits
// between transactions, for up to [PollInterval] or until it is woken; see [WakeOn].
//
// If a client requests a barrier, Poll arrives between two transactions, and continues when the barrier has ended.
func Poll(ctx context.Context, db *sql.DB, s *shards.Shard, fn func(context.Context, *sql.Tx) (int, error), options ...Option) error {
	return standardPool(db).Poll(ctx, s, fn, options...)
}

// Tx is like [Do], but calls fn at most once, sets no [IdleTimeout], and gives fn no context. A statement that uses the handler's
// context fails as soon as a planned stop begins, which rolls the transaction back, so prefer Do.
func Tx(ctx context.Context, db *sql.DB, s *shards.Shard, fn func(*sql.Tx) error) error {
	return Do(ctx, db, s, func(_ context.Context, tx *sql.Tx) error { return fn(tx) }, RetryFor(0), IdleTimeout(0))
}
