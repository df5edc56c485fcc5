package postgres

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// Setup describes the tables that are being added to a changefeed.
type Setup struct {
	Tables []dispatcher.TableName
	// Existing, if set, says what their copy does with rows at the sink.
	Existing schema.CopyMode
}

// withSlot runs fn with the plug-in that a slot's changefeed reads from now on, or "" if there is no such slot.
func withSlot(ctx context.Context, uri, slot, action string, fn func(loc *location, conn *pgconn.PgConn, plugin string) error) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	return loc.withSlowConn(ctx, action, func(conn *pgconn.PgConn) error {
		s, _, err := findSlot(ctx, conn, slot)
		if err != nil {
			return err
		}
		from, err := pgoutputFrom(ctx, conn, &s)
		if err != nil {
			return err
		}
		if from != never {
			s.plugin = pgoutput
		}
		return fn(&loc, conn, s.plugin)
	})
}

// Plugin returns what a slot's changefeed reads: pgoutput, wal2json, or "" if there is no such slot.
func Plugin(ctx context.Context, uri, slot string) (name string, err error) {
	err = withSlot(ctx, uri, slot, "look up slot "+slot, func(_ *location, _ *pgconn.PgConn, plugin string) error {
		name = plugin
		return nil
	})
	return name, err
}

// CheckTables rejects tables that a slot's changefeed cannot stream although [Survey] accepts them, because it reads pgoutput.
func CheckTables(ctx context.Context, uri, slot string, tables []dispatcher.TableName) error {
	return withSlot(ctx, uri, slot, "check tables", func(loc *location, conn *pgconn.PgConn, plugin string) error {
		for i := 0; i < len(tables) && plugin == pgoutput; i++ {
			t, err := readTable(ctx, conn, tables[i].Ref())
			if err != nil {
				return err
			}
			if t != nil && t.checkPublished() != nil {
				return loc.stopAt(t.checkPublished())
			}
		}
		return nil
	})
}

// PrepareTables returns the start position for tables that are added to a running changefeed. Unlike [Now], it first
// publishes them and waits for their open writers, so the stream is complete from that position even without a copy. If
// setup.Existing is set, it also requests a copy in that mode.
//
// published lists the tables that were not published before. The stream lacks their earlier changes.
func PrepareTables(ctx context.Context, uri, slot string, setup Setup) (start fsm.Position, published []dispatcher.TableName, err error) {
	err = withSlot(ctx, uri, slot, "publish tables", func(loc *location, conn *pgconn.PgConn, plugin string) (err error) {
		if plugin == pgoutput {
			published, err = loc.publishAll(ctx, conn, slot, setup.Tables)
			if err != nil {
				return err
			}
			// Wait for all tables, and not only the newly published ones, because an interrupted attempt may have published
			// some.
			for _, t := range setup.Tables {
				if err := awaitWriters(ctx, conn, t.Ref()); err != nil {
					return err
				}
			}
		}
		start, err = freshStart(ctx, conn)
		if err != nil {
			return err
		}
		return loc.requestExisting(ctx, conn, slot, plugin, &setup)
	})
	return start, published, err
}

func (l *location) requestExisting(ctx context.Context, conn *pgconn.PgConn, slot, plugin string, setup *Setup) error {
	switch {
	case setup.Existing == 0, plugin != pgoutput && setup.Existing == schema.CopyMerge: // a wal2json copy always merges
		return nil
	case plugin != pgoutput:
		return l.needsMigration("replacing existing rows needs")
	default:
		return retryLocks(ctx, conn, func() error { return requestCopy(ctx, conn, slot, setup.Tables, setup.Existing) })
	}
}

// RequestCopy makes a changefeed copy tables again, at the current end of the WAL.
func RequestCopy(ctx context.Context, uri, slot string, tables []dispatcher.TableName, mode schema.CopyMode) error {
	return withSlot(ctx, uri, slot, "request a copy", func(loc *location, conn *pgconn.PgConn, plugin string) error {
		switch plugin {
		case "":
			return loc.slotLost(slot, "no longer exists")
		case wal2json:
			return loc.needsMigration("copying a table again needs")
		}
		for _, name := range tables {
			t, err := readTable(ctx, conn, name.Ref())
			if err != nil {
				return err
			}
			if t == nil {
				return &dispatcher.StopError{Reason: ReasonUnknownTable, Text: fmt.Sprintf("%s has no table %s", loc.describe(), name)}
			}
			if p := cmp.Or(t.checkPublished(), t.checkRowSecurity()); p != nil {
				return loc.stopAt(p)
			}
		}
		return retryLocks(ctx, conn, func() error { return requestCopy(ctx, conn, slot, tables, mode) })
	})
}

func isMissing(err error) bool { return hasCode(err, codeNoTable) || hasCode(err, codeNoSchema) }

// Migrate makes a wal2json changefeed read pgoutput from the current end of the WAL on. Its dispatchers must be stopped, so
// that none has read beyond that position. They continue with wal2json up to it, and then restart with pgoutput.
//
// The position is stored in the publication's comment. The anchor is kept, because a temporary copy of a slot can use
// another plug-in.
func Migrate(ctx context.Context, uri, slot string, tables []dispatcher.TableName, confirm Confirm) error {
	return withSlot(ctx, uri, slot, "migrate slot "+slot, func(loc *location, conn *pgconn.PgConn, plugin string) error {
		switch {
		case plugin == pgoutput:
			return nil
		case plugin == "":
			return loc.slotLost(slot, "no longer exists")
		case loc.plugin == wal2json:
			return invalid(uri, "it has plugin=wal2json; remove that by passing the URI with an empty plugin= to weir changefeed update")
		}
		if err := loc.setUpPublication(ctx, conn, slot, tables); err != nil {
			return err
		}
		if err := awaitOpenTransactions(ctx, conn); err != nil {
			return err
		}
		// A starting reader holds this lock in shared mode while it reads the note, so none can be between reading and
		// acting on it.
		if err := lockSlot(ctx, conn, slot, lockExclusive, confirm); err != nil {
			return err
		}
		note, err := readNote(ctx, conn, slot)
		if err != nil || note.From != 0 {
			return err
		}
		end, err := walEnd(ctx, conn)
		if err != nil {
			return err
		}
		return writePublication(ctx, conn, slot, noteFormat, copyFrom(end).TS)
	})
}
