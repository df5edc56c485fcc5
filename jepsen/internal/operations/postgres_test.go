//go:build nightly

package operations

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/internal/link"
)

// postgres is a server for sources and sinks.
type postgres struct {
	t       *testing.T
	server  *database.Server
	address string
}

func startPostgres(t *testing.T) *postgres {
	server, err := database.Start(t.Context(), database.Logical)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	relay, err := link.Listen(databaseHost+":5432", database.Database{Port: server.Port}.Address())
	require.NoError(t, err)
	return &postgres{t: t, server: server, address: relay.Address()}
}

func (p *postgres) uri(name string) string {
	return "postgres://weir@" + p.address + "/" + name + "?sslmode=disable"
}

func (p *postgres) create(name string) *sql.DB {
	d, err := p.server.Create(p.t.Context(), name)
	require.NoError(p.t, err)
	db, err := d.Open()
	require.NoError(p.t, err)
	return db
}

// column returns the result of a query with one column.
func column(t require.TestingT, db *sql.DB, query string) (values []string) {
	rows, err := db.Query(query)
	require.NoError(t, err, query)
	defer func() { require.NoError(t, rows.Close()) }()
	for rows.Next() {
		var value string
		require.NoError(t, rows.Scan(&value))
		values = append(values, value)
	}
	require.NoError(t, rows.Err())
	return values
}

func userTables(t require.TestingT, db *sql.DB) []string {
	return column(t, db, `SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tablename NOT LIKE 'weir\_%' ORDER BY 1`)
}

// pair is the source NAME and the sink NAME_copy of the changefeed NAME.
type pair struct {
	t            *testing.T
	name         string
	source, sink *sql.DB
}

func (p *postgres) newPair(name string, tables ...string) *pair {
	d := &pair{t: p.t, name: name, source: p.create(name), sink: p.create(name + "_copy")}
	for _, table := range tables {
		d.createTable(table)
	}
	return d
}

func (d *pair) createTable(table string) {
	d.exec("CREATE TABLE "+table+" (id int PRIMARY KEY, version int)", "INSERT INTO "+table+" SELECT n, 0 FROM generate_series(1, 100) n")
}

func (d *pair) exec(statements ...string) {
	for _, statement := range statements {
		_, err := d.source.Exec(statement)
		require.NoError(d.t, err, statement)
	}
}

// change updates, inserts and deletes rows of every source table. No later change would repair a missed delete.
func (d *pair) change() {
	for _, table := range userTables(d.t, d.source) {
		d.exec("UPDATE "+table+" SET version = version + 1 WHERE id % 10 = 0",
			"INSERT INTO "+table+" SELECT coalesce(max(id), 0) + generate_series(1, 2), 0 FROM "+table,
			"DELETE FROM "+table+" WHERE id = (SELECT min(id) FROM "+table+")")
	}
}

// verify changes the source, waits until the sink has the same tables and rows, and returns the number of rows.
func (d *pair) verify() (rows int) {
	d.t.Helper()
	d.change()
	eventually(d.t, func(_ context.Context, t *assert.CollectT) {
		rows = 0
		tables := userTables(t, d.source)
		require.Equal(t, tables, userTables(t, d.sink), d.name)
		for _, table := range tables {
			query := "SELECT to_jsonb(t)::text FROM " + table + " t ORDER BY id"
			want := column(t, d.source, query)
			require.Equal(t, want, column(t, d.sink, query), "%s: table %s", d.name, table)
			rows += len(want)
		}
	})
	return rows
}

// awaitSlotAdvance waits until the source has released all WAL written so far.
func (d *pair) awaitSlotAdvance() {
	d.t.Helper()
	d.verify()
	lsn := column(d.t, d.source, "SELECT pg_current_wal_lsn()::text")[0]
	d.verify()
	eventually(d.t, func(_ context.Context, t *assert.CollectT) {
		require.Len(t, column(t, d.source,
			"SELECT slot_name FROM pg_replication_slots WHERE database = current_database() AND NOT temporary AND confirmed_flush_lsn > '"+lsn+"'"), 1)
	})
}
