package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
)

// snapshotCache provides exported snapshots with a known LSN. Concurrent copies share one, because each snapshot occupies a
// slot and a replication connection.
type snapshotCache struct {
	upstream *upstream
	sem      chan struct{} // cancellable mutex that guards current; created by newUpstream
	current  *exportedSnapshot
}

// exportedSnapshot is a snapshot that other sessions can import while conn is open.
type exportedSnapshot struct {
	conn *pgconn.PgConn
	name string
	at   uint64 // exactly the commits before this LSN are visible
	refs int
}

func (e *snapshotCache) lock(ctx context.Context) error {
	select {
	case e.sem <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (e *snapshotCache) unlock() { <-e.sem }

// acquire returns a snapshot taken at or after from. The caller must release it.
func (e *snapshotCache) acquire(ctx context.Context, from uint64) (*exportedSnapshot, error) {
	if err := e.lock(ctx); err != nil {
		return nil, err
	}
	defer e.unlock()
	if e.current != nil && e.current.at >= from && !e.current.conn.IsClosed() {
		e.current.refs++
		return e.current, nil
	}
	snapshot, err := e.create(ctx)
	if err != nil {
		return nil, err
	}
	e.current = snapshot
	return snapshot, nil
}

func (e *snapshotCache) create(ctx context.Context) (*exportedSnapshot, error) {
	loc := &e.upstream.loc
	conn, err := loc.connect(ctx, true)
	if err != nil {
		return nil, err
	}
	name := tempSlotName(e.upstream.anchor)
	row, err := singleRow(querySimple(ctx, conn,
		fmt.Sprintf("CREATE_REPLICATION_SLOT %s TEMPORARY LOGICAL %s EXPORT_SNAPSHOT", name, wal2json)))
	var at pglogrepl.LSN
	if err == nil {
		at, err = pglogrepl.ParseLSN(row.at(1))
	}
	if err != nil {
		closeConn(conn)
		return nil, loc.translateError("take a snapshot", err)
	}
	return &exportedSnapshot{conn: conn, name: row.at(2), at: uint64(at), refs: 1}, nil
}

// release drops a reference to a snapshot. The last one closes its session.
func (e *snapshotCache) release(s *exportedSnapshot) {
	_ = e.lock(context.Background()) // fails only on cancellation
	defer e.unlock()
	s.refs--
	if s.refs > 0 {
		return
	}
	closeConn(s.conn)
	if e.current == s {
		e.current = nil
	}
}
