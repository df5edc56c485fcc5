// Package shardsql runs database/sql transactions that only the current owner of a shard can commit, on PostgreSQL, MySQL, MariaDB
// and SQLite. It links no driver, and recognizes the database by querying it.
//
// The table weir_shard_fence has one row for each shard, with the highest fencing token that the database has seen. Before its
// first transaction, an owner claims the shard by storing its token there. Each transaction locks that row and compares the token.
// Once an owner's first transaction has begun, no earlier owner can commit, whatever its clock says. Read a shard's progress inside
// [Tx] for that reason: a read before the first Tx could miss the predecessor's last commit.
//
// The package creates weir_shard_fence and weir_shard_fence_lock if they are missing. They are separate from the tables of a
// changefeed's sink, so both can use one database.
//
// # Stalled owners
//
// An owner that is paused inside a transaction keeps its row locked. On PostgreSQL and MySQL, the successor terminates that session
// after half a second. It needs a pool of at least two connections, and the same account or the privilege to terminate sessions.
// On SQLite, a paused process blocks all writers until it resumes or is killed.
package shardsql

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Tx calls fn at most once, in a transaction at the database's default isolation level. It commits if fn returns nil and the worker
// still owns the shard, and otherwise rolls back. fn must not end the transaction, which on MySQL includes running DDL, and must not
// call Tx.
//
// If the ownership has ended, the error matches [shards.ErrNotOwner], and the handler's context is canceled. If ctx is canceled by
// a planned stop while fn runs, the transaction has half of the stop grace to commit, so that the successor need not repeat its work.
//
// Tx is safe for concurrent use. It sets a busy timeout on SQLite connections that have none.
func Tx(ctx context.Context, db *sql.DB, s *shards.Shard, fn func(*sql.Tx) error) error {
	if err := s.Check(); err != nil {
		return err
	}
	shard := (*worker.Shard)(s)
	d, err := databaseOf(ctx, db)
	if err != nil {
		return err
	}
	guard, err := d.guardOf(ctx, db, shard)
	if err != nil {
		return loseIfRejected(shard, err)
	}
	if d.kind == sqlite {
		// SQLite has one writer, and its busy handler polls, so shards that competed for the lock could starve each other.
		if err := d.slots.acquire(ctx); err != nil {
			return err
		}
		defer d.slots.release()
	}
	conn, err := db.Conn(ctx)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { _ = conn.Close() }() // an error here must not make a commit look failed
	if d.kind == sqlite {
		if err := ensureBusyTimeout(ctx, conn); err != nil {
			return err
		}
	}
	return transact(ctx, conn, guard, shard, fn)
}

func transact(ctx context.Context, conn *sql.Conn, guard *sqltoken.Guard, shard *worker.Shard, fn func(*sql.Tx) error) error {
	// database/sql rolls a transaction back as soon as its context ends. This one ends later than ctx, but early enough that an
	// unreachable database does not make the handler exceed its stop grace.
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		_ = clock.Sleep(lasting, shard.Worker().Timers, shard.Worker().StopGrace/2)
		cancel()
	})
	defer stop()

	tx, err := conn.BeginTx(lasting, nil)
	if err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // also if fn panics
	if err := guard.Hold(ctx, tx); err != nil {
		return loseIfRejected(shard, err)
	}
	if err := shard.Check(); err != nil { // the waits for a connection and for the row may have been long
		return err
	}
	err = fn(tx)
	if lost := shard.Check(); lost != nil {
		return lost
	}
	if err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}
