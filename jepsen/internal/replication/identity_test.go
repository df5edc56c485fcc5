//go:build full

package replication

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

// manyRows defines a table with more rows than the first page of a comparison has.
func manyRows(name string) string {
	return fmt.Sprintf("CREATE TABLE %[1]s (id int PRIMARY KEY, v text); INSERT INTO %[1]s SELECT n, 'a' FROM generate_series(1, 1500) n", name)
}

// lastCopy returns text that changes whenever a barrier copies a table again, or truncates it.
func (f *feed) lastCopy(t *testing.T, table string) string {
	registration := f.sink.value(t, "SELECT key_columns FROM weir_tables WHERE source_table = '"+table+"'")
	_, after, _ := strings.Cut(registration, `"rewritten_at"`)
	return after
}

func TestAReplacedReplicaIsCopiedAndARewrittenOneIsNot(t *testing.T) {
	parallelWide(t)
	source := sharedCluster(t).install(t, newDB(t, postgres15))
	source.exec(t, manyRows("restored"), manyRows("outdated"), manyRows("nulled"), manyRows("emptied"), manyRows("compacted"))
	feeds := fanOut(t, source, sized([]product{postgres, mariadb, sqlite}, allSinks), "--table", "public.*")
	for _, f := range feeds {
		f.wait(t)
	}
	// Each of the two dumps differs from the source in only its last row.
	for _, f := range feeds {
		f.sink.exec(t, "CREATE TABLE dump (id int PRIMARY KEY, v text)", "INSERT INTO dump SELECT * FROM restored WHERE id < 1500",
			"DROP TABLE restored", "ALTER TABLE dump RENAME TO restored",
			"CREATE TABLE dump (id int PRIMARY KEY, v text)", "INSERT INTO dump SELECT * FROM outdated", "INSERT INTO dump VALUES (1501, 'deleted')",
			"DROP TABLE outdated", "ALTER TABLE dump RENAME TO outdated",
			"ALTER TABLE nulled DROP COLUMN v", "ALTER TABLE nulled ADD COLUMN v text", f.sink.truncate("emptied"))
	}
	source.exec(t, "UPDATE emptied SET v = 'b' WHERE id = 700")
	for _, f := range feeds {
		f.wait(t)
		require.NoError(t, compare(source, f.sink), f.sink.product)
		f.sink.exec(t, f.sink.compact("compacted"))
	}
	for _, f := range feeds {
		f.wait(t)
		require.Empty(t, f.lastCopy(t, "compacted"), f.sink.product)
		require.NotEmpty(t, f.lastCopy(t, "restored"), f.sink.product)
		require.Equal(t, "ok", f.status(t).Health, f.sink.product)
	}
}

func (d *db) truncate(table string) string {
	if d.product == sqlite {
		return "DELETE FROM " + table
	}
	return "TRUNCATE " + table
}

// compact returns a statement that rewrites a table without changing its rows.
func (d *db) compact(table string) string {
	switch {
	case d.product == sqlite:
		return "VACUUM"
	case d.product.isMySQL():
		return "OPTIMIZE TABLE " + table
	default:
		return "VACUUM FULL " + table
	}
}

func TestHealthIsNotOKUntilAVerificationHasPassed(t *testing.T) {
	c, source, sink := pair(t, orders)
	f := c.create(t, source, sink, "--table", "orders")
	f.wait(t)
	unlock := source.begin(t, "SET LOCAL synchronous_commit = off; LOCK TABLE orders")
	sink.exec(t, "VACUUM FULL orders")
	_, err := f.try(t, "changefeed", "wait", f.name, "--for", "4s")
	require.Error(t, err)
	f.awaitConcern(t, "public.orders", "REPLICA_UNVERIFIED")
	unlock("SELECT")
	f.wait(t)
	require.Equal(t, "ok", f.status(t).Health)
}

