package sqlfence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"
)

var errSlotTaken = fmt.Errorf("%w: another session has the named lock", ErrNotHeld)

// DriverConn is the part of a driver's connection that the fence uses.
type DriverConn interface {
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
}

// MySQLSession is what the fence has changed in the session of a wrapped connection: autocommit is off, the idle timeout is set, and the
// session has the named lock of one slot. All of that outlasts a commit, so that the next transaction needs only its hold. The connection
// must call Leave before it serves any other purpose, and close itself after any error.
type MySQLSession struct {
	Conn DriverConn

	slot heldSlot
	idle time.Duration
	// again is prepared, because parsing would take a quarter of its time.
	again driver.StmtQueryContext
}

// heldSlot is a slot that a session uses, or none if its owner is nil.
type heldSlot struct {
	owner  *Owner
	number int
}

func (s heldSlot) put() {
	if s.owner != nil {
		s.owner.Slots.put(s.number)
	}
}

func (s heldSlot) lock() string { return s.owner.lockNames[s.number] }

// readLockNames saves each transaction the server's hashing. It also lets a session release its lock after it has changed its database.
func (s store) readLockNames(ctx context.Context) error {
	var name string
	lock := s.mysqlLock(MySQL.literal(s.ownerRow(s.Shard)), decimal(s.Token), 0)
	err := s.conn.QueryRowContext(ctx, "SELECT "+lock).Scan(&name)
	s.lockNames = []string{name}
	for slot := 1; slot < slotCount; slot++ {
		s.lockNames = append(s.lockNames, fmt.Sprintf("%.60s/%d", name, slot))
	}
	return err
}

// Entered reports whether the session still has the fence's settings.
func (s *MySQLSession) Entered() bool { return s.slot.owner != nil }

// Hold fences a transaction. It also begins that with the options, unless they are nil.
func (s *MySQLSession) Hold(ctx context.Context, w *Watch, begin *driver.TxOptions) error {
	if s.Entered() && s.idle == w.idle {
		if err := s.holdAgain(ctx, w.owner, begin); !errors.Is(err, errSlotTaken) {
			return err
		}
	}
	if err := s.Leave(ctx); err != nil {
		return err
	}
	s.slot, s.idle = heldSlot{w.owner, w.owner.Slots.take()}, w.idle
	enter := w.owner.expand(mysqlEnterSession, values{"lock": MySQL.literal(s.slot.lock()), "idle": mysqlTimeout(w.idle)})
	if begin != nil {
		enter += mysqlEndOpenTransaction
	}
	if err := s.exec(ctx, enter); err != nil {
		return err
	}
	return s.lockRow(ctx, begin, func() (driver.Rows, error) {
		return s.Conn.QueryContext(ctx, w.owner.expandOnce(mysqlHoldInSession, ""), nil)
	})
}

// holdAgain does not wait for the named lock. It already has the row by then, for which the lock's holder may be waiting, and the server
// detects no deadlock between those kinds of lock. It releases even the same lock, so that a waiting session gets its turn.
func (s *MySQLSession) holdAgain(ctx context.Context, owner *Owner, begin *driver.TxOptions) error {
	if s.again == nil {
		prepared, err := s.Conn.PrepareContext(ctx, owner.expand(mysqlHoldAgain, nil))
		if err != nil {
			return err
		}
		s.again, _ = prepared.(driver.StmtQueryContext)
	}
	previous := s.slot
	if previous.owner != owner {
		s.slot = heldSlot{owner, owner.Slots.take()}
		defer previous.put()
	}
	arguments := []driver.NamedValue{
		{Value: previous.lock()},
		{Value: s.slot.lock()},
		{Value: hex.EncodeToString([]byte(owner.ownerRow(owner.Shard)))}, // text would depend on the session's encoding
		{Value: hex.EncodeToString([]byte(owner.Cluster))},
		{Value: int64(owner.Token)},
	}
	return s.lockRow(ctx, begin, func() (driver.Rows, error) { return s.again.QueryContext(ctx, arguments) })
}

func (s *MySQLSession) lockRow(ctx context.Context, begin *driver.TxOptions, hold func() (driver.Rows, error)) error {
	if begin != nil && sql.IsolationLevel(begin.Isolation) != sql.LevelDefault {
		if err := s.exec(ctx, "SET TRANSACTION ISOLATION LEVEL "+sql.IsolationLevel(begin.Isolation).String()); err != nil {
			return err
		}
	}
	rows, err := hold()
	if err != nil {
		return err
	}
	result := make([]driver.Value, 1)
	err = errors.Join(rows.Next(result), rows.Close())
	switch {
	case errors.Is(err, io.EOF):
		return ErrNotHeld
	case err != nil:
		return err
	case result[0] == int64(1):
		return nil
	case result[0] == int64(2):
		return errReadOnly
	default:
		return errSlotTaken
	}
}

// Leave restores the application's settings, and releases the named lock. It would commit an open transaction.
func (s *MySQLSession) Leave(ctx context.Context) error {
	if !s.Entered() {
		return nil
	}
	defer s.Forget()
	return s.exec(ctx, s.slot.owner.expand(mysqlLeaveSession, values{"lock": MySQL.literal(s.slot.lock())}))
}

// Forget frees the slot of a session that has ended.
func (s *MySQLSession) Forget() {
	s.slot.put()
	s.slot = heldSlot{}
}

// End commits or rolls back, whatever the session's completion_type.
func (s *MySQLSession) End(ctx context.Context, commit bool) error {
	if commit {
		return s.exec(ctx, mysqlCommit)
	}
	return s.exec(ctx, mysqlRollback)
}

// VerifyOpen follows a failed statement. It asks the server, because the errors that roll back a whole transaction depend on its version
// and its settings.
func (s *MySQLSession) VerifyOpen(ctx context.Context) error {
	const transactionInProgress = 1568
	if number, _ := numberField(s.exec(ctx, mysqlProbeTransaction), "Number"); number != transactionInProgress {
		return ErrRolledBack
	}
	return nil
}

// Mark precedes a statement that may commit, and may then even begin another transaction.
func (s *MySQLSession) Mark(ctx context.Context) error { return s.exec(ctx, mysqlSavepoint) }

// VerifyMark follows that statement.
func (s *MySQLSession) VerifyMark(ctx context.Context) error {
	if err := s.exec(ctx, mysqlReleaseSavepoint); err != nil {
		return CommitUnknown(fmt.Errorf("a statement of the function, such as DDL or a procedure, may have ended the transaction: %w", err))
	}
	return nil
}

func (s *MySQLSession) exec(ctx context.Context, statement string) error {
	_, err := s.Conn.ExecContext(ctx, statement, nil)
	return err
}
