package postgres

import (
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// copyFrom returns the start position for an initial copy taken at or after the WAL position end. It cannot collide with a
// transaction, because commit records are 8-byte aligned and longer than that.
func copyFrom(end uint64) fsm.Position { return fsm.Position{TS: end + 1, Stage: fsm.StageNone} }

// Anchor describes a changefeed's persistent replication slot and its start position.
type Anchor struct {
	// Slot names the replication slot that retains the changefeed's WAL. Created is false if it already existed.
	Slot    string
	Created bool
	// Start is the start position for a changefeed with an initial copy.
	Start fsm.Position
}

// WithoutRows returns the start position for a changefeed that skips the initial copy.
func (a Anchor) WithoutRows() fsm.Position { return changelog.RowsAt(a.Start.TS) }

// Begin creates a changefeed's anchor slot, or reuses an existing one, and checks the prerequisites for streaming. Creating
// the slot waits for the server's open transactions.
func Begin(ctx context.Context, uri, cluster, changefeed string) (Anchor, error) {
	return CreateSlot(ctx, uri, SlotName(cluster, changefeed), nil)
}

// CreateSlot is [Begin] for a slot name. If confirm is not nil, the caller is the slot's only creator, and terminates the
// session of a predecessor that is still running.
func CreateSlot(ctx context.Context, uri, name string, confirm Confirm) (Anchor, error) {
	loc, err := parseURI(uri)
	if err != nil {
		return Anchor{}, err
	}
	conn, err := loc.connect(ctx, false)
	if err != nil {
		return Anchor{}, err
	}
	defer closeConn(conn)
	if err := loc.checkTrigger(ctx, conn); err != nil {
		return Anchor{}, err
	}
	mode := lockShared
	if confirm != nil {
		mode = lockExclusive
	}
	if err := lockSlot(ctx, conn, name, mode, confirm); err != nil {
		return Anchor{}, loc.translateError("lock replication slot "+name, err)
	}
	slot, created, err := ensureAnchor(ctx, conn, name)
	if err != nil {
		return Anchor{}, loc.translateError("create replication slot "+name, err)
	}
	if slot.Status == slotLost {
		return Anchor{}, loc.slotLost(name, "has lost its WAL; remove it with weir source slots --drop "+name)
	}
	if err := loc.tryStream(ctx, name); err != nil {
		return Anchor{}, err
	}
	return Anchor{Slot: name, Created: created, Start: copyFrom(slot.Confirmed.TS)}, nil
}

// tryStream opens a replication connection and copies the anchor, because some configuration errors appear only then.
func (l *location) tryStream(ctx context.Context, anchor string) error {
	conn, err := l.connect(ctx, true)
	if err != nil {
		return err
	}
	defer closeConn(conn)
	if _, err := copyAnchor(ctx, conn, anchor); err != nil {
		return l.translateError("read from slot "+anchor, err)
	}
	return nil
}

// Now returns the start position for a table that is added to a running changefeed: an initial copy, followed by the changes
// from the current end of the WAL.
func Now(ctx context.Context, uri string) (start fsm.Position, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return fsm.Position{}, err
	}
	err = loc.withConn(ctx, "get the current WAL position", func(conn *pgconn.PgConn) error {
		end, err := walEnd(ctx, conn)
		start = copyFrom(end)
		return err
	})
	return start, err
}

func walEnd(ctx context.Context, conn *pgconn.PgConn) (uint64, error) {
	row, err := singleRow(queryParams(ctx, conn, "SELECT pg_current_wal_insert_lsn()"))
	if err != nil {
		return 0, err
	}
	end, err := pglogrepl.ParseLSN(row.at(0))
	return uint64(end), err
}

// CheckStart rejects a position that the server's WAL has not reached, with [ReasonBeyondWAL].
func CheckStart(ctx context.Context, uri string, start fsm.Position) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	return loc.withConn(ctx, "check the start position", func(conn *pgconn.PgConn) error { return loc.checkStart(ctx, conn, start) })
}

// checkStart's rejection is final: a retry would succeed once the WAL has grown, and skip everything written until then.
func (l *location) checkStart(ctx context.Context, conn *pgconn.PgConn, start fsm.Position) error {
	end, err := walEnd(ctx, conn)
	if err != nil {
		return l.translateError("get the current WAL position", err)
	}
	if start.TS <= copyFrom(end).TS {
		return nil
	}
	return &dispatcher.StopError{Reason: ReasonBeyondWAL, Text: fmt.Sprintf(
		"%s: position %v is beyond the end of the WAL (%d, LSN %v), so changes up to it would be skipped; "+
			"for a new changefeed or table omit --start; "+
			"after a failover or restore drop the tables at the sink and copy them again: weir changefeed resume NAME --from %v --force",
		l.describe(), start, end, pglogrepl.LSN(end), copyFrom(end))}
}

// KeyColumn is a column of a primary key.
type KeyColumn struct{ Name, Type string }

// TableSurvey describes one table of the source database.
type TableSurvey struct {
	Table dispatcher.TableName
	Key   []KeyColumn
	// Rows is the server's estimate; -1 if it has none.
	Rows int64
	// Trouble is why the table cannot be replicated, or empty if it can.
	Trouble string
	// Reason is the reason code of Trouble. With [ReasonRowSecurity] the table can be streamed but not copied.
	Reason string
	// Columns are the names of all columns.
	Columns []string
}

// Types returns the declared types of the key columns, in key order.
func (t *TableSurvey) Types() []string {
	types := make([]string, len(t.Key))
	for i, c := range t.Key {
		types[i] = c.Type
	}
	return types
}

const surveyQuery = `SELECT n.nspname, c.relname, c.reltuples::bigint FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND n.nspname NOT IN ('pg_catalog', 'information_schema', 'pg_toast', 'weir_source')
	ORDER BY 1, 2`

// Survey lists the tables of the database.
func Survey(ctx context.Context, uri string) (tables []TableSurvey, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	err = loc.withConn(ctx, "list the tables", func(conn *pgconn.PgConn) error {
		rows, err := queryParams(ctx, conn, surveyQuery)
		for _, r := range rows {
			s := TableSurvey{Table: dispatcher.TableName{Schema: r.at(0), Name: r.at(1)}}
			if s.Rows, err = strconv.ParseInt(r.at(2), 10, 64); err != nil {
				return fmt.Errorf("size of table %v: %w", s.Table, err)
			}
			t, err := readTable(ctx, conn, s.Table.Ref())
			if err != nil {
				return err
			}
			if t == nil {
				continue // dropped concurrently
			}
			s.fill(t)
			tables = append(tables, s)
		}
		return err
	})
	return tables, err
}

func (t *TableSurvey) fill(from *table) {
	for _, c := range from.key() {
		t.Key = append(t.Key, KeyColumn{c.name, c.declared})
	}
	for _, c := range from.columns {
		t.Columns = append(t.Columns, c.name)
	}
	if p := from.checkCopy(); p != nil {
		t.Reason, t.Trouble = p.Reason, p.Text
	}
}
