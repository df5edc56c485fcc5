package postgres

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/fsm"
)

// The event triggers say what happens to the tables, but they can be switched off, and the WAL with their messages can be lost. A
// reconciliation therefore reads the catalog itself, in one snapshot and without locking a table:
//
//  1. It lists all tables, with their ids, names and parents.
//  2. It reads a version of each replicated table. That is all that an idle table costs.
//  3. If the version is new to the caller, it reads the table's definition, and looks for changes that were not logged (unlogged.go).
//  4. It looks for tables that have left the publication and returned (republished.go).
//  5. It looks for types whose values print differently now (spellings.go).

// ReadCatalog returns a snapshot of a source's catalog. It serves the tasks of weir agent, and its types are not a stable API.
func ReadCatalog(ctx context.Context, uri string, q *catalog.Query) (source *catalog.Source, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	err = loc.withSlowConn(ctx, "read the catalog", func(conn *pgconn.PgConn) error {
		r := &catalogReader{conn: conn, query: q, source: &catalog.Source{}}
		source = r.source
		if _, err := querySimple(ctx, conn, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL jit = off"); err != nil {
			return err
		}
		steps := []func(context.Context) error{r.readServer, r.listTables, r.readLog, r.readVersions, r.readDetails, r.readPublication, r.readSpellings}
		for _, step := range steps {
			if err := step(ctx); err != nil {
				return err
			}
		}
		_, err := querySimple(ctx, conn, "COMMIT")
		return err
	})
	return source, err
}

// catalogReader reads one snapshot.
type catalogReader struct {
	conn   *pgconn.PgConn
	query  *catalog.Query
	source *catalog.Source

	installed installation
	snapshot  snapshotBounds
	// cursor is that of the previous snapshot.
	cursor catalogCursor
	// triggersTouched is set if an event trigger has been altered since the cursor, and so may have been off.
	triggersTouched bool
	replicated      []*catalog.Table
	// publication is for the next cursor.
	publication *publicationCursor
}

// snapshotBounds says which transactions a snapshot sees: all with an id below oldest, and none from next on. written is the end
// of the WAL just after it was taken.
type snapshotBounds struct{ oldest, next, written uint64 }

// hasRecords reports whether weir_source.changes can be read.
func (r *catalogReader) hasRecords() bool { return r.installed.recordsMessages && !r.installed.broken }

// number parses a column that the query has cast to an integer, or that is an oid. NULL is 0.
func (r textRow) number(column int) uint64 {
	n, _ := strconv.ParseUint(r.at(column), 10, 64)
	return n
}

func (r textRow) sourceID(column int) fsm.SourceID { return fsm.SourceID(r.number(column)) }

const serverQuery = `SELECT (pg_control_system()).system_identifier || '/' || (SELECT oid FROM pg_database WHERE datname = current_database()),
	pg_snapshot_xmin(s), pg_snapshot_xmax(s), pg_current_wal_lsn() - '0/0',
	(SELECT restart_lsn - '0/0' FROM pg_replication_slots WHERE slot_name::text = $1)
	FROM pg_current_snapshot() AS s`

func (r *catalogReader) readServer(ctx context.Context) error {
	row, err := singleRow(queryParams(ctx, r.conn, serverQuery, r.query.Slot))
	if err != nil {
		return err
	}
	r.source.Origin, r.snapshot = row.at(0), snapshotBounds{row.number(1), row.number(2), row.number(3)}
	r.installed, err = readInstallation(ctx, r.conn)
	if err != nil {
		return err
	}
	note, err := readAnyNote(ctx, r.conn, r.query.Slot)
	r.source.HasTriggers, r.source.Pgoutput = r.installed.logsCatalog || r.installed.logsStatements, note.Format != 0
	r.source.Recovery, r.source.Incarnations = note.Incarnations.last().Recovery, note.Incarnations.sinceRecovery()
	if r.query.Origin == r.source.Origin {
		r.cursor = parseCatalogCursor(r.query.Cursor)
	}
	// A new changefeed looks back to the creation of its publication. An older one cannot, because records that its slot has
	// passed are pruned, and their changes would seem not to have been logged.
	if restart := row.number(4); r.cursor.Horizon == 0 && restart != 0 && restart <= r.query.Start.TS {
		r.cursor.Horizon, r.cursor.isFirst = note.CheckAfter, true
	}
	// Transaction ids can go back in a failover, and cannot be compared over a long distance.
	if r.cursor.Horizon > r.snapshot.next || r.snapshot.next-r.cursor.Horizon > math.MaxInt32/2 {
		r.cursor.Horizon = 0
	}
	if err != nil || r.cursor.Horizon == 0 {
		return err
	}
	row, err = singleRow(queryParams(ctx, r.conn,
		"SELECT EXISTS (SELECT FROM pg_event_trigger WHERE starts_with(evtname, 'weir_') AND "+isNewer("xmin", r.cursor.Horizon)+")"))
	r.triggersTouched = err == nil && row.at(0) == "t"
	return err
}

