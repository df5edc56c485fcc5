package postgres

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// publicationState is what a shared session knows about one publication. It is immutable.
type publicationState struct {
	// version lists the oids of the publication, of its rows in pg_publication_rel, and of their tables. A table that is removed
	// and added again gets a new row, so two equal versions mean that all of their tables were published in between.
	version       string
	tables        map[uint32]bool // by oid
	hasPartitions bool
}

// publicationSample is the state of some publications in one snapshot.
type publicationSample struct {
	snapshot transactionSnapshot
	// byName lacks a publication that is missing, or has anything that Weir does not give it: other options, a schema, a
	// partitioned table, a row filter or a column list. Those would affect what pgoutput sends for the other publications.
	byName map[string]*publicationState
}

func sampleQuery(version int, names []string) string {
	plain, plainTable := "pubinsert AND pubupdate AND pubdelete AND pubtruncate AND NOT pubviaroot AND NOT puballtables", "relkind = 'r'"
	if version >= 15 {
		plain += " AND p.oid NOT IN (SELECT pnpubid FROM pg_publication_namespace)"
		plainTable += " AND prqual IS NULL AND prattrs IS NULL"
	}
	if version >= 18 {
		plain += " AND pubgencols = 's'"
	}
	literals := make([]string, len(names))
	for i, name := range names {
		literals[i] = literal(name)
	}
	return `SELECT pg_current_snapshot(), pubname, concat_ws(' ', p.oid, entries), partitions FROM pg_publication p, LATERAL (
			SELECT string_agg(r.oid || ':' || prrelid, ' ' ORDER BY r.oid), bool_or(relispartition), bool_and(` + plainTable + `)
			FROM pg_publication_rel r JOIN pg_class c ON c.oid = prrelid WHERE prpubid = p.oid) AS t (entries, partitions, plain)
		WHERE pubname IN (` + strings.Join(literals, ", ") + `) AND plain IS NOT false AND ` + plain
}

// refresh replaces the sample with the current state of the named publications. It also works on a replication connection.
func (s *publicationSample) refresh(ctx context.Context, conn *pgconn.PgConn, names []string) error {
	rows, err := querySimple(ctx, conn, sampleQuery(serverVersion(conn), names))
	if err != nil {
		return err
	}
	next := publicationSample{byName: make(map[string]*publicationState, len(rows))}
	for _, row := range rows {
		next.snapshot, err = parseSnapshot(row.at(0))
		if err != nil {
			return err
		}
		state := &publicationState{version: row.at(2), hasPartitions: row.at(3) == "t"}
		state.tables, err = s.tablesOf(row.at(1), state.version)
		if err != nil {
			return err
		}
		next.byName[row.at(1)] = state
	}
	*s = next
	return nil
}

// tablesOf returns the tables in a version of a publication. It parses the version only if the sample has another.
func (s *publicationSample) tablesOf(name, version string) (map[uint32]bool, error) {
	if known := s.byName[name]; known != nil && known.version == version {
		return known.tables, nil
	}
	tables := make(map[uint32]bool)
	for _, entry := range strings.Fields(version)[1:] {
		_, table, _ := strings.Cut(entry, ":")
		oid, err := strconv.ParseUint(table, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("tables of publication %s: %w", name, err)
		}
		tables[uint32(oid)] = true
	}
	return tables, nil
}

// publishes reports whether any of the publications has a table.
func (s *publicationSample) publishes(table uint32) bool {
	for _, state := range s.byName {
		if state.tables[table] {
			return true
		}
	}
	return false
}
