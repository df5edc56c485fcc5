package sqlfence

import (
	"context"
	"crypto/rand"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

var errSlotTaken = fmt.Errorf("%w: another session has the named lock", ErrNotHeld)

var errLosesXA = unsupportedError{"MariaDB with a binary log can take back a committed XA transaction when it crashes; remove the option " +
	"shardsql.XA(), and replace each CALL with the procedure's statements or with a stored function"}

// DriverConn is the part of a driver's connection that the fence uses.
type DriverConn interface {
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
}

// MySQLSession is what the fence has changed in the session of a wrapped connection: autocommit is off, unique checks are on, the idle
// timeout is set, and the session has the named lock of one slot. All of that outlasts a commit, so that the next transaction needs only its
// hold. The connection must call Leave before it serves any other purpose, and close itself after any error.
type MySQLSession struct {
	Conn DriverConn

	slot heldSlot
	idle time.Duration
	// xid is the quoted id of the open XA transaction, if there is one.
	xid string
	// survivesTimeouts is set if the server rolls back only the statement that has waited too long for a lock.
	survivesTimeouts bool
	// allowsXA is set once the server has been checked. The binary log cannot be turned on while it runs.
	allowsXA bool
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

// entered reports whether the session still has the fence's settings.
func (s *MySQLSession) entered() bool { return s.slot.owner != nil }

// Hold fences a transaction. It also begins that with the options, unless they are nil.
func (s *MySQLSession) Hold(ctx context.Context, g *ConnGuard, begin *driver.TxOptions) error {
	if s.entered() && s.idle == g.idle {
		if err := s.holdAgain(ctx, g, begin); !errors.Is(err, errSlotTaken) {
			return err
		}
	}
	if s.xid != "" { // that hold has begun it, and the leave cannot end it
		if err := s.End(ctx, g, false); err != nil {
			return err
		}
	}
	if err := s.Leave(ctx); err != nil {
		return err
	}
	s.slot, s.idle = heldSlot{g.owner, g.owner.Slots.take()}, g.idle
	enter := g.owner.expand(mysqlEnterSession, values{"lock": MySQL.literal(s.slot.lock()), "idle": mysqlTimeout(g.idle)})
	if begin != nil {
		enter += mysqlEndOpenTransaction
	}
	if err := s.exec(ctx, enter); err != nil {
		return err
	}
	return s.lockRow(ctx, g, begin, func() (driver.Rows, error) {
		return s.Conn.QueryContext(ctx, g.owner.expandOnce(mysqlHoldInSession, ""), nil)
	})
}

// holdAgain does not wait for the named lock. It already has the row by then, for which the lock's holder may be waiting, and the server
// detects no deadlock between those kinds of lock. It releases even the same lock, so that a waiting session gets its turn.
func (s *MySQLSession) holdAgain(ctx context.Context, g *ConnGuard, begin *driver.TxOptions) error {
	owner := g.owner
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
	return s.lockRow(ctx, g, begin, func() (driver.Rows, error) { return s.again.QueryContext(ctx, arguments) })
}

// CheckXA refuses MariaDB with a binary log. That prepares even a one-phase commit in InnoDB, under another id than it writes to the
// binary log. Recovery cannot match the two, and leaves an acknowledged transaction prepared.
func (s *MySQLSession) CheckXA(ctx context.Context) error {
	if s.allowsXA {
		return nil
	}
	rows, err := s.Conn.QueryContext(ctx, mysqlLosesXA, nil)
	if err != nil {
		return err
	}
	loses := make([]driver.Value, 1)
	if err := errors.Join(rows.Next(loses), rows.Close()); err != nil {
		return err
	}
	if loses[0] != int64(0) {
		return errLosesXA
	}
	s.allowsXA = true
	return nil
}

// Begin sets the options of the next transaction, and starts that if it is an XA transaction. Any other starts with its first query.
func (s *MySQLSession) Begin(ctx context.Context, g *ConnGuard, options driver.TxOptions) error {
	var traits []string
	if level := sql.IsolationLevel(options.Isolation); level != sql.LevelDefault {
		traits = append(traits, "ISOLATION LEVEL "+level.String())
	}
	if options.ReadOnly {
		traits = append(traits, "READ ONLY")
	}
	if traits != nil {
		if err := s.exec(ctx, "SET TRANSACTION "+strings.Join(traits, ", ")); err != nil {
			return err
		}
	}
	if !g.XA {
		return nil
	}
	s.xid = "'weir-" + rand.Text() + "'" // all clients of a server share one space of ids
	return s.execXA(ctx, mysqlStartXA)
}

func (s *MySQLSession) lockRow(ctx context.Context, g *ConnGuard, begin *driver.TxOptions, hold func() (driver.Rows, error)) error {
	if begin != nil {
		if err := s.Begin(ctx, g, *begin); err != nil {
			return err
		}
	}
	rows, err := hold()
	if err != nil {
		return err
	}
	result := make([]driver.Value, len(rows.Columns()))
	err = errors.Join(rows.Next(result), rows.Close())
	if len(result) > 1 { // only a session's first hold asks
		s.survivesTimeouts = result[1] == int64(0)
	}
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
	if !s.entered() {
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
func (s *MySQLSession) End(ctx context.Context, g *ConnGuard, commit bool) error {
	switch {
	case s.xid == "" && commit:
		return s.exec(ctx, mysqlCommit)
	case s.xid == "":
		return s.exec(ctx, mysqlRollback)
	}
	defer func() { s.xid = "" }()
	// After a rollback that a statement has hidden, only XA END fails. MariaDB would report the commit as a success.
	err := s.execXA(ctx, mysqlEndXA)
	if commit && err == nil {
		return s.execXA(ctx, mysqlCommitXA)
	}
	if commit {
		_ = g.Fail(fmt.Errorf("%w: %w", ErrRolledBack, err))
	}
	return s.execXA(ctx, mysqlRollbackXA)
}

func (s *MySQLSession) execXA(ctx context.Context, statement string) error {
	return s.exec(ctx, strings.Replace(statement, "${xid}", s.xid, 1))
}

// Survives reports whether a transaction certainly continues after an error of the server. InnoDB rolls back as a whole after a deadlock
// and some other errors, which depend on its version and settings, and the session then begins another transaction without a word.
// The list presumes unique checks. Without them, MariaDB may load an empty table in bulk, and any error then undoes earlier statements too.
func (s *MySQLSession) Survives(number uint16, state string) bool {
	const lockTimeout = 1205
	// The classes are those of warnings, a missing row, an unsupported feature, cardinality, data, constraints, a read-only transaction,
	// syntax and names, a view's check, and SIGNAL. The numbers are for a missing default, a wrong value, an unknown variable, SIGNAL, three
	// kinds of invalid JSON, a check constraint, NOWAIT, and two timeouts of a statement.
	return oneOf(state[:2], "01", "02", "0A", "21", "22", "23", "25", "42", "44", "45") ||
		oneOf(number, 1364, 1366, 1193, 1644, 3140, 3141, 3143, 3819, 3572, 3024, 1969) ||
		(number == lockTimeout && s.survivesTimeouts)
}

func (s *MySQLSession) exec(ctx context.Context, statement string) error {
	_, err := s.Conn.ExecContext(ctx, statement, nil)
	return err
}
