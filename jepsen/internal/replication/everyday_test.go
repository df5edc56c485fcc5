//go:build full

package replication

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// pair returns the shared cluster, a source with the event triggers and the given contents, and an empty PostgreSQL sink.
func pair(t *testing.T, queries ...string) (c *testCluster, source, sink *db) {
	t.Parallel()
	c = sharedCluster(t)
	source = c.install(t, newDB(t, postgres15))
	source.exec(t, queries...)
	return c, source, newDB(t, postgres)
}

const orders = "CREATE TABLE orders (id int PRIMARY KEY, v text); INSERT INTO orders VALUES (1, 'a'), (2, 'b')"

func (d *db) requireTables(t *testing.T, want ...string) {
	t.Helper()
	layouts, err := d.layouts()
	require.NoError(t, err)
	var got []string
	for name := range layouts {
		got = append(got, name)
	}
	require.ElementsMatch(t, want, got)
}

func TestEverydayDDLStopsNothing(t *testing.T) {
	c, source, sink := pair(t, orders)
	f := c.create(t, source, sink, "--table", "orders", "--new-tables", "add")
	f.awaitEqual(t)
	source.exec(t,
		"CREATE TABLE request_log (at timestamptz, line text)", "INSERT INTO request_log VALUES (now(), 'GET /')",
		"CREATE TABLE orders_backup AS SELECT * FROM orders",
		"CREATE TABLE events (id int, day date, PRIMARY KEY (id, day)) PARTITION BY RANGE (day)",
		"CREATE TABLE events_12 PARTITION OF events FOR VALUES FROM ('2026-12-01') TO ('2027-01-01')",
		"DO $$ BEGIN EXECUTE 'CREATE TABLE made_by_function (id int PRIMARY KEY)'; END $$",
		"ALTER TABLE orders ADD COLUMN a int; ALTER TABLE orders ADD COLUMN b int",
		"ALTER TABLE orders ADD COLUMN created_at timestamptz NOT NULL DEFAULT now()",
		"INSERT INTO orders (id) VALUES (3); INSERT INTO events VALUES (1, '2026-12-24'); INSERT INTO made_by_function VALUES (1)")
	f.awaitEqual(t, "orders", "events_12", "made_by_function")
	for _, table := range []string{"request_log", "orders_backup"} {
		require.Equal(t, "NO_PRIMARY_KEY", f.awaitSkipped(t, table).Reason)
	}
	f.await(t, func(s status) error {
		if s.Health != "degraded" {
			return fmt.Errorf("the health is %s", s.Health)
		}
		return nil
	})
	require.Contains(t, c.run(t, "changefeed", "get", f.name), "request_log")

	source.exec(t, "UPDATE request_log SET line = 'GET /a'", "DELETE FROM orders_backup WHERE id = 1",
		"ALTER TABLE request_log ADD id serial PRIMARY KEY", "DROP TABLE orders_backup")
	f.awaitEqual(t)
}

func TestForeignRowsAtTheSink(t *testing.T) {
	c, source, sink := pair(t, orders, "CREATE TABLE merged (LIKE orders INCLUDING ALL); INSERT INTO merged TABLE orders")
	for _, table := range []string{"orders", "merged", "later"} {
		sink.exec(t, "CREATE TABLE "+table+" (id int PRIMARY KEY, v text); INSERT INTO "+table+" VALUES (1, 'mine'), (777, 'mine')")
	}
	const mine = "SELECT count(*) FILTER (WHERE v = 'mine') || ' of ' || count(*) FROM "
	_, command := c.plan(source, sink, "--table", "orders")
	r := c.rejected(t, command...)
	require.Equal(t, "SINK_HAS_ROWS", r.Reason)
	require.Contains(t, r.Message, "--existing-rows")
	require.Equal(t, "2 of 2", sink.value(t, mine+"orders"))

	f := c.create(t, source, sink, "--table", "orders", "--existing-rows", "replace", "--new-tables", "add")
	f.awaitEqual(t, "orders")

	require.Equal(t, "SINK_HAS_ROWS", c.rejected(t, "table", "add", f.name, "--table", "merged").Reason)
	c.run(t, "table", "add", f.name, "--table", "merged", "--existing-rows", "merge")
	sink.await(t, mine+"merged", "1 of 3")

	source.exec(t, strings.ReplaceAll(orders, "orders", "later"))
	skip := f.awaitSkipped(t, "later")
	require.Equal(t, "SINK_HAS_ROWS", skip.Reason)
	require.Equal(t, "2 of 2", sink.value(t, mine+"later"))
	f.follow(t, skip.Detail)
	f.awaitEqual(t, "later")
}

func TestPreloadedTableStartsNow(t *testing.T) {
	c, source, sink := pair(t, orders)
	sink.exec(t, orders, "UPDATE orders SET v = 'not copied' WHERE id = 2")
	c.create(t, source, sink, "--table", "orders", "--start", "now")
	source.exec(t, "UPDATE orders SET v = 'streamed' WHERE id = 1")
	sink.await(t, "SELECT string_agg(v, ', ' ORDER BY id) FROM orders", "streamed, not copied")
}

