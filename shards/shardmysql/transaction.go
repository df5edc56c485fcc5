package shardmysql

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"

	"github.com/go-sql-driver/mysql"

	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/sqltext"
)

var errUsedBeforeXA = fmt.Errorf("%w: an XA transaction cannot include statements that were sent before it; "+
	"with the option XA, send them from the function", sqlfence.ErrUnavailable)

// transaction is an ordinary one until it gets a guard. From then on it sends a statement or its commit only if the server's transaction
// is known to be still the one that has held the fence. MySQL would otherwise begin another without a word. So it sends no statement
// that could end the transaction without an error, unless the server rejects those under XA, and nothing after an error that could have.
type transaction struct {
	conn      *conn
	options   driver.TxOptions
	inner     driver.Tx // nil if BEGIN is postponed, or the hold has taken its place
	used      bool      // a statement has preceded the hold
	connGuard *sqlfence.ConnGuard
}

// begin sends BEGIN, if that is still due.
func (t *transaction) begin(ctx context.Context) (err error) {
	if err := t.conn.leave(ctx); err != nil || t.inner != nil {
		return err
	}
	t.inner, err = t.conn.driverConn.BeginTx(ctx, t.options)
	return err
}

func (t *transaction) hold(ctx context.Context, connGuard *sqlfence.ConnGuard) error {
	t.conn.mu.Lock()
	defer t.conn.mu.Unlock()
	t.connGuard = connGuard
	connGuard.Open.Store(true)
	if connGuard.ReadOnly && !connGuard.XA {
		return t.begin(ctx)
	}
	return t.conn.closeAfter(t.enter(ctx))
}

func (t *transaction) enter(ctx context.Context) error {
	session := &t.conn.session
	if t.connGuard.XA {
		if err := session.CheckXA(ctx); err != nil {
			return err
		}
	}
	switch {
	case t.inner == nil:
	case !t.connGuard.XA:
		return session.Hold(ctx, t.connGuard, nil)
	case t.used:
		return errUsedBeforeXA
	default: // the XA transaction replaces the empty one that the application has begun
		if err := session.End(ctx, t.connGuard, false); err != nil {
			return err
		}
	}
	if !t.connGuard.ReadOnly {
		return session.Hold(ctx, t.connGuard, &t.options)
	}
	if err := session.Leave(ctx); err != nil {
		return err
	}
	return session.Begin(ctx, t.connGuard, t.options)
}

// admit precedes each statement.
func (t *transaction) admit(ctx context.Context, query string) error {
	if t.connGuard == nil {
		t.used = true
		return t.begin(ctx)
	}
	if err := t.connGuard.Verify(ctx); err != nil {
		return err
	}
	switch word := sqltext.MayEndMySQL(query, t.conn.multiStatements); {
	case word == "":
		return nil
	case (sqltext.Syntax{MySQL: true, Backslashes: true}).Ends(query):
		return t.connGuard.Fail(sqlfence.ErrEndRefused)
	case t.connGuard.XA:
		return nil
	default:
		return t.connGuard.Fail(sqlfence.StatementRefused(word))
	}
}

// note sees the error of each statement, and returns it. t is nil outside a transaction. It sends no query, which would replace the
// application's warnings.
func (t *transaction) note(err error) error {
	if err == nil || t == nil || t.connGuard == nil {
		return err
	}
	if server, ok := errors.AsType[*mysql.MySQLError](err); ok && !t.conn.session.Survives(server.Number, string(server.SQLState[:])) {
		_ = t.connGuard.Fail(fmt.Errorf("%w: %w", sqlfence.ErrRolledBack, err))
	}
	return err
}

func (t *transaction) Commit() error { return t.end(true) }

func (t *transaction) Rollback() error { return t.end(false) }

func (t *transaction) end(commit bool) error {
	t.conn.mu.Lock()
	defer t.conn.mu.Unlock()
	t.conn.tx = nil
	switch {
	case t.connGuard != nil:
		return t.endFenced(context.Background(), commit) // the driver's own commit has no context either
	case t.inner == nil:
		return nil
	case commit:
		return t.inner.Commit()
	default:
		return t.inner.Rollback()
	}
}

func (t *transaction) endFenced(ctx context.Context, commit bool) error {
	defer t.conn.leaveLater()
	if !t.connGuard.Ending() {
		_ = t.connGuard.Fail(sqlfence.ErrEndRefused)
	}
	t.connGuard.Open.Store(!t.conn.driverConn.IsValid()) // a lost connection sends no commit
	err := t.conn.closeAfter(t.conn.session.End(ctx, t.connGuard, commit && t.connGuard.Verify(ctx) == nil))
	if commit || !t.connGuard.Ending() {
		return cmp.Or(t.connGuard.Verify(ctx), err)
	}
	return err
}
