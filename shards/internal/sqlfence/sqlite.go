package sqlfence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"weak"
)

// sqliteGuard holds the database's write lock. SQLite releases that when the function ends the transaction, and when it rolls back by
// itself, as after a full disk, an interrupt or ON CONFLICT ROLLBACK. Each further statement would then commit alone. Only the connection's
// commit hook can prevent that, so the guard refuses all commits until its own, and refuses a connection whose hook it cannot reach.
type sqliteGuard struct {
	Tx

	owner *Owner
	conn  *sql.Conn // nil if the application has begun the transaction
}

func (g *sqliteGuard) Hold(ctx context.Context, _ time.Duration) error {
	if g.conn == nil {
		return unsupportedError{"on SQLite, the transactions of a Pool could commit outside the fence; call shardsql.Do, Poll or Consume " +
			"with the *sql.DB, and give the function's *sql.Tx to your library"}
	}
	if !g.refuseCommits(true) {
		return unsupportedError{"this SQLite connection has no commit hook, so a statement could commit outside the fence; " +
			`import modernc.org/sqlite, and write sql.Open("sqlite", file)`}
	}
	if err := held(g.Exec(ctx, g.owner.expandOnce(sqliteHold, ""))); err != nil {
		return err
	}
	_, err := g.Exec(ctx, "SAVEPOINT weir_shard_fence")
	return err
}

func (g *sqliteGuard) Verify(ctx context.Context) error {
	_, err := g.Exec(ctx, "RELEASE weir_shard_fence")
	if err == nil || errors.Is(err, sql.ErrTxDone) || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("%w: %w", ErrRolledBack, err)
}

func (g *sqliteGuard) Commit(ctx context.Context) error {
	g.refuseCommits(false)
	err := g.Tx.Commit(ctx)
	if err == nil {
		return nil
	}
	_, _ = g.conn.ExecContext(ctx, "ROLLBACK TRANSACTION") // SQLite keeps the transaction open, and not every driver ends it
	if code, _ := sqliteCode(err); oneOf(code, sqliteBusy, sqliteConstraint) {
		return fmt.Errorf("commit: %w", err)
	}
	return CommitUnknown(err)
}

// Rollback has no connection to lose. SQLite's error means that it has rolled back already.
func (g *sqliteGuard) Rollback(ctx context.Context) error {
	_ = g.Tx.Rollback(ctx)
	if g.conn != nil {
		g.refuseCommits(false)
	}
	return nil
}

// refuseCommits reports whether it has reached the hook.
func (g *sqliteGuard) refuseCommits(refuse bool) (done bool) {
	_ = g.conn.Raw(func(conn any) error {
		done = setCommitHook(conn, refuse)
		return nil
	})
	return done
}

// setCommitHook knows the drivers by their methods, because this package may not import them.
func setCommitHook(conn any, refuse bool) bool {
	switch conn := conn.(type) {
	case interface{ Raw() driver.Conn }: // otelsql
		return setCommitHook(conn.Raw(), refuse)
	case mattnConn:
		refusalOf(conn).Store(refuse)
		return true
	}
	var hook func() int32
	if refuse {
		hook = func() int32 { return 1 }
	}
	// In modernc.org/sqlite, the parameter has a type of the driver, so no interface here could name the method.
	register, argument := reflect.ValueOf(conn).MethodByName("RegisterCommitHook"), reflect.ValueOf(hook)
	found := register.IsValid() && register.Type().NumIn() == 1 && argument.Type().AssignableTo(register.Type().In(0))
	if found {
		register.Call([]reflect.Value{argument})
	}
	return found
}

// mattnConn is a connection of mattn/go-sqlite3. It keeps every hook in memory until it is closed, so it gets only one, with a switch.
type mattnConn interface{ RegisterCommitHook(hook func() int) }

// refusals maps a weak pointer to a mattnConn to its switch.
var refusals sync.Map //nolint:gochecknoglobals // the driver's connection has no place for it

func refusalOf(conn mattnConn) *atomic.Bool {
	address := (*byte)(reflect.ValueOf(conn).UnsafePointer())
	key := any(weak.Make(address))
	stored, known := refusals.LoadOrStore(key, new(atomic.Bool))
	refuse, _ := stored.(*atomic.Bool)
	if !known {
		runtime.AddCleanup(address, refusals.Delete, key)
		conn.RegisterCommitHook(func() int {
			if refuse.Load() {
				return 1
			}
			return 0
		})
	}
	return refuse
}

// Prepare makes a SQLite connection from the application's pool wait for the writers of other processes. By default it would fail at once.
func (d Dialect) Prepare(ctx context.Context, conn *sql.Conn) error {
	if d != SQLite {
		return nil
	}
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
