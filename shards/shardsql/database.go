package shardsql

import (
	"context"
	"database/sql"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"weak"

	"golang.org/x/sync/semaphore"

	"github.com/weir-project/weir/shards/internal/sqlfence"
)

// maxClaims limits the concurrent claims in a pool of unknown size, so that a worker's start does not exhaust the server's connections.
const maxClaims = 16

// database is the state that all shards share for one pool. It must not refer to the pool, which could then never be collected.
type database struct {
	detecting *semaphore.Weighted
	detected  atomic.Uint32 // a sqlfence.Dialect, or 0
	claims    *semaphore.Weighted
	shares    *semaphore.Weighted // see headroom.go
	jobs      share               // of schedules
	slow      slowWork
	// writer queues the shards at SQLite. It has one writer, and its busy handler polls, so shards that competed for the lock could
	// starve each other.
	writer *semaphore.Weighted
	warned atomic.Bool // of missing functions

	horizons sync.Map // from sqlfence.Events to *sqlfence.Horizons
}

// databases maps a weak.Pointer[sql.DB] to its *database.
var databases sync.Map //nolint:gochecknoglobals // Do takes a plain *sql.DB, which has no place for this state

func databaseOf(db *sql.DB) *database {
	key := weak.Make(db)
	d, created := loadOrCreate(&databases, key, func() *database {
		return &database{
			detecting: semaphore.NewWeighted(1), claims: semaphore.NewWeighted(maxClaims), shares: semaphore.NewWeighted(wholeShare),
			writer: semaphore.NewWeighted(1),
		}
	})
	if created {
		runtime.AddCleanup(db, databases.Delete, any(key))
	}
	return d
}

func loadOrCreate[V any](m *sync.Map, key any, create func() V) (value V, created bool) {
	stored, known := m.Load(key)
	if !known {
		stored, known = m.LoadOrStore(key, create())
	}
	value, _ = stored.(V)
	return value, !known
}

func (d *database) dialect() sqlfence.Dialect { return sqlfence.Dialect(d.detected.Load()) }

func (d *database) detect(ctx context.Context, db *sql.DB) error {
	if err := d.detecting.Acquire(ctx, 1); err != nil {
		return err
	}
	defer d.detecting.Release(1)
	if d.dialect() != 0 {
		return nil
	}
	dialect, err := sqlfence.Detect(ctx, db)
	d.detected.Store(uint32(dialect))
	return err
}

// link is one call's use of a pool. It has at most one connection, so a pool of any size will do.
type link struct {
	*database

	db      *sql.DB
	conn    *sql.Conn
	writing bool  // it holds database.writer
	share   int64 // its weight in database.shares
}

func (l *link) awaitTurn(ctx context.Context) error {
	if l.dialect() != sqlfence.SQLite || l.writing {
		return nil
	}
	err := l.writer.Acquire(ctx, 1)
	l.writing = err == nil
	return err
}

// connect takes a connection, unless the link has one.
func (l *link) connect(ctx context.Context) error {
	if l.conn != nil {
		return nil
	}
	if err := l.awaitTurn(ctx); err != nil {
		return err
	}
	conn, err := l.db.Conn(ctx)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	l.conn = conn
	return l.dialect().Prepare(ctx, conn)
}

func (l *link) release() {
	if l.conn != nil {
		_ = l.conn.Close() // an error here must not make a commit look failed
	}
	if l.writing {
		l.writer.Release(1)
	}
	if l.share > 0 {
		l.shares.Release(l.share)
	}
	l.conn, l.writing, l.share = nil, false, 0
}

// releaseAfter also closes a connection to a read-only server. After a failover or a move, only a new connection finds the new primary,
// and drivers keep the old ones.
func (l *link) releaseAfter(err error) {
	if l.conn != nil && err != nil && sqlfence.IsReadOnly(err) {
		sqlfence.Discard(l.conn)
	}
	l.release()
}
