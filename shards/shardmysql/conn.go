package shardmysql

import (
	"context"
	"database/sql/driver"
	"sync"
	"time"

	"github.com/weir-project/weir/shards/internal/sqlfence"
)

const (
	// linger is how long an unused session keeps the fence's settings and its named lock. A successor's claim waits for that lock, and
	// would terminate the session after 100 ms.
	linger = 10 * time.Millisecond
	// leaveTimeout bounds the wait of the connection's next user, if the server does not respond to the leave.
	leaveTimeout = time.Second
)

type driverConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.NamedValueChecker
	driver.Pinger
	driver.SessionResetter
	driver.Validator
}

// conn passes every statement through run. Its invariant is that only those of a fenced transaction meet the fence's settings.
type conn struct {
	driverConn

	multiStatements bool

	// mu excludes the timer, since database/sql makes one call at a time. Rows need no lock: while any are open, the session is either in
	// a fenced transaction or has nothing to leave.
	mu      sync.Mutex
	timer   *time.Timer
	session sqlfence.MySQLSession
	tx      *transaction
}

// run makes a call of the driver that sends a statement.
func run[T any](ctx context.Context, c *conn, query string, call func() (T, error)) (result T, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tx != nil {
		err = c.tx.admit(ctx, query)
	} else {
		err = c.leave(ctx)
	}
	if err != nil {
		return result, err
	}
	result, err = call()
	return result, c.tx.note(err)
}

// leave returns the error with which database/sql tries another connection, because nothing of the application has been sent.
func (c *conn) leave(ctx context.Context) error {
	if c.closeAfter(c.session.Leave(ctx)) != nil {
		return driver.ErrBadConn
	}
	return nil
}

func (c *conn) leaveLater() {
	if c.timer != nil {
		c.timer.Reset(linger)
		return
	}
	c.timer = time.AfterFunc(linger, func() { //nolint:forbidigo // a connection belongs to no worker, and always runs in real time
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.tx == nil || c.tx.connGuard == nil {
			ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
			defer cancel()
			_ = c.leave(ctx) // the pool discards a closed connection
		}
	})
}

// closeAfter ends the session if one of the fence's statements has failed, because its state is then unknown.
func (c *conn) closeAfter(err error) error {
	if err != nil {
		_ = c.driverConn.Close()
		c.session.Forget()
	}
	return err
}

func (c *conn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := &transaction{conn: c, options: options}
	if _, fenced := sqlfence.RoleOf(ctx).(sqlfence.Begin); !fenced {
		if err := t.begin(ctx); err != nil {
			return nil, err
		}
	}
	c.tx = t
	return t, nil
}

func (c *conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if connGuard, ok := sqlfence.RoleOf(ctx).(*sqlfence.ConnGuard); ok && c.tx != nil {
		return driver.RowsAffected(0), c.tx.hold(ctx, connGuard)
	}
	return run(ctx, c, query, func() (driver.Result, error) { return c.driverConn.ExecContext(ctx, query, args) })
}

func (c *conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if probe, ok := sqlfence.RoleOf(ctx).(*sqlfence.Probe); ok {
		probe.Wrapped.Store(true)
	}
	return run(ctx, c, query, func() (driver.Rows, error) { return c.watchRows(c.driverConn.QueryContext(ctx, query, args)) })
}

func (c *conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	inner, err := run(ctx, c, query, func() (driverStmt, error) { return as[driverStmt](c.driverConn.PrepareContext(ctx, query)) })
	if err != nil {
		return nil, err
	}
	return &stmt{driverStmt: inner, conn: c, query: query}, nil
}

// Exec and Query are for callers of Conn.Raw, to whom the driver's manual shows them.
func (c *conn) Exec(query string, args []driver.Value) (driver.Result, error) {
	return c.ExecContext(context.Background(), query, named(args))
}

func (c *conn) Query(query string, args []driver.Value) (driver.Rows, error) {
	return c.QueryContext(context.Background(), query, named(args))
}

func named(args []driver.Value) []driver.NamedValue {
	all := make([]driver.NamedValue, len(args))
	for i, value := range args {
		all[i] = driver.NamedValue{Ordinal: i + 1, Value: value}
	}
	return all
}

func (c *conn) Prepare(query string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), query)
}

func (c *conn) Begin() (driver.Tx, error) { return c.BeginTx(context.Background(), driver.TxOptions{}) }

func (c *conn) Ping(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.driverConn.Ping(ctx)
}

func (c *conn) ResetSession(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.driverConn.ResetSession(ctx)
}

func (c *conn) IsValid() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.driverConn.IsValid()
}

func (c *conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.session.Forget()
	return c.driverConn.Close()
}