func TestANewLeaderKeepsReportingADifference(t *testing.T) {
	t.Parallel()
	c := ownCluster(t, process.Weir(t))
	source, sink := c.install(t, newDB(t, postgres15)), newDB(t, postgres)
	source.exec(t, orders)
	f := c.create(t, source, sink, "--table", "orders")
	f.wait(t)
	sink.exec(t, "ALTER TABLE orders SET UNLOGGED")
	_, err := f.try(t, "changefeed", "wait", f.name)
	require.Error(t, err)
	before := f.awaitConcern(t, "public.orders", "SCHEMA_MISMATCH")
	elect := func() {
		server := c.Processes()[0]
		server.Stop(waitLimit)
		require.NoError(t, server.Start())
		c.awaitAgents(t)
	}
	f.pause(t) // so that the new leader cannot find it again
	elect()
	require.Contains(t, f.concerns(t), before)
	f.run(t, "changefeed", "resume", f.name)
	for range 20 {
		require.NotEqual(t, "ok", f.status(t).Health)
	}
	sink.exec(t, before.Statement)
	f.wait(t)
	require.Equal(t, "ok", f.status(t).Health)
}

func TestAReloadedReplicaIsCopiedWhereTheCatalogHidesThat(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	source, sink := c.install(t, newDB(t, postgres15)), newDB(t, sqlite)
	source.exec(t, manyRows("t"))
	f := c.create(t, source, sink, "--table", "t")
	f.wait(t)
	source.exec(t, "UPDATE t SET v = 'b' WHERE id = 1400")
	f.wait(t)
	sink.exec(t, "BEGIN IMMEDIATE; CREATE TEMP TABLE dump AS SELECT id, 'a' FROM t; DELETE FROM t; INSERT INTO t SELECT * FROM dump; COMMIT")
	f.requireEqualAfterWait(t)
}

func TestRowsThatTheUserHasChosenSurviveAVerification(t *testing.T) {
	c, source, sink := pair(t, ordersAs("merged"), ordersAs("partial"))
	sink.exec(t, "CREATE TABLE merged (id int PRIMARY KEY, v text); INSERT INTO merged VALUES (9, 'kept')")
	merged := c.create(t, source, sink, "--table", "merged", "--existing-rows", "merge", "--new-tables", "ignore")
	partial := c.create(t, source, sink, "--table", "partial", "--start", "now", "--new-tables", "ignore")
	source.exec(t, "INSERT INTO partial VALUES (3)")
	merged.wait(t)
	partial.wait(t)
	sink.exec(t, "VACUUM FULL merged, partial")
	merged.wait(t)
	partial.wait(t)
	require.Equal(t, "ok", merged.status(t).Health)
	partial.awaitConcern(t, "public.partial", "REPLICA_DIFFERS")
	require.Equal(t, "3 1", sink.value(t, "SELECT (SELECT count(*) FROM merged) || ' ' || (SELECT count(*) FROM partial)"))
}

func TestChangesThatHideBesideLoggedOnesAreRepaired(t *testing.T) {
	t.Parallel()
	source := sharedCluster(t).install(t, newDB(t, postgres18))
	source.exec(t, ordersAs("rewritten"), ordersAs("absent"), ordersAs("widened"),
		"CREATE TYPE mood AS ENUM ('a'); CREATE TABLE named (id int PRIMARY KEY, m mood); CREATE TABLE refused (id int PRIMARY KEY, r regclass[])")
	sink := newDB(t, postgres)
	_, create := sharedCluster(t).plan(source, sink, "--table", "public.*")
	require.Equal(t, "CHANGE_UNDETECTED", sharedCluster(t).rejected(t, create...).Reason)
	source.exec(t, "DROP TABLE refused")
	f := sharedCluster(t).create(t, source, sink, "--table", "public.*")
	require.Equal(t, 1, strings.Count(f.run(t, "changefeed", "check", f.name), "CHANGE_UNDETECTED"))
	f.wait(t)
	publication := source.value(t, "SELECT pubname FROM pg_publication")
	source.exec(t, "ALTER TABLE rewritten ADD n int; SET LOCAL event_triggers = off; ALTER TABLE rewritten ALTER v TYPE text USING v || '!'",
		"ALTER TABLE widened ALTER id TYPE bigint",
		"SET LOCAL event_triggers = off; ALTER PUBLICATION "+publication+" DROP TABLE absent", "UPDATE absent SET v = 'missed'",
		"SET LOCAL event_triggers = off; ALTER PUBLICATION "+publication+" ADD TABLE absent")
	f.requireEqualAfterWait(t)
	require.Equal(t, "ok", f.status(t).Health)
}

