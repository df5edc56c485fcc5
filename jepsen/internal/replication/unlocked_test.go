//go:build full

package replication

import (
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// begin opens a transaction that has run the query.
func (d *db) begin(t *testing.T, query string) (finish func(query string)) {
	tx, err := d.pool.Begin()
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback() }) // it has been committed unless the test has failed
	_, err = tx.Exec(query)
	require.NoError(t, err)
	return func(query string) {
		_, err := tx.Exec(query)
		require.NoError(t, err)
		require.NoError(t, tx.Commit())
	}
}

func TestTransactionsAreOpenAcrossDDLThatLocksNoTable(t *testing.T) {
	cases := []struct{ table, columnType, value, change string }{
		{"label", "mood", "'old'", "ALTER TYPE mood RENAME VALUE 'old' TO 'new'"},
		{"nested_label", "moods", "'{old}'", "ALTER TYPE inner_mood RENAME VALUE 'old' TO 'new'"},
		{"added_field", "grows", "'(1)'", "ALTER TYPE grows ADD ATTRIBUTE b int"},
		{"dropped_field", "shrinks", "'(1,2)'", "ALTER TYPE shrinks DROP ATTRIBUTE a"},
		{"cascaded_field", "loses", "'(1,2)'", "DROP DOMAIN doomed CASCADE"},
		{"row_type", "types.template", "'(1)'", "ALTER TABLE types.template ADD b int"},
		{"moved_type", "moves", "'a'", "ALTER TYPE moves RENAME TO moved; ALTER TYPE moved SET SCHEMA types"},
		{"domain", "short", "'a'", "ALTER DOMAIN short RENAME TO brief; ALTER DOMAIN brief SET DEFAULT 'b'"},
	}
	for _, product := range sized([]product{postgres15}, allSources) {
		t.Run(string(product), func(t *testing.T) {
			t.Parallel()
			c, sink := sharedCluster(t), newDB(t, postgres)
			source, _ := ownServer(t, product) // an open transaction blocks slot creation in all databases
			c.install(t, source).exec(t, `CREATE TYPE mood AS ENUM ('old'); CREATE TYPE inner_mood AS ENUM ('old');
				CREATE DOMAIN moods AS inner_mood[]; CREATE TYPE grows AS (a int); CREATE TYPE shrinks AS (a int, b int);
				CREATE DOMAIN doomed AS int; CREATE TYPE loses AS (a doomed, b int); CREATE SCHEMA types; CREATE TABLE types.template (a int);
				CREATE TYPE moves AS ENUM ('a'); CREATE DOMAIN short AS text`, orders)
			var early, late string
			for _, c := range cases {
				source.exec(t, "CREATE TABLE "+c.table+" (id int PRIMARY KEY, v "+c.columnType+"); INSERT INTO "+c.table+" VALUES (1, "+c.value+")")
				early += "INSERT INTO " + c.table + " SELECT 2, v FROM " + c.table + ";"
				late += "INSERT INTO " + c.table + " SELECT 3, v FROM " + c.table + " WHERE id = 1;"
			}
			f := c.create(t, source, sink, "--table", "public.*")
			f.awaitWatermark(t)

			// One transaction writes the tables before the changes. The other is as old, and writes them only afterwards.
			finishEarly, finishLate := source.begin(t, early), source.begin(t, "UPDATE orders SET v = 'open'")
			for _, c := range cases {
				source.exec(t, "SET lock_timeout = '1min'", c.change)
			}
			finishEarly("SELECT")
			finishLate(late)
			f.awaitWatermark(t)
			f.awaitHealth(t, "ok")
			for _, c := range cases {
				rows := "SELECT id, v::text FROM " + c.table + " ORDER BY id"
				require.Equal(t, source.rows(t, rows), sink.rows(t, rows), c.change)
			}
		})
	}
}

func TestAFillValueIsRespelledInItsOwnTransaction(t *testing.T) {
	c, source, sink := pair(t, orders, ordersAs("other"), "CREATE TYPE mood AS ENUM ('old'); CREATE TYPE pair AS (a int)")
	f := c.create(t, source, sink, "--table", "public.*")
	f.awaitEqual(t)
	source.exec(t, "ALTER TABLE orders ADD m mood DEFAULT 'old'; ALTER TYPE mood RENAME VALUE 'old' TO 'new'",
		"ALTER TABLE other ADD p pair DEFAULT '(1)'; ALTER TYPE pair ADD ATTRIBUTE b int")
	f.awaitWatermark(t)
	f.awaitHealth(t, "ok")
	require.Equal(t, "new (1,)", sink.value(t, "SELECT DISTINCT m || ' ' || p FROM orders, other"))
}

func TestATransactionIsOpenAcrossTheRenameOfASchema(t *testing.T) {
	t.Parallel()
	c, sink := sharedCluster(t), newDB(t, postgres)
	source, _ := ownServer(t, postgres15)
	c.install(t, source).exec(t, "CREATE SCHEMA before", ordersAs("before.t"))
	f := c.create(t, source, sink, "--table", "before.t")
	f.awaitWatermark(t)
	finish := source.begin(t, "INSERT INTO before.t VALUES (3, 'early')")
	source.exec(t, "ALTER SCHEMA before RENAME TO after")
	f.awaitWatermark(t)
	finish("INSERT INTO after.t VALUES (4, 'late')")
	source.exec(t, "INSERT INTO after.t VALUES (5, 'later')")
	f.awaitWatermark(t)
	require.Equal(t, "a b early late later", sink.value(t, "SELECT string_agg(v, ' ' ORDER BY id) FROM after.t"))
}

func TestACopyHasOnlyFlushedCommits(t *testing.T) {
	t.Parallel()
	c, sink := sharedCluster(t), newDB(t, postgres)
	source, _ := ownServer(t, postgres15)
	c.install(t, source).exec(t, orders, "ALTER SYSTEM SET autovacuum = off", "ALTER SYSTEM SET bgwriter_lru_maxpages = 0",
		"SELECT pg_reload_conf()")
	f := c.create(t, source, sink, "--table", "orders")
	f.awaitEqual(t)

	// An open writer holds the copy back until its asynchronous commit, which the suspended WAL writer cannot flush.
	finish := source.begin(t, "SET LOCAL synchronous_commit = off; LOCK orders IN ROW EXCLUSIVE MODE")
	sink.exec(t, "DELETE FROM orders") // the copy is then not staged; the request for a swap would flush the WAL by itself
	c.run(t, "table", "copy", f.name, "--table", "orders")
	sink.await(t, "SELECT count(*) FROM weir_gaps", "1")
	source.await(t, "SELECT count(*) > 0 FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND query LIKE '%pid IS NULL%'", "true")
	walWriter, err := strconv.Atoi(source.value(t, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'"))
	require.NoError(t, err)
	require.NoError(t, syscall.Kill(walWriter, syscall.SIGSTOP))
	defer syscall.Kill(walWriter, syscall.SIGCONT) //nolint:errcheck // the server is about to be stopped
	finish("INSERT INTO orders VALUES (3, pg_current_wal_insert_lsn())")

	sink.await(t, "SELECT count(*) FROM orders", "3")
	require.Equal(t, "true", source.value(t, "SELECT pg_current_wal_flush_lsn() > v::pg_lsn FROM orders WHERE id = 3"))
}