// isNewer returns the condition that a row was written by a transaction whose id is at least horizon. A frozen row keeps its
// id, which after a wraparound can seem to be in the future.
func isNewer(xmin string, horizon uint64) string {
	return fmt.Sprintf("age(%s) BETWEEN 1 AND age('%d'::xid)", xmin, uint32(horizon))
}

const listTablesQuery = `SELECT c.oid, nspname, relname, relkind = 'p', relfilenode FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
	WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND c.oid >= 16384 AND nspname NOT IN ('information_schema', 'weir_source') ORDER BY 1`

func (r *catalogReader) listTables(ctx context.Context) error {
	rows, err := queryPrepared(ctx, r.conn, listTablesQuery)
	if err != nil {
		return err
	}
	s := r.source
	s.ByID, s.ByName = make(map[fsm.SourceID]*catalog.Table, len(rows)), make(map[fsm.TableRef]*catalog.Table, len(rows))
	for _, row := range rows {
		t := &catalog.Table{
			ID: row.sourceID(0), Name: fsm.TableRef{Schema: row.at(1), Name: row.at(2)}, Partitioned: row.at(3) == "t", File: uint32(row.number(4)),
		}
		s.Tables, s.ByID[t.ID], s.ByName[t.Name] = append(s.Tables, t), t, t
	}
	rows, err = queryPrepared(ctx, r.conn, "SELECT inhrelid, inhparent, xmin FROM pg_inherits ORDER BY inhrelid, inhseqno")
	for _, row := range rows {
		if child, parent := s.ByID[row.sourceID(0)], s.ByID[row.sourceID(1)]; child != nil && parent != nil {
			child.Parents = append(child.Parents, parent)
			child.Version = catalog.Hash(child.Version, row.at(2)) // a partition can get another bound only with a new link
		}
	}
	return err
}

// lastOldQuery selects the highest oid that weir_source.changes mentions up to the position $1. A table's own rows would not say
// whether it is old: they are pruned, so one that was often altered would look new.
const lastOldQuery = `SELECT max(table_id) FROM weir_source.changes
	WHERE least(lsn, nullif(previous, '0/0')) <= '0/0'::pg_lsn + $1::numeric AND origin = (SELECT weir_source.origin())`

func (r *catalogReader) readLog(ctx context.Context) error {
	s := r.source
	s.ChangedAt, s.LastOld = map[fsm.SourceID]uint64{}, math.MaxUint32
	if !r.installed.logsCatalog || r.installed.broken {
		return nil
	}
	rows, err := queryParams(ctx, r.conn, "SELECT id, changed_at - '0/0' FROM weir_source.definitions")
	for _, row := range rows {
		s.ChangedAt[row.sourceID(0)] = row.number(1)
	}
	if err != nil || !r.hasRecords() {
		return err
	}
	row, err := singleRow(queryParams(ctx, r.conn, lastOldQuery, strconv.FormatUint(r.query.Start.TS, 10)))
	if err == nil && row.at(0) != "" {
		s.LastOld = row.sourceID(0)
	}
	return err
}

// versionsQuery sums the ids of the transactions that have written each table's columns and indexes.
const versionsQuery = `SELECT id, sum(xmin::text::bigint), count(*) FROM (
		SELECT attrelid, xmin FROM pg_attribute WHERE attrelid = ANY ($1::oid[]) AND attnum > 0
		UNION ALL SELECT indrelid, xmin FROM pg_index WHERE indrelid = ANY ($1::oid[]) AND (indisprimary OR indisreplident)
	) AS versions (id, xmin) GROUP BY id`

func (r *catalogReader) readVersions(ctx context.Context) error {
	r.replicated = r.query.Replicated(r.source)
	rows, err := queryParams(ctx, r.conn, versionsQuery, oidArray(r.replicated))
	versions := make(map[*catalog.Table]uint64, len(rows))
	for _, row := range rows {
		t := r.source.ByID[row.sourceID(0)]
		versions[t] = catalog.Hash(t.ID, lineage(t), row.at(1), row.at(2), r.source.ChangedAt[t.ID])
	}
	for t, version := range versions { // only now, because lineage needs the versions of the links alone
		t.Version = version
	}
	return err
}

// lineage returns a hash of the names of a table and of all tables above it, and of their links.
func lineage(t *catalog.Table) uint64 {
	hash := catalog.Hash(t.Name.Schema, t.Name.Name, t.Version)
	for _, parent := range t.Parents {
		hash = catalog.Hash(hash, lineage(parent))
	}
	return hash
}

func oidArray(tables []*catalog.Table) string {
	oids := make([]string, len(tables))
	for i, t := range tables {
		oids[i] = strconv.FormatUint(uint64(t.ID), 10)
	}
	return "{" + strings.Join(oids, ",") + "}"
}
