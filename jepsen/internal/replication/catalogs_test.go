//go:build full

package replication

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// setTriggers returns a statement that puts all event triggers into a state.
func setTriggers(state string) string {
	return "DO $$ DECLARE t name; BEGIN FOR t IN SELECT evtname FROM pg_event_trigger LOOP EXECUTE format('ALTER EVENT TRIGGER %I " +
		state + "', t); END LOOP; END $$"
}

// unlogged returns one transaction that the event triggers do not see.
func unlogged(statements string) string {
	return setTriggers("DISABLE") + "; " + statements + "; " + setTriggers("ENABLE ALWAYS")
}

// requireEqualAfterWait does not retry the comparison, because `changefeed wait` promises its result.
func (f *feed) requireEqualAfterWait(t *testing.T, tables ...string) {
	t.Helper()
	f.wait(t)
	require.NoError(t, compare(f.source, f.sink, tables...))
	f.requireVerified(t)
}

// awaitConcern relies on the reconciliation in the background, which has to degrade health within a minute.
func (f *feed) awaitConcern(t *testing.T, table, reason string) (found concern) {
	t.Helper()
	eventually(t, time.Minute, func() error {
		for _, found = range f.concerns(t) {
			if found.Table == table && found.Reason == reason {
				return nil
			}
		}
		return fmt.Errorf("%s has no concern %s: %+v", table, reason, f.concerns(t))
	})
	// The same reconciliation may have repaired other tables, and their copies outrank this concern until they end.
	require.NotEqual(t, "ok", f.status(t).Health)
	f.awaitHealth(t, "degraded")
	return found
}

// dropMissing does what Weir leaves to the user for tables that were dropped or renamed without a trace in the log.
func (f *feed) dropMissing(t *testing.T, tables ...string) {
	t.Helper()
	for _, table := range tables {
		f.awaitHealth(t, "degraded")
		f.follow(t, f.awaitConcern(t, "public."+table, "UNKNOWN_TABLE").Command)
		f.sink.exec(t, "DROP TABLE "+table) // this fails if Weir has dropped or renamed it
	}
}

func TestRenamesDoNotChangeWhichTablesAreSelected(t *testing.T) {
	c, source, sink := pair(t, ordersAs("y"), ordersAs("named"), ordersAs("p_one"), ordersAs("x"), "UPDATE x SET v = 'secret'")
	f := c.create(t, source, sink, tableFlags("y", "named", "p_*")...)
	f.wait(t)
	source.exec(t, "ALTER TABLE x RENAME TO z; ALTER TABLE y RENAME TO x", "INSERT INTO x VALUES (3, 'c')",
		"ALTER TABLE named RENAME TO p_two", "ALTER TABLE p_two RENAME TO outside", "INSERT INTO outside VALUES (3, 'c')")
	f.requireEqualAfterWait(t, "x", "outside", "p_one")
	sink.requireTables(t, "x", "outside", "p_one")

	source.exec(t, "ALTER TABLE x RENAME TO retired; ALTER TABLE z RENAME TO x")
	f.requireEqualAfterWait(t, "retired")
	sink.requireTables(t, "retired", "outside", "p_one")
	f.follow(t, f.awaitConcern(t, "public.x", "TABLE_NOT_REPLICATED").Command)
	f.requireEqualAfterWait(t)
	f.awaitHealth(t, "ok")
}

func TestChangesThatBypassTheEventTriggersAreRepaired(t *testing.T) {
	ways := map[product]func(string) string{
		postgres15: unlogged,
		postgres18: func(statements string) string { return "SET LOCAL event_triggers = off; " + statements },
	}
	for _, product := range sized([]product{postgres15}, allSources) {
		t.Run(string(product), func(t *testing.T) {
			t.Parallel()
			source := sharedCluster(t).install(t, newDB(t, product))
			source.exec(t, ordersAs("rewritten"), ordersAs("renamed"), ordersAs("dropped"), ordersAs("widened"), ordersAs("vacuumed"),
				ordersAs("narrowed"), "CREATE TYPE mood AS ENUM ('old'); CREATE TABLE labeled (id int PRIMARY KEY, m mood DEFAULT 'old')",
				"INSERT INTO labeled VALUES (1)")
			f := sharedCluster(t).create(t, source, newDB(t, postgres), "--table", "public.*")
			f.wait(t)
			const version = "SELECT min(xmin::text) FROM vacuumed"
			before := f.sink.value(t, version)
			source.exec(t, "VACUUM FULL vacuumed", ways[product](`ALTER TABLE rewritten ALTER v TYPE text USING v || '!';
				ALTER TABLE renamed RENAME TO other; DROP TABLE dropped; ALTER TABLE widened ADD n int DEFAULT 7; ALTER TABLE narrowed DROP v;
				ALTER TYPE mood RENAME VALUE 'old' TO 'new'; `+ordersAs("created")))
			f.dropMissing(t, "renamed", "dropped")
			f.run(t, "table", "add", f.name, "--table", "other")
			f.requireEqualAfterWait(t)
			f.awaitHealth(t, "ok")
			require.Equal(t, before, f.sink.value(t, version), "a vacuum has caused a copy")

			source.exec(t, "INSERT INTO other VALUES (3); INSERT INTO created VALUES (3)", "ALTER TABLE widened RENAME n TO m")
			f.requireEqualAfterWait(t)
		})
	}
}