func TestTableCopyRepairsOneTable(t *testing.T) {
	c, source, sink := pair(t, orders, strings.ReplaceAll(orders, "orders", "other"))
	f := c.create(t, source, sink, "--table", "orders,at=2", "--table", "other")
	f.awaitEqual(t)
	sink.exec(t, "DELETE FROM orders WHERE id = 1; INSERT INTO orders VALUES (9, 'stray'); UPDATE other SET v = 'untouched'")
	c.run(t, "table", "copy", f.name, "--table", "orders")
	f.awaitEqual(t, "orders")
	require.Equal(t, "untouched", sink.value(t, "SELECT DISTINCT v FROM other"))

	// A table that is added again must lose the rows that were deleted in between.
	c.run(t, "table", "drop", f.name, "--table", "orders")
	source.exec(t, "UPDATE orders SET id = 100 WHERE id = 2")
	eventually(t, waitLimit, func() error { // the drop completes in the background
		_, err := c.try(t, "table", "add", f.name, "--table", "orders")
		return err
	})
	f.awaitEqual(t, "orders")
}

func TestScopeFlags(t *testing.T) {
	table := func(name string) string { return strings.ReplaceAll(orders, "orders", name) }
	c, source, sink := pair(t, orders, table("tmp_a"), "CREATE SCHEMA audit", table("audit.log"))
	following := c.create(t, source, sink, "--table", "public.*", "--exclude", "public.tmp_*")
	fixed := c.create(t, source, newDB(t, sqlite), "--table", "orders", "--new-tables", "ignore")
	empty, command := c.plan(source, newDB(t, sqlite), "--new-tables", "ignore")
	out, err := c.command(c.cli, command...).CombinedOutput()
	empty.removeLater(t)
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "audit.log", "a changefeed without tables lists those of the source")

	source.exec(t, table("tmp_b"), table("fresh"), "DELETE FROM orders WHERE id = 1")
	following.awaitWatermark(t)
	following.awaitEqual(t, "orders", "fresh")
	sink.requireTables(t, "orders", "fresh")
	fixed.awaitWatermark(t)
	fixed.awaitEqual(t, "orders")
	fixed.sink.requireTables(t, "orders")
}

func TestCleanup(t *testing.T) {
	c, source, sink := pair(t, orders)
	kept, cleaned := c.create(t, source, newDB(t, postgres), "--table", "orders"), c.create(t, source, sink, "--table", "orders")
	kept.awaitEqual(t)
	cleaned.awaitEqual(t)
	require.Equal(t, "SLOT_IN_USE", c.rejected(t, "source", "uninstall", source.uri).Reason)

	out, err := c.command(c.cli, "changefeed", "remove", kept.name, "--timeout", commandTimeout).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "weir_", "remove lists what it leaves")
	require.NoError(t, compare(source, kept.sink))

	c.run(t, "changefeed", "remove", cleaned.name, "--clean")
	require.NoError(t, compare(source, sink), "the replicated tables belong to the user")
	const metadata = "SELECT (SELECT count(*) FROM weir_fence WHERE released = 0) + (SELECT count(*) FROM weir_tables) > 0"
	require.Equal(t, "true", kept.sink.value(t, metadata))
	require.Equal(t, "false", sink.value(t, metadata))

	source.await(t, "SELECT count(*) FROM pg_replication_slots WHERE database = current_database()", "0")
	c.run(t, "source", "uninstall", source.uri)
	require.Empty(t, source.rows(t, `SELECT evtname FROM pg_event_trigger UNION SELECT pubname FROM pg_publication
		UNION SELECT nspname FROM pg_namespace WHERE nspname LIKE 'weir%'`))
	source.exec(t, "ALTER TABLE orders DROP CONSTRAINT orders_pkey", "UPDATE orders SET v = 'c'")
}

func TestBlockedCreateNamesTheBackend(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	source, _ := ownServer(t, postgres15) // an open transaction blocks slot creation in all databases
	c.install(t, source).exec(t, orders)
	tx, err := source.pool.Begin()
	require.NoError(t, err)
	var pid string
	require.NoError(t, tx.QueryRow("INSERT INTO orders VALUES (3, 'open') RETURNING pg_backend_pid()").Scan(&pid))

	sink := newDB(t, postgres)
	_, command := c.plan(source, sink, "--table", "orders", "--timeout", "20s")
	out, err := c.command(c.cli, command...).CombinedOutput()
	require.Error(t, err, "%s", out)
	require.Regexp(t, `\b`+pid+`\b`, string(out))
	require.NoError(t, tx.Commit())
	c.create(t, source, newDB(t, postgres), "--table", "orders").awaitEqual(t)
}
