package postgres

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
)

// The writer of a sync point holds a shared lock from before it reads the bound until the sink has returned. Whoever raises the bound
// then takes that lock exclusively. So either the writer sees the new bound, or the later rows follow the sync point.
const (
	syncPointLock = "(hashtextextended('sync point of ' || $1, 0))"
	// The server ends the session of a paused writer, which a running one prevents.
	beginSyncPoint = "BEGIN READ ONLY; SET LOCAL idle_in_transaction_session_timeout = '30s'"
	syncPointPing  = 5 * time.Second
)

// NoteReadUpTo implements [dispatcher.CopySource]. The publication's note has the bound.
func (s *Source) NoteReadUpTo(ctx context.Context, spec dispatcher.SourceSpec, ts uint64) error {
	return s.withNote(ctx, &spec, func(conn *pgconn.PgConn, name string, note *publicationNote) error {
		if ts > note.ReadUpTo {
			if err := commitNote(ctx, conn, name, func(note *publicationNote) { note.ReadUpTo = max(note.ReadUpTo, ts) }); err != nil {
				return err
			}
		}
		_, err := queryParams(ctx, conn, "SELECT pg_advisory_xact_lock"+syncPointLock, name)
		return err
	})
}

// UnlessReadPast implements [dispatcher.CopySource].
func (s *Source) UnlessReadPast(ctx context.Context, spec dispatcher.SourceSpec, schedule string, ts uint64, write func(context.Context)) error {
	return s.withNote(ctx, &spec, func(conn *pgconn.PgConn, name string, note *publicationNote) error {
		if err := noteSchedule(ctx, conn, name, note, schedule); err != nil {
			return err
		}
		// The session's reset releases the lock.
		if _, err := queryParams(ctx, conn, "SELECT pg_advisory_lock_shared"+syncPointLock, name); err != nil {
			return err
		}
		current, err := readAnyNote(ctx, conn, name)
		if err != nil || ts < current.ReadUpTo {
			return err
		}
		return whileConnected(ctx, conn, write)
	})
}

func noteSchedule(ctx context.Context, conn *pgconn.PgConn, name string, note *publicationNote, schedule string) error {
	if note.Schedule == schedule {
		return nil
	}
	end, err := insertPosition(ctx, conn)
	if err != nil {
		return err
	}
	return commitNote(ctx, conn, name, func(note *publicationNote) { note.Schedule, note.ReadUpTo = schedule, max(note.ReadUpTo, end) })
}

// whileConnected calls work, and cancels it if the session ends, which has then lost its locks.
func whileConnected(ctx context.Context, conn *pgconn.PgConn, work func(context.Context)) error {
	if _, err := querySimple(ctx, conn, beginSyncPoint); err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	var pings sync.WaitGroup
	pings.Go(func() {
		defer stop()
		for clock.Sleep(working, clock.SystemTimers{}, syncPointPing) == nil {
			if _, err := querySimple(ctx, conn, "SELECT"); err != nil {
				return
			}
		}
	})
	work(working)
	stop()
	pings.Wait()
	_, _ = querySimple(ctx, conn, "ROLLBACK") // work has its own result, and a failed session is not used again
	return nil
}

func (s *Source) withNote(ctx context.Context, spec *dispatcher.SourceSpec, use func(*pgconn.PgConn, string, *publicationNote) error) error {
	loc, err := s.locate(spec)
	if err != nil {
		return err
	}
	name := SlotName(spec.Cluster, spec.Changefeed)
	return loc.withConn(ctx, "check which sync points the sink can have", func(conn *pgconn.PgConn) error {
		note, err := loc.checkPublication(ctx, conn, name)
		if err != nil {
			return err
		}
		return use(conn, name, &note)
	})
}