func TestAMissedTableJoinsWithoutACommand(t *testing.T) {
	c, source, sink := pair(t, orders, ordersAs("left_out"))
	f := c.create(t, source, sink, "--table", "public.*")
	f.wait(t)
	c.run(t, "table", "drop", f.name, "--table", "left_out")
	source.exec(t, unlogged(ordersAs("missed")))
	eventually(t, time.Minute, func() error { return compare(source, sink, "missed") })
	f.wait(t)
	require.NotContains(t, c.run(t, "table", "list", f.name), "left_out")
}

func TestParentsReturnTheSourcesRows(t *testing.T) {
	c, source, _ := pair(t, ordersAs("base"), "CREATE TABLE old_child (PRIMARY KEY (id)) INHERITS (base); INSERT INTO old_child VALUES (3)",
		`CREATE TABLE tree (id int PRIMARY KEY, v int) PARTITION BY RANGE (id); CREATE TABLE low PARTITION OF tree FOR VALUES FROM (0) TO (5);
		CREATE TABLE high PARTITION OF tree FOR VALUES FROM (5) TO (9); INSERT INTO tree VALUES (1), (7)`)
	f := c.create(t, source, dumpedSink(t, source), "--table", "public.*")
	requireEqualParents := func() {
		t.Helper()
		f.requireEqualAfterWait(t)
		const query = "SELECT id FROM base UNION ALL SELECT -id FROM tree ORDER BY 1"
		require.Equal(t, source.rows(t, query), f.sink.rows(t, query))
	}
	requireEqualParents()
	source.exec(t, "CREATE TABLE new_child (PRIMARY KEY (id)) INHERITS (base); INSERT INTO new_child VALUES (4)", "ALTER TABLE old_child NO INHERIT base")
	f.sink.exec(t, "ALTER TABLE tree DETACH PARTITION low")
	requireEqualParents()

	f.pause(t)
	source.exec(t, "DROP TABLE high", "ALTER TABLE tree ALTER v TYPE text USING 'x'", "ALTER TABLE base ADD n int DEFAULT 1")
	c.run(t, "changefeed", "resume", f.name, "--recopy")
	f.dropMissing(t, "high")
	requireEqualParents()
}

func TestTamperingAtTheSinkIsRepairedOrReported(t *testing.T) {
	c, source, sink := pair(t, ordersAs("emptied"), ordersAs("dropped"), ordersAs("fragile"), ordersAs("viewed"))
	f := c.create(t, source, sink, "--table", "public.*")
	f.wait(t)
	sink.exec(t, "TRUNCATE emptied; DROP TABLE dropped")
	f.requireEqualAfterWait(t)

	sink.exec(t, "ALTER TABLE fragile SET UNLOGGED; CREATE VIEW report AS TABLE viewed")
	source.exec(t, "DROP TABLE viewed")
	v := f.verify(t)
	require.Equal(t, 3, v.exitCode)
	require.Equal(t, "SCHEMA_MISMATCH", v.table(t, "fragile").Reason)
	require.Equal(t, "REPLICA_LEFT_OVER", v.table(t, "viewed").Reason)
	require.Contains(t, []string{"SCHEMA_MISMATCH", "REPLICA_LEFT_OVER"}, c.rejected(t, "changefeed", "wait", f.name).Reason)

	sink.exec(t, f.awaitConcern(t, "public.fragile", "SCHEMA_MISMATCH").Statement,
		"DROP VIEW report", f.awaitConcern(t, "public.viewed", "REPLICA_LEFT_OVER").Statement)
	f.requireEqualAfterWait(t)
	f.awaitHealth(t, "ok")
}

func TestAnUnloggedReplicaIsRejected(t *testing.T) {
	c, source, sink := pair(t, orders)
	sink.exec(t, "CREATE UNLOGGED TABLE orders (id int PRIMARY KEY, v text)")
	_, create := c.plan(source, sink, "--table", "orders")
	require.Contains(t, c.rejected(t, create...).Message, "SET LOGGED")
}

