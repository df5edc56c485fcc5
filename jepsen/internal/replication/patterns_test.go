//go:build full

package replication

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPatternsDecideAtEveryCreateAndRename(t *testing.T) {
	for _, plugin := range sized([]string{"pgoutput"}, []string{"pgoutput", "wal2json"}) {
		t.Run(plugin, func(t *testing.T) {
			c, source, sink := pair(t, orders, ordersAs("leaves"), "CREATE SCHEMA payroll; CREATE SCHEMA audit",
				ordersAs("payroll.enters"), ordersAs("audit.first"))
			f := c.create(t, source.with("plugin="+plugin), sink, "--table", "public.*")
			f.awaitEqual(t, "orders", "leaves")
			c.run(t, "table", "add", f.name, "--table", "audit.*", "--exclude", "audit.tmp_*")
			for _, table := range []string{"payroll.salaries", "fresh", "audit.second", "audit.tmp_a"} {
				source.exec(t, "CREATE TABLE "+table+" (id int PRIMARY KEY)", "INSERT INTO "+table+" VALUES (1)")
			}
			source.exec(t, "ALTER TABLE payroll.enters SET SCHEMA public", "UPDATE enters SET v = 'after' WHERE id = 1",
				"ALTER TABLE public.leaves SET SCHEMA payroll", "INSERT INTO payroll.leaves VALUES (3, 'secret')")
			f.awaitWatermark(t)

			require.Equal(t, "audit.first audit.second public.enters public.fresh public.orders", sink.value(t,
				`SELECT string_agg(schemaname || '.' || tablename, ' ' ORDER BY schemaname, tablename) FROM pg_tables
				WHERE schemaname IN ('public', 'payroll', 'audit') AND tablename NOT LIKE 'weir%'`))
			f.awaitEqual(t, "orders", "fresh", "enters")
			require.Equal(t, "0", source.value(t, "SELECT count(*) FROM pg_publication_tables WHERE tablename = 'salaries'"))
			require.Contains(t, c.run(t, "changefeed", "get", f.name), "public.*, audit.*, except audit.tmp_*")
		})
	}
}

func TestNamesSelectOnlyThoseTables(t *testing.T) {
	c, source, sink := pair(t, orders, ordersAs("users"), ordersAs("added"))
	f := c.create(t, source, sink, "--table", "orders")
	c.run(t, "table", "add", f.name, "--table", "added")
	source.exec(t, "CREATE SCHEMA payroll", ordersAs("payroll.salaries"), "DROP TABLE added", ordersAs("added"),
		ordersAs("users_new")+"; DROP TABLE users; ALTER TABLE users_new RENAME TO users")
	f.awaitWatermark(t)
	f.awaitEqual(t, "orders", "added")
	require.Equal(t, "public.added public.orders", sink.value(t,
		`SELECT string_agg(schemaname || '.' || tablename, ' ' ORDER BY schemaname, tablename) FROM pg_tables
		WHERE schemaname IN ('public', 'payroll') AND tablename NOT LIKE 'weir%'`))
	require.Empty(t, f.concerns(t))

	c.run(t, "table", "add", f.name, "--table", "order*") // it has all that match now
	source.exec(t, ordersAs("orders_later"))
	f.awaitEqual(t, "orders_later")
}

func TestAnExcludedStagingTableIsSwappedIn(t *testing.T) {
	c, source, sink := pair(t, orders)
	f := c.create(t, source, sink, "--table", "orders", "--exclude", "tmp_*", "--new-tables", "add")
	f.awaitEqual(t)
	source.exec(t, ordersAs("tmp_new"), "UPDATE tmp_new SET v = 'reloaded'",
		"ALTER TABLE orders RENAME TO tmp_old", "ALTER TABLE tmp_new RENAME TO orders", "INSERT INTO orders VALUES (3, 'c')")
	f.awaitWatermark(t)
	sink.requireTables(t, "orders")
	f.awaitEqual(t, "orders")
}

func TestDisjointPatternsFormNoCycle(t *testing.T) {
	c, east, _ := pair(t, "CREATE SCHEMA east", ordersAs("east.orders"))
	west := c.install(t, newDB(t, postgres15))
	west.exec(t, "CREATE SCHEMA west", ordersAs("west.orders"))
	c.create(t, east, west, "--table", "east.*")
	back := c.create(t, west, east, "--table", "west.*")
	west.await(t, "SELECT count(*) FROM east.orders", "2")
	east.await(t, "SELECT count(*) FROM west.orders", "2")

	west.exec(t, ordersAs("other"))
	require.Equal(t, "CHANGEFEED_CYCLE", c.rejected(t, "table", "add", back.name, "--table", "*.other").Reason)
}
