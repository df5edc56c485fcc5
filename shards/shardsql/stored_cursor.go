package shardsql

import (
	"context"
	"database/sql"
	"errors"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// storedCursor keeps the rows of a cursor for one call of Consume or Every.
type storedCursor[T any] struct {
	pool    *Pool[T]
	shard   *shards.Shard
	options []Option
	// name is the cursor's name in the database. The cluster lists it as the kind of database, followed by listed: a group may start afresh
	// at another kind, so the cluster compares only cursors of one kind.
	name, listed string

	rows  *sqlfence.Cursor // nil before the first step
	moved bool             // the rows must be read again
	kind  string           // of the database
	used  bool             // the shard had used the cursor before the rows were read
}

// open reads the rows, unless the copy is up to date.
func (c *storedCursor[T]) open(ctx context.Context) error {
	if c.rows != nil && !c.moved {
		return nil
	}
	shard := (*worker.Shard)(c.shard)
	return c.onConnection(ctx, func(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn) error {
		c.kind = owner.Dialect.String()
		origin := shard.CursorOrigin(c.kind + c.listed)
		rows, err := owner.OpenCursor(ctx, conn, c.name, origin)
		if err != nil {
			return loseIfRejected(shard, err)
		}
		c.rows, c.moved, c.used = rows, false, origin != ""
		return nil
	})
}

// noteUse tells the cluster that the shard uses the open cursor.
func (c *storedCursor[T]) noteUse() {
	if !c.used {
		c.used = true
		(*worker.Shard)(c.shard).NoteCursor(c.kind+c.listed, c.rows.Origin)
	}
}

// transact calls fn in a transaction that has verified the copy. If it was outdated, nothing is committed, and there is no error. The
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
		c.moved = true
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
