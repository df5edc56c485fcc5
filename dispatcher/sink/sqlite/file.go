package sqlite

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	driver "modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"
)

// file is one database file, with a single connection. SQLite allows only one writer at a time anyway, and a queue within
// the process is fairer and cheaper than having its dispatchers poll the file's lock.
type file struct {
	path      string
	db        *sql.DB
	sem       chan struct{} // held while a call uses the connection
	writeLock writeLock

	mu         sync.Mutex // guards the fields below
	walEnabled bool
	opened     os.FileInfo // the file that the connection has open; nil if unknown
}

// openFile returns a handle for path. The first claim creates the file.
func (s *Sink) openFile(path string) (*file, error) {
	db, err := sql.Open(driverName, dsn(path, s.cfg.BusyTimeout))
	if err != nil {
		return nil, translateError(path, err)
	}
	db.SetMaxOpenConns(1)
	return &file{path: path, db: db, sem: make(chan struct{}, 1), writeLock: writeLock{busy: s.cfg.BusyTimeout, timers: s.cfg.Timers}}, nil
}

// driverName is the name under which modernc.org/sqlite registers itself.
const driverName = "sqlite"

func (f *file) close() error {
	if err := f.db.Close(); err != nil {
		return fmt.Errorf("close sink: %w", translateError(f.path, err))
	}
	return nil
}

// acquire waits for the connection. Channel waiters are served in FIFO order, which database/sql's pool does not guarantee.
func (f *file) acquire(ctx context.Context) (release func(), err error) {
	select {
	case f.sem <- struct{}{}:
		return func() { <-f.sem }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// check rejects an existing file that is not a database. It reads only through SQLite, because closing any other descriptor
// for the file would release the process's POSIX locks on it.
func (f *file) check(ctx context.Context) error {
	info, err := os.Stat(f.path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil // the first claim creates it
	case err != nil:
		return &Error{
			Reason: ReasonUnwritable, Err: err,
			Text:     fmt.Sprintf("sink file %s cannot be accessed (%v)", f.path, err),
			NextStep: "check its path and permissions",
		}
	case !info.Mode().IsRegular():
		return invalid(Scheme+":"+f.path, "the path is not a regular file")
	case info.Size() == 0:
		return nil
	}
	release, err := f.acquire(ctx)
	if err != nil {
		return err
	}
	defer release()
	conn, err := f.db.Conn(ctx)
	if err != nil {
		return translateError(f.path, err)
	}
	var tables int
	err = conn.QueryRowContext(ctx, "SELECT count(*) FROM sqlite_schema").Scan(&tables)
	return translateError(f.path, errors.Join(err, conn.Close()))
}

// Conn returns the connection, in WAL mode if possible.
func (f *file) Conn(ctx context.Context) (*sql.Conn, error) {
	conn, err := f.db.Conn(ctx)
	if err == nil && f.wasReplaced() {
		_ = conn.Raw(func(any) error { return sqldriver.ErrBadConn }) // makes the pool discard the connection
		conn, err = f.db.Conn(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("open: %w", err)
	}
	if err := f.switchToWAL(ctx, conn); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	f.noteOpened()
	return conn, nil
}

// wasReplaced reports whether the path no longer names the open file, and if so forgets that file. SQLite would go on
// writing to a file that has been deleted or renamed. Those writes would succeed, because the fence rows there are intact,
// but no reader would ever see them.
func (f *file) wasReplaced() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.opened == nil {
		return false
	}
	if now, err := os.Stat(f.path); err == nil && os.SameFile(f.opened, now) {
		return false
	}
	f.opened, f.walEnabled = nil, false
	return true
}

func (f *file) noteOpened() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.opened == nil {
		f.opened, _ = os.Stat(f.path) // after an error, the next call tries again
	}
}

// begin starts a transaction with the file's write lock.
func (f *file) begin(ctx context.Context, conn *sql.Conn) error { return f.writeLock.begin(ctx, conn) }

// isBusy reports whether another process held the lock.
func isBusy(err error) bool {
	e, ok := errors.AsType[*driver.Error](err)
	return ok && e.Code()&0xFF == codes.SQLITE_BUSY
}

// switchToWAL enables WAL mode, which is faster and allows reads during writes. Two processes that switch concurrently get
// SQLITE_BUSY without waiting. The rollback journal is equally safe, so that error is ignored and the next call retries.
func (f *file) switchToWAL(ctx context.Context, conn *sql.Conn) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.walEnabled {
		return nil
	}
	var mode string
	err := conn.QueryRowContext(ctx, "PRAGMA journal_mode = WAL").Scan(&mode)
	if isBusy(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("switch to write-ahead log: %w", err)
	}
	f.walEnabled = strings.EqualFold(mode, "wal")
	return nil
}
