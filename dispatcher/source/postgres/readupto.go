package postgres

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
)

// NoteReadUpTo implements [dispatcher.CopySource]. The publication's note has the bound.
func (s *Source) NoteReadUpTo(ctx context.Context, spec dispatcher.SourceSpec, ts uint64) error {
	return s.withNote(ctx, &spec, func(conn *pgconn.PgConn, name string, note *publicationNote) error {
		if ts <= note.ReadUpTo {
			return nil
		}
		return commitNote(ctx, conn, name, func(note *publicationNote) { note.ReadUpTo = max(note.ReadUpTo, ts) })
	})
}

// ReadUpTo implements [dispatcher.CopySource].
func (s *Source) ReadUpTo(ctx context.Context, spec dispatcher.SourceSpec, schedule string) (ts uint64, err error) {
	err = s.withNote(ctx, &spec, func(conn *pgconn.PgConn, name string, note *publicationNote) error {
		if note.Schedule == schedule {
			ts = note.ReadUpTo
			return nil
		}
		end, err := insertPosition(ctx, conn)
		if err != nil {
			return err
		}
		ts = max(note.ReadUpTo, end)
		return commitNote(ctx, conn, name, func(note *publicationNote) { note.Schedule, note.ReadUpTo = schedule, max(note.ReadUpTo, ts) })
	})
	return ts, err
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