func TestANewCopyKeepsTheColumnsThatOnlyTheSinkHas(t *testing.T) {
	parallelWide(t)
	source := sharedCluster(t).install(t, newDB(t, postgres15))
	source.exec(t, orders)
	feeds := fanOut(t, source, sized([]product{postgres, mariadb, sqlite}, allSinks), "--table", "orders")
	for _, f := range feeds {
		f.wait(t)
		f.sink.exec(t, "ALTER TABLE orders ADD note varchar(9) DEFAULT 'default'", "UPDATE orders SET note = 'mine'")
	}
	source.exec(t, "ALTER TABLE orders ADD token uuid DEFAULT gen_random_uuid(); DELETE FROM orders WHERE id = 1; INSERT INTO orders VALUES (3)")
	requireNotes := func(f *feed) {
		f.wait(t)
		require.Equal(t, [][]string{{"2", "mine"}, {"3", "default"}}, f.sink.rows(t, "SELECT id, note FROM orders ORDER BY id"), f.sink.product)
		f.requireVerified(t)
	}
	for _, f := range feeds {
		requireNotes(f)
		f.run(t, "table", "copy", f.name, "--table", "orders")
	}
	for _, f := range feeds {
		requireNotes(f)
	}
}

func TestAStagingTableIsNeverPublished(t *testing.T) {
	c, source, sink := pair(t, "CREATE SCHEMA app", ordersAs("app.orders"))
	f := c.create(t, source, sink, "--table", "app.*")
	f.wait(t)
	sink.exec(t, `CREATE PUBLICATION downstream FOR TABLES IN SCHEMA app; CREATE TABLE created (place text);
		CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO public.created
			SELECT schema_name FROM pg_event_trigger_ddl_commands() WHERE object_type = 'table' AND object_identity ~ 'weir_copy'; END $$;
		CREATE EVENT TRIGGER note ON ddl_command_end EXECUTE FUNCTION note(); ALTER EVENT TRIGGER note ENABLE ALWAYS`)
	source.exec(t, "ALTER TABLE app.orders ADD token uuid DEFAULT gen_random_uuid()")
	f.requireEqualAfterWait(t, "app.orders")
	require.Equal(t, "weir_staging", sink.value(t, "SELECT DISTINCT place FROM created"))
}

func TestARenamedLabelLeavesNoOldSpelling(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	source, _ := ownServer(t, postgres15) // an open transaction blocks slot creation in all databases
	c.install(t, source).exec(t, "CREATE TYPE mood AS ENUM ('old')", ordersAs("filled"),
		`CREATE TABLE tree (id int, m mood, PRIMARY KEY (id, m)) PARTITION BY LIST (m); CREATE TABLE leaf PARTITION OF tree FOR VALUES IN ('old');
		CREATE TABLE keyed (m mood PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (2 * n) STORED); INSERT INTO tree VALUES (1, 'old')`)
	f := c.create(t, source, newDB(t, sqlite), "--table", "public.*")
	f.wait(t)
	finish := source.begin(t, "ALTER TABLE filled ADD m mood DEFAULT 'old'; INSERT INTO tree VALUES (2, 'old')")
	f.pause(t)
	source.exec(t, "INSERT INTO keyed VALUES ('old', 1)", "ALTER TYPE mood RENAME VALUE 'old' TO 'new'")
	finish("SELECT")
	c.run(t, "changefeed", "resume", f.name)
	f.requireEqualAfterWait(t)
}

func TestVerifyComparesStorageClasses(t *testing.T) {
	c, source, _ := pair(t, `CREATE TABLE t (id int PRIMARY KEY, s text, b bytea, f bool);
		INSERT INTO t SELECT n, 'text', '', true FROM generate_series(1, 4) n`)
	f := c.create(t, source, newDB(t, sqlite), "--table", "t")
	f.wait(t)
	f.sink.exec(t, "UPDATE t SET s = CAST(s AS blob) WHERE id = 1; UPDATE t SET b = '' WHERE id = 2; UPDATE t SET f = 't' WHERE id = 3")
	v := f.verify(t)
	require.Equal(t, 3, v.table(t, "t").Changed)
	f.requireVerified(t, "--repair")
}

func TestVerifyBlamesTheSourceForItsOwnError(t *testing.T) {
	c, source, sink := pair(t, orders)
	f := c.create(t, source.role(t, "REPLICATION IN ROLE pg_read_all_data"), sink, "--table", "orders")
	f.wait(t)
	source.exec(t, "ALTER TABLE orders ENABLE ROW LEVEL SECURITY")
	v := f.verify(t)
	require.Equal(t, "SOURCE_ACCESS_DENIED", v.table(t, "orders").Reason)
}
