package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/fence/clock"
)

// Callers borrow a connection of the pool through one of these methods, all of which translate the error that they return:
//
//	withConn       short work that may change the session's state
//	withSlowConn   work that may wait for locks or transactions, or that grows with the database
//	withLockRetry  slow work that is repeated after a lock conflict
//	query          repeatable work that leaves the session unchanged, which saves the round trips that reset it
//	await          a wait that holds no connection between its polls

// withConn runs fn on a session in its initial state, and resets the session afterwards, which releases advisory locks. fn
// must not wait for other sessions or read much data; use withSlowConn for that.
func (l *location) withConn(ctx context.Context, action string, fn func(*pgconn.PgConn) error) error {
	c, err := l.borrowLive(ctx)
	if err != nil {
		return err
	}
	defer c.release()
	defer c.reset(ctx)
	return l.explain(action, fn(c.conn))
}

// withSlowConn is withConn for work that may wait for locks or transactions, or that grows with the database.
func (l *location) withSlowConn(ctx context.Context, action string, fn func(*pgconn.PgConn) error) error {
	return l.asSlowWork(ctx, func() error { return l.withConn(ctx, action, fn) })
}

// asSlowWork runs fn, which borrows one connection, within the limit of maxSlow.
func (l *location) asSlowWork(ctx context.Context, fn func() error) error {
	p := l.openPool()
	defer p.close()
	if err := p.slow.acquire(ctx); err != nil {
		return err
	}
	defer p.slow.release()
	return fn()
}

// borrowLive returns a connection that is new or has just responded to a query. The server may have ended an idle session,
// and the caller's work may not be safe to repeat on another connection.
func (l *location) borrowLive(ctx context.Context) (*pooledConn, error) {
	for {
		c, err := l.borrow(ctx)
		if err != nil || !c.reused {
			return c, err
		}
		_, err = querySimple(ctx, c.conn, "RESET client_encoding")
		if err == nil { // undoes allowRawText
			return c, nil
		}
		closeConn(c.conn)
		c.release()
		if ctx.Err() != nil {
			return nil, l.translateError("connect", err)
		}
	}
}

// reset restores the state of a new session, or closes the connection. Callers change only settings and advisory locks. DISCARD ALL
// would also drop the statements of queryPrepared.
func (c *pooledConn) reset(ctx context.Context) {
	c.rollBack(ctx)
	if _, err := querySimple(ctx, c.conn, "RESET ALL; SELECT pg_catalog.pg_advisory_unlock_all(); "+prepareSession); err != nil {
		closeConn(c.conn)
	}
}

func (c *pooledConn) rollBack(ctx context.Context) {
	if c.conn.TxStatus() != 'I' {
		_, _ = querySimple(ctx, c.conn, "ROLLBACK") // release closes a connection that is still in a transaction
	}
}

// query runs fn like withConn, but neither tests the connection first nor resets it afterwards. In return, fn must be safe
// to repeat, must not change the session beyond its transaction, which is rolled back, and must itself check that text is
// valid UTF-8 (see allowRawText).
//
// After a lock timeout, fn is repeated as slow work, so that readers of locked tables cannot occupy all connections.
func (l *location) query(ctx context.Context, action string, fn func(*pgconn.PgConn) error) error {
	attempt := func() error { return l.queryOnce(ctx, fn) }
	err := attempt()
	for hasCode(err, codeLockTimeout) && ctx.Err() == nil {
		err = l.asSlowWork(ctx, attempt)
	}
	return l.explain(action, err)
}

func (l *location) queryOnce(ctx context.Context, fn func(*pgconn.PgConn) error) error {
	for {
		c, err := l.borrow(ctx)
		if err != nil {
			return err
		}
		err = allowRawText(ctx, c.conn)
		if err == nil {
			err = fn(c.conn)
		}
		ended := err != nil && c.reused && c.conn.IsClosed() // the server may have ended the session while it was idle
		c.rollBack(ctx)
		c.release()
		if !ended || ctx.Err() != nil {
			return err
		}
	}
}

// The pause between the polls of await doubles from minPoll to maxPoll.
const minPoll, maxPoll = 5 * time.Millisecond, 500 * time.Millisecond

// await repeats a boolean query until it is false. It holds no connection in between, so any number of readers can wait.
func (l *location) await(ctx context.Context, action, condition string, params ...string) error {
	for pause := minPoll; ; pause = min(2*pause, maxPoll) {
		var row textRow
		err := l.query(ctx, action, func(conn *pgconn.PgConn) (err error) {
			row, err = singleRow(queryParams(ctx, conn, "SELECT "+condition, params...))
			return err
		})
		if err != nil || row.at(0) != "t" {
			return err
		}
		if err := clock.Sleep(ctx, clock.SystemTimers{}, pause); err != nil {
			return err
		}
	}
}

// withLockRetry runs fn as slow work, and repeats it after a lock conflict or a timeout. Any number of readers may call it
// at once, so it returns the connection between attempts, and each attempt queues behind the other slow work.
func (l *location) withLockRetry(ctx context.Context, action string, fn func(*pgconn.PgConn) error) error {
	for {
		err := l.withSlowConn(ctx, action, func(conn *pgconn.PgConn) error {
			// The function weir_source.publish that release 0.2.0 installs waits for its lock without a limit, so set one
			// here. It exceeds the default deadlock_timeout, after which PostgreSQL cancels an autovacuum that holds the
			// lock.
			if _, err := querySimple(ctx, conn, "SET statement_timeout = '2s'"); err != nil {
				return err
			}
			return fn(conn)
		})
		if !hasCode(err, codeCanceled) && !isLockConflict(err) {
			return err
		}
		if err := clock.Sleep(ctx, clock.SystemTimers{}, lockPause); err != nil {
			return err
		}
	}
}
