package shardsql

import (
	"context"
	"database/sql"
	"errors"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A cursor's position is in the database, where each transaction advances it. Reading it first would cost every transaction a query, so
// its rows are cached. The invariant is that a transaction commits only if the database still has the cached rows.
//
// The cluster also records which cursors a shard has used, so that a successor can tell a new cursor from one whose rows were lost.

// storedCursor caches the rows of a cursor for one call of Consume or Every.
type storedCursor[T any] struct {
	pool    *Pool[T]
	shard   *shards.Shard
	options []Option
	// name identifies the cursor in the database, and dialect+suffix in the cluster. A group may start afresh at another kind of database,
	// so the cluster compares only the cursors of one dialect.
	name, suffix string

	rows       *sqlfence.Cursor // nil before the first step
	isOutdated bool             // the rows must be read again
	dialect    string
	isRecorded bool // the cluster knows that the shard uses the cursor
}

// open reads the rows, unless the cached ones are current.
func (c *storedCursor[T]) open(ctx context.Context) error {
	if c.rows != nil && !c.isOutdated {
		return nil
	}
	shard := (*worker.Shard)(c.shard)
	return c.onConnection(ctx, func(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn) error {
		c.dialect = owner.Dialect.String()
		origin := shard.CursorOrigin(c.dialect + c.suffix)
		rows, err := owner.OpenCursor(ctx, conn, c.name, origin)
		if err != nil {
			return loseIfRejected(shard, err)
		}
		c.rows, c.isOutdated, c.isRecorded = rows, false, origin != ""
		return nil
	})
}

// noteUse tells the cluster that the shard uses the open cursor.
func (c *storedCursor[T]) noteUse() {
	if !c.isRecorded {
		c.isRecorded = true
		(*worker.Shard)(c.shard).NoteCursor(c.dialect+c.suffix, c.rows.Origin)
	}
}

// transact calls fn in a transaction that has verified the cached rows. If they were outdated, nothing is committed, and there is no error. The
// caller must then pause, because row-level security can make every update miss the row.
func (c *storedCursor[T]) transact(ctx context.Context, l label, fn func(context.Context, T, sqlfence.Tx) error) (committed bool, err error) {
	err = c.pool.do(ctx, c.shard, l, c.options, func(ctx context.Context, tx T) error {
		adapted := c.pool.adapt(tx, nil)
		if err := c.rows.Verify(ctx, adapted); err != nil {
			return err
		}
		return fn(ctx, tx, adapted)
	})
	switch {
	case errors.Is(err, sqlfence.ErrCursorMoved):
		c.isOutdated = true
		return false, nil
	case errors.Is(err, sqlfence.ErrCursorLost):
		return false, loseIfRejected((*worker.Shard)(c.shard), err)
	default:
		return err == nil, err
	}
}

func (c *storedCursor[T]) onConnection(ctx context.Context, fn func(context.Context, *sqlfence.Owner, *sql.Conn) error) error {
	return newCall(c.pool.db, c.shard, c.options).onConnection(ctx, fn)
}
