package sqlfence

import (
	"context"
	"database/sql"
	"time"
)

// Tx is a transaction that has just begun. SQLite needs a [StdTx] with its connection.
type Tx interface {
	// Exec returns the number of rows that the statement has changed or, in PostgreSQL, selected.
	Exec(ctx context.Context, statement string, arguments ...any) (int64, error)
	Commit(ctx context.Context) error
	Rollback(ctx context.Context) error
	// Interrupt rolls back while another goroutine uses the transaction, or does nothing if the driver does not allow that.
	Interrupt()
}

// StdTx is a transaction of database/sql. Conn is nil if the application has begun it.
type StdTx struct {
	Tx   *sql.Tx
	Conn *sql.Conn
}

// Exec implements Tx.
func (t StdTx) Exec(ctx context.Context, statement string, arguments ...any) (int64, error) {
	result, err := t.Tx.ExecContext(ctx, statement, arguments...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// Commit implements Tx.
func (t StdTx) Commit(context.Context) error { return t.Tx.Commit() }

// Rollback implements Tx.
func (t StdTx) Rollback(context.Context) error { return t.Tx.Rollback() }

// Interrupt implements Tx.
func (t StdTx) Interrupt() { _ = t.Tx.Rollback() }

// Guard fences one transaction. Its user must end it with either Commit or Rollback, also after an error.
type Guard interface {
	// Hold checks and protects the owner row, or returns ErrNotHeld. From then on, no claim of the owner's keys completes while a statement of this
	// transaction can still take effect. Unless idle is zero, the server ends the session if it receives no statement for that long.
	Hold(ctx context.Context, idle time.Duration) error
	// Verify fails if the database has rolled the transaction back since Hold, and Commit would not notice that.
	Verify(ctx context.Context) error
	// Commit returns ErrCommitUnknown unless it knows the outcome.
	Commit(ctx context.Context) error
	// Rollback returns an error if the connection is lost.
	Rollback(ctx context.Context) error
}

// Mode says what a transaction needs of the fence.
type Mode struct {
	// ReadOnly means that the transaction was begun so. SQLite's drivers ignore that, so it is fenced there like any other.
	ReadOnly bool
	// XA makes MySQL itself reject the statements that would commit. The other dialects ignore it.
	XA bool
}

// unguarded holds nothing.
type unguarded struct{ Tx }

func (unguarded) Hold(context.Context, time.Duration) error { return nil }

func (unguarded) Verify(context.Context) error { return nil }

// PrepareHolds follows a complete claim. If the owner cannot use PostgreSQL's functions, it returns the obstacle, and the transactions
// lock the owner row instead.
func (c Claimer) PrepareHolds(ctx context.Context) (obstacle string, err error) {
	if c.store.table.table == 0 { // the claim has created it
		if c.store.table, err = c.store.identify(ctx, Table); err != nil {
			return "", err
		}
	}
	c.store.note(c.store.table, "", Position{ID: int64(c.store.Token)})
	switch c.store.Dialect {
	case PostgreSQL:
		return c.store.useFunctions(ctx)
	case MySQL:
		return "", c.store.readLockNames(ctx)
	case SQLite:
	}
	return "", nil
}

// Guard returns the guard for a transaction of an owner whose claim is complete.
func (o *Owner) Guard(tx Tx, mode Mode) Guard {
	switch {
	case !holdsRows:
		return unguarded{tx}
	case o.Dialect == SQLite:
		std, _ := tx.(StdTx)
		return &sqliteGuard{Tx: tx, owner: o, conn: std.Conn}
	default:
		return &ConnGuard{Mode: mode, owner: o, tx: tx}
	}
}

func held(rows int64, err error) error {
	if err == nil && rows == 0 {
		return ErrNotHeld
	}
	return err
}

// ceiling converts a timeout without shortening it, and without exceeding the 24 days that PostgreSQL accepts.
func ceiling(d, unit time.Duration) string {
	return decimal(uint64((min(d, 24*24*time.Hour) + unit - 1) / unit))
}
