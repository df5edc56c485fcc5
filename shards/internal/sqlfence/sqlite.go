package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"time"
)

// sqliteGuard holds the database's write lock. SQLite releases that when it rolls back by itself, as after a full disk, an interrupt or
// ON CONFLICT ROLLBACK, and each further statement would then commit alone. No setting turns that off, so the guard has two defenses:
//
//   - If it can reach the driver's commit hook, it refuses all commits until its own.
//   - Otherwise it keeps a query open, whose read transaction survives the rollback. With a rollback journal, that blocks every claim.
//     In WAL mode, it makes the connection's writes fail once another connection has written, as a claim does. This is the second
//     choice because it does not keep the transaction atomic, and because SQLite cannot drop a table while a query is open.
type sqliteGuard struct {
	owner  *Owner
	tx     StdTx
	hooked bool
	open   *sql.Rows
}

func (g *sqliteGuard) Hold(ctx context.Context, _ time.Duration) error {
	if g.tx.Conn == nil {
		if err := ensureBusyTimeout(ctx, g.tx.Tx); err != nil {
			return err
		}
	}
	if err := held(g.tx.Exec(ctx, g.owner.expand(sqliteHold, nil))); err != nil {
		return err
	}
	if _, err := g.tx.Exec(ctx, "SAVEPOINT weir_shard_fence"); err != nil {
		return err
	}
	g.hooked = g.tx.Conn != nil && refuseCommits(g.tx.Conn, true)
	if g.hooked {
		return nil
	}
	var err error
	g.open, err = g.tx.Tx.QueryContext(context.WithoutCancel(ctx), "SELECT 1 FROM weir_shard_fence") // it must last until the transaction ends
	if err != nil {
		return err
	}
	g.open.Next() // some drivers start a query only now
	return g.open.Err()
}

func (g *sqliteGuard) Verify(ctx context.Context) error {
	_, err := g.tx.Exec(ctx, "RELEASE weir_shard_fence")
	switch {
	case err == nil || errors.Is(err, sql.ErrTxDone) || ctx.Err() != nil:
		return err
	case g.hooked:
		return fmt.Errorf("%w: %w", ErrRolledBack, err)
	default:
		return CommitUnknown(fmt.Errorf("SQLite rolled back after an error that the function ignored, and ran the later statements alone: %w", err))
	}
}

func (g *sqliteGuard) Commit(ctx context.Context) error {
	g.release()
	err := g.tx.Commit(ctx)
	if err == nil {
		return nil
	}
	if g.tx.Conn != nil {
		_, _ = g.tx.Conn.ExecContext(ctx, "ROLLBACK TRANSACTION") // SQLite keeps the transaction open, and not every driver ends it
	}
	if code, _ := sqliteCode(err); oneOf(code, sqliteBusy, sqliteConstraint) {
		return fmt.Errorf("commit: %w", err)
	}
	return CommitUnknown(err)
}

// Rollback has no connection to lose. SQLite's error means that it has rolled back already.
func (g *sqliteGuard) Rollback(ctx context.Context) error {
	_ = g.tx.Rollback(ctx)
	g.release()
	return nil
}

func (g *sqliteGuard) release() {
	if g.hooked {
		refuseCommits(g.tx.Conn, false)
	}
	if g.open != nil {
		_ = g.open.Close()
	}
}

// refuseCommits sets or removes the commit hook of a connection of modernc.org/sqlite, and returns false for any other. The method's
// parameter has a type of that driver, so no interface here could name it. mattn/go-sqlite3 has a similar method, but keeps every hook in
// memory until the connection is closed.
func refuseCommits(conn *sql.Conn, refuse bool) (done bool) {
	var hook func() int32
	if refuse {
		hook = func() int32 { return 1 }
	}
	argument := reflect.ValueOf(hook)
	_ = conn.Raw(func(driverConn any) error {
		register := reflect.ValueOf(driverConn).MethodByName("RegisterCommitHook")
		done = register.IsValid() && register.Type().NumIn() == 1 && argument.Type().AssignableTo(register.Type().In(0))
		if done {
			register.Call([]reflect.Value{argument})
		}
		return nil
	})
	return done
}

// Prepare readies a connection from the application's pool for a claim or a transaction.
func (d Dialect) Prepare(ctx context.Context, conn *sql.Conn) error {
	if d != SQLite {
		return nil
	}
	return ensureBusyTimeout(ctx, conn)
}

// ensureBusyTimeout makes a SQLite connection wait for the writers of other processes. By default it would fail at once.
func ensureBusyTimeout(ctx context.Context, conn querier) error {
	var ms int
	err := conn.QueryRowContext(ctx, "PRAGMA busy_timeout").Scan(&ms)
	if err == nil && ms == 0 {
		_, err = conn.ExecContext(ctx, "PRAGMA busy_timeout = 5000")
	}
	if err != nil {
		return fmt.Errorf("set the busy timeout: %w", err)
	}
	return nil
}
