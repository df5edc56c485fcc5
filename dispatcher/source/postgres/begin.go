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

// copyFrom is the start of a table whose rows are to be copied at or after an end of the log. It belongs to no
// transaction: those end at multiples of eight, and take more room than that.
func copyFrom(end uint64) fsm.Position { return fsm.Position{TS: end + 1, Stage: fsm.StageNone} }

// Anchor is where a changefeed begins.
type Anchor struct {
	// Slot is the name of the replication slot that keeps the log for the changefeed. Created: it was not there before.
	Slot    string
	Created bool
	// Start is the position for a changefeed whose tables are copied first.
	Start fsm.Position
}

// WithoutRows is the start for a changefeed that leaves out the rows that its tables have.
func (a Anchor) WithoutRows() fsm.Position { return changelog.RowsAt(a.Start.TS) }

// Begin makes a changefeed's anchor, from which on the server keeps its log. It waits for the transactions that are open at the
// server. If the anchor is there already it is taken as it is. It checks everything that reading needs.
func Begin(ctx context.Context, uri, cluster, changefeed string) (Anchor, error) {
	return CreateSlot(ctx, uri, SlotName(cluster, changefeed), nil)
}

// CreateSlot is [Begin] for a slot name. With a confirm function the caller is the slot's only creator, and terminates
// a predecessor that is still at work.
func CreateSlot(ctx context.Context, uri, name string, confirm Confirm) (Anchor, error) {
	loc, err := parseURI(uri)
	if err != nil {
		return Anchor{}, err
	}
	conn, err := loc.connect(ctx, false)
	if err != nil {
		return Anchor{}, err
	}
	defer hangUp(conn)
	if err := loc.checkTrigger(ctx, conn); err != nil {
		return Anchor{}, err
	}
	mode := lockShared
	if confirm != nil {
		mode = lockExclusive
	}
	if err := lockSlot(ctx, conn, name, mode, confirm); err != nil {
		return Anchor{}, loc.explain("lock replication slot "+name, err)
	}
	slot, created, err := ensureAnchor(ctx, conn, name)
	if err != nil {
		return Anchor{}, loc.explain("make replication slot "+name, err)
	}
	if slot.Status == slotLost {
		return Anchor{}, loc.slotLost(name, "has lost its log; remove it with weir source slots --drop "+name)
	}
	if err := loc.tryStream(ctx, name); err != nil {
		return Anchor{}, err
	}
	return Anchor{Slot: name, Created: created, Start: copyFrom(slot.Confirmed.TS)}, nil
}

// tryStream opens a stream and ends it, since some of what is missing at a server shows only then.
func (l *location) tryStream(ctx context.Context, anchor string) error {
	conn, err := l.connect(ctx, true)
	if err != nil {
		return err
	}
	defer hangUp(conn)
	if _, err := copyAnchor(ctx, conn, anchor); err != nil {
		return l.explain("read from slot "+anchor, err)
	}
	return nil
}

// Now is the start of a table that is added to a changefeed that runs: its rows are copied, and changes follow from here.
func Now(ctx context.Context, uri string) (start fsm.Position, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return fsm.Position{}, err
	}
	err = loc.with(ctx, "ask for the end of the log", func(conn *pgconn.PgConn) error {
		end, err := walEnd(ctx, conn)
		start = copyFrom(end)
		return err
	})
	return start, err
}

func walEnd(ctx context.Context, conn *pgconn.PgConn) (uint64, error) {
	row, err := one(ask(ctx, conn, "SELECT pg_current_wal_insert_lsn()"))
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
	return loc.with(ctx, "check the start position", func(conn *pgconn.PgConn) error { return loc.checkStart(ctx, conn, start) })
}

// checkStart's rejection is final: a retry would succeed once the WAL has grown, and skip everything written until then.
func (l *location) checkStart(ctx context.Context, conn *pgconn.PgConn, start fsm.Position) error {
	end, err := walEnd(ctx, conn)
	if err != nil {
		return l.explain("ask for the end of the log", err)
	}
	if start.TS <= copyFrom(end).TS {
		return nil
	}
	return &dispatcher.StopError{Reason: ReasonBeyondWAL, Text: fmt.Sprintf(
		"%s: position %v is beyond the end of the WAL (%d, LSN %v), so changes up to it would be skipped; for a new changefeed or table omit --start; "+
			"after a failover or restore drop the tables at the sink and copy them again: weir changefeed resume NAME --from %v --force",
		l.place(), start, end, pglogrepl.LSN(end), copyFrom(end))}
}

// KeyColumn is a column of a primary key.
type KeyColumn struct{ Name, Type string }

// TableSurvey says what the database has of one table.
type TableSurvey struct {
	Table dispatcher.TableName
	Key   []KeyColumn
	// Rows is the server's estimate; -1 if it has none.
	Rows int64
	// Trouble says why the table cannot be replicated, empty if it can.
	Trouble string
	// Reason is the reason code of Trouble. With [ReasonRowSecurity] the table can be followed but not copied.
	Reason string
	// Columns are the names of all columns.
	Columns []string
}

// Types are the declared types of the key columns, in key order.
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
	err = loc.with(ctx, "list the tables", func(conn *pgconn.PgConn) error {
		rows, err := ask(ctx, conn, surveyQuery)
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
				continue // it has been dropped meanwhile
			}
			s.take(t)
			tables = append(tables, s)
		}
		return err
	})
	return tables, err
}

func (t *TableSurvey) take(from *table) {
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