func TestAParentHasItsOwnColumnOrderAndNoAbandonedPartition(t *testing.T) {
	tree := func(name string) string {
		return strings.ReplaceAll(`CREATE TABLE @ (id int PRIMARY KEY, debit int, credit int) PARTITION BY RANGE (id);
			CREATE TABLE @1 (credit int, id int PRIMARY KEY, debit int); ALTER TABLE @ ATTACH PARTITION @1 FOR VALUES FROM (0) TO (5);
			INSERT INTO @ VALUES (1, 100, 0)`, "@", name)
	}
	c, source, sink := pair(t, tree("copied"))
	f := c.create(t, source, sink, "--table", "public.*")
	f.wait(t)
	source.exec(t, tree("created"), "CREATE TABLE copied2 PARTITION OF copied FOR VALUES FROM (5) TO (9); INSERT INTO copied VALUES (5)")
	f.wait(t)
	const query = "SELECT * FROM copied UNION ALL SELECT * FROM created ORDER BY id"
	require.Equal(t, source.rows(t, query), sink.rows(t, query))

	f.run(t, "table", "drop", f.name, "--table", "copied2")
	f.wait(t)
	sink.exec(t, f.awaitConcern(t, "public.copied2", "REPLICA_LEFT_OVER").Statement)
	f.wait(t)
	require.Equal(t, "ok", f.status(t).Health)
}

func TestAKeyThatChangesInTheConversionIsReported(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	source := c.install(t, newDB(t, postgres15).sibling(t, "ENCODING 'EUC_JP' LOCALE 'C' TEMPLATE template0"))
	source.exec(t, "CREATE TABLE twice (n int, k int, PRIMARY KEY (n, k)); CREATE TABLE once (k int PRIMARY KEY, v text)")
	f := c.create(t, source, newDB(t, postgres), "--table", "public.*")
	f.wait(t)
	f.pause(t) // so that the tables get a copy of these rows
	source.exec(t, `ALTER TABLE twice ALTER k TYPE text; ALTER TABLE once ALTER k TYPE text; CREATE TABLE later (k text PRIMARY KEY);
		INSERT INTO twice SELECT n, CASE n WHEN 3000 THEN convert_from('\x8ff3fd', 'EUC_JP') ELSE 'a' END FROM generate_series(1, 4000) n;
		INSERT INTO once SELECT convert_from('\xadb5', 'EUC_JP') || n, convert_from('\x8ff3fd', 'EUC_JP') FROM generate_series(1, 4000) n`)
	_, create := c.plan(source, newDB(t, postgres), "--table", "once")
	require.Equal(t, "CHANGE_UNDETECTED", c.rejected(t, create...).Reason)
	f.run(t, "changefeed", "resume", f.name)
	require.Equal(t, "SOURCE_ENCODING", f.awaitSkipped(t, "twice").Reason)
	require.Equal(t, "CHANGE_UNDETECTED", f.awaitSkipped(t, "later").Reason)
	f.awaitEqual(t, "once")
}

func TestATableThatJoinsByItselfGetsTheCheckForUndetectedChanges(t *testing.T) {
	c, source, sink := pair(t, orders, "CREATE TABLE outside (id int PRIMARY KEY, r regclass[])")
	f := c.create(t, source, sink, "--table", "o*s")
	f.wait(t)
	source.exec(t, "CREATE TABLE objects (id int PRIMARY KEY, r regclass); INSERT INTO objects VALUES (1, 'orders')",
		"ALTER TABLE outside RENAME TO others")
	for _, table := range []string{"objects", "others"} {
		require.Equal(t, "CHANGE_UNDETECTED", f.awaitSkipped(t, table).Reason)
	}
	source.exec(t, "ALTER TABLE objects ALTER r TYPE text", "DROP TABLE others")
	f.awaitEqual(t)
	f.awaitHealth(t, "ok")
}
