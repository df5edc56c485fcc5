package shardmysql

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"

	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/sqltext"
)

// transaction is an ordinary one until it gets a watch. From then on it sends a statement or its commit only if the server's transaction
// is known to be still the one that has held the fence. MySQL would otherwise begin another without a word.
type transaction struct {
	conn      *conn
	postponed *driver.TxOptions // nil once it has begun
	inner     driver.Tx         // nil if the hold has begun it
	watch     *sqlfence.Watch

	// verify is set if the latest statement may have ended the transaction. It runs before the next, when that statement's rows are closed.
	verify func(context.Context) error
	// tampered is set after a statement that may also have changed the session's settings.
	tampered bool
}

// begin sends BEGIN, if that is still due.
func (t *transaction) begin(ctx context.Context) (err error) {
	if err := t.conn.leave(ctx); err != nil || t.postponed == nil {
		return err
	}
	t.inner, err = t.conn.driverConn.BeginTx(ctx, *t.postponed)
	if err == nil {
		t.postponed = nil
	}
	return err
}

func (t *transaction) hold(ctx context.Context, watch *sqlfence.Watch) error {
	t.conn.mu.Lock()
	defer t.conn.mu.Unlock()
	t.watch = watch
	watch.Open.Store(true)
	if watch.ReadOnly {
		return t.begin(ctx)
	}
	options := t.postponed
	t.postponed = nil
	return t.conn.closeAfter(t.conn.session.Hold(ctx, watch, options))
}

// admit precedes each statement.
func (t *transaction) admit(ctx context.Context, query string) error {
	if t.watch == nil {
		return t.begin(ctx)
	}
	if err := ctx.Err(); err != nil { // the verification would fail without having asked
		return err
	}
	if err := t.check(ctx); err != nil {
		return err
	}
	syntax := sqltext.Syntax{MySQL: true, Backslashes: true}
	if syntax.CannotCommit(query) {
		return nil
	}
	if syntax.Ends(query) {
		return t.watch.Fail(sqlfence.ErrEndRefused)
	}
	if err := t.conn.session.Mark(ctx); err != nil {
		return t.note(err)
	}
	t.verify, t.tampered = t.conn.session.VerifyMark, true
	return nil
}

// note sees the error of each statement, and returns it. t is nil outside a transaction.
func (t *transaction) note(err error) error {
	if err != nil && t != nil && t.watch != nil && t.verify == nil && !errors.Is(err, driver.ErrSkip) && !errors.Is(err, io.EOF) {
		t.verify = t.conn.session.VerifyOpen
	}
	return err
}

func (t *transaction) check(ctx context.Context) error {
	if verify := t.verify; verify != nil {
		t.verify = nil
		if err := verify(ctx); err != nil {
			return t.watch.Fail(err)
		}
	}
	return t.watch.Verify(ctx)
}

func (t *transaction) Commit() error { return t.end(true) }

func (t *transaction) Rollback() error { return t.end(false) }

func (t *transaction) end(commit bool) error {
	t.conn.mu.Lock()
	defer t.conn.mu.Unlock()
	t.conn.tx = nil
	switch {
	case t.watch != nil:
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
	var refusal error
	if !t.watch.Ending() {
		refusal = t.watch.Fail(sqlfence.ErrEndRefused)
	} else if commit {
		refusal = t.check(ctx)
	}
	t.watch.Open.Store(false)
	err := t.conn.closeAfter(t.conn.session.End(ctx, commit && refusal == nil))
	if t.tampered {
		t.conn.leaveNow()
	} else {
		t.conn.leaveLater()
	}
	if refusal != nil {
		return refusal
	}
	return err
}
