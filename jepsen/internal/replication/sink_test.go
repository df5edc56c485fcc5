//go:build full

package replication

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// clone copies a database that has no sessions but those of the test.
func (d *db) clone(t *testing.T, suffix string) *db {
	admin := newDB(t, d.product)
	admin.await(t, "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname = '"+d.at.Name+"'", "0")
	at := d.at
	at.Name += suffix
	admin.exec(t, "CREATE DATABASE "+at.Name+" TEMPLATE "+d.at.Name)
	d.await(t, "SELECT 1", "1") // the pool replaces its terminated sessions
	return open(t, d.product, at)
}

// alias returns the same database under another host name.
func (d *db) alias() *db {
	other := *d
	other.uri = strings.Replace(d.uri, "127.0.0.1", "localhost", 1)
	return &other
}

func TestWeirNeverWritesToItsSource(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	source, _ := ownServer(t, postgres15)
	c.install(t, source)
	source.exec(t, orders, "CREATE TABLE later (id int PRIMARY KEY)")
	const contents = "SELECT (SELECT string_agg(xmin::text || orders::text, ' ' ORDER BY id) FROM orders) || " +
		"(SELECT string_agg(tablename, ' ' ORDER BY tablename) FROM pg_tables WHERE schemaname = 'public')"
	before := source.value(t, contents)

	for _, sink := range []*db{source, source.alias(), source.role(t, "SUPERUSER").alias()} {
		_, create := c.plan(source, sink, "--table", "orders", "--existing-rows", "replace")
		require.Equal(t, "SINK_IS_SOURCE", c.rejected(t, create...).Reason)
	}

	// This URI leads to the source once its first host is down, as a host name would that is pointed elsewhere.
	sink, sinkServer := ownServer(t, postgres)
	sink.uri = strings.Replace(sink.uri, sink.at.Address(), sink.at.Address()+","+source.at.Address(), 1)
	f := c.create(t, source, sink, "--table", "orders")
	f.awaitEqual(t, "orders")
	require.NoError(t, sinkServer.Stop())
	c.run(t, "table", "copy", f.name, "--table", "orders")
	eventually(t, waitLimit, func() error {
		if s := f.status(t); s.Reason != "SINK_IS_SOURCE" {
			return fmt.Errorf("the changefeed has not failed for its sink: %+v", s)
		}
		return nil
	})

	f.awaitStopped(t)
	require.Equal(t, "SINK_IS_SOURCE", c.rejected(t, "table", "add", f.name, "--table", "later").Reason)
	require.Equal(t, "SINK_IS_SOURCE", c.rejected(t, "changefeed", "update", f.name, "--sink", source.alias().uri).Reason)
	c.run(t, "changefeed", "remove", f.name, "--clean")
	require.Equal(t, before, source.value(t, contents))
}

func TestSinkIsACloneOfTheSourceAndThenMoves(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	source := c.install(t, newDB(t, postgres15))
	source.exec(t, orders)
	sink := source.clone(t, "_sink")
	f := c.create(t, source, sink, "--table", "orders,at=2", "--start", "now", "--new-tables", "add")
	source.exec(t, "ALTER TABLE orders ADD COLUMN n int DEFAULT 1", "CREATE TABLE created (id int PRIMARY KEY)")
	f.awaitWatermark(t)
	f.awaitEqual(t, "orders", "created")
	f.pause(t)
	outdated := sink.clone(t, "_outdated")

	c.run(t, "changefeed", "resume", f.name)
	source.exec(t, "UPDATE orders SET n = 2", "INSERT INTO created VALUES (1)")
	f.awaitEqual(t, "orders", "created")
	f.pause(t)
	for _, other := range []*db{outdated, newDB(t, postgres), newDB(t, sqlite)} {
		require.Equal(t, "SINK_NOT_REPLICA", c.rejected(t, "changefeed", "update", f.name, "--sink", other.uri).Reason)
	}

	f.sink = sink.clone(t, "_moved")
	c.run(t, "changefeed", "update", f.name, "--sink", f.sink.uri)
	c.run(t, "changefeed", "resume", f.name)
	source.exec(t, "UPDATE orders SET n = 3 WHERE id = 1", "INSERT INTO created VALUES (2)")
	f.awaitEqual(t, "orders", "created")
	require.Equal(t, "1", sink.value(t, "SELECT count(*) FROM created"), "the former sink is left alone")
}

func TestASinkUserCannotReachTheSource(t *testing.T) {
	t.Parallel()
	c, source, sink := sharedCluster(t), newDB(t, postgres15), newDB(t, postgres)
	source.exec(t, "CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a'), (2, 'b')",
		"CREATE TABLE private (id int PRIMARY KEY); INSERT INTO private VALUES (1)")
	f := c.create(t, c.install(t, source), sink, "--table", "t")
	f.awaitEqual(t, "t")

	f.pause(t)
	sink.exec(t, "UPDATE t SET v = 'changed'; DELETE FROM t WHERE id = 2; CREATE TABLE private (id int PRIMARY KEY)",
		"INSERT INTO weir_tables SELECT (jsonb_populate_record(r, '{\"name\": \"public.private\", \"source_table\": \"private\"}')).* "+
			"FROM weir_tables r")
	f.run(t, "changefeed", "resume", f.name)
	source.exec(t, "INSERT INTO t VALUES (3, 'c'); INSERT INTO private VALUES (2)")
	f.awaitWatermark(t)
	sink.await(t, "SELECT v FROM t WHERE id = 3", "c")
	require.Equal(t, "a,b,c", source.value(t, "SELECT string_agg(v, ',' ORDER BY id) FROM t"))
	require.Equal(t, "0", sink.value(t, "SELECT count(*) FROM private"))
}
