//go:build nightly

package replication

import (
	"context"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/internal/release"
)

func releasedBinary(t *testing.T) string {
	path, err := release.First.Build(t.Context())
	require.NoError(t, err)
	return path
}

// releasedReader returns the source as a user with only the privileges that the release asked for.
func releasedReader(t *testing.T, source *db) *db {
	reader := source.role(t, "REPLICATION")
	source.exec(t, "GRANT SELECT ON ALL TABLES IN SCHEMA public TO "+reader.at.User,
		"ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO "+reader.at.User)
	return reader
}

// plugins lists those of the agents' slots. A changefeed's own slot only retains WAL, and keeps its plugin.
const plugins = "SELECT string_agg(DISTINCT plugin, ', ') FROM pg_replication_slots WHERE database = current_database() AND temporary"

// insertEvents inserts rows and counts them in another table until the returned function is called.
func insertEvents(t *testing.T, source *db) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		var err error
		for ; err == nil && ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			_, err = source.pool.Exec("INSERT INTO events DEFAULT VALUES; UPDATE totals SET n = n + 1")
		}
		done <- err
	}()
	return func() {
		cancel()
		require.NoError(t, <-done)
	}
}

func TestUpgradeFromWal2json(t *testing.T) {
	parallelWide(t)
	c := ownCluster(t, releasedBinary(t))
	source := c.install(t, newDB(t, postgres15))
	source.exec(t, "CREATE TABLE events (id serial PRIMARY KEY, at timestamptz DEFAULT now(), f float8 DEFAULT random(), ok bool DEFAULT true)",
		"CREATE TABLE totals (id int PRIMARY KEY, n int); INSERT INTO totals VALUES (1, 0); INSERT INTO events DEFAULT VALUES")
	var feeds []*feed
	for _, p := range []product{postgres, mariadb, sqlite} {
		f := c.create(t, source, newDB(t, p).with("ledger=true"), "--table", "events,at=100", "--table", "totals")
		f.awaitEqual(t)
		feeds = append(feeds, f)
	}
	stop := insertEvents(t, source)
	progress := func(column string) {
		source.exec(t, "ALTER TABLE totals ADD COLUMN "+column+" int DEFAULT 1")
		for _, f := range feeds {
			f.awaitWatermark(t)
		}
	}
	progress("by_the_release")

	c.cli = process.Weir(t)
	for _, p := range c.Processes() {
		p.Stop(waitLimit)
		p.SetBinary(c.cli)
		require.NoError(t, p.Start())
	}
	c.awaitAgents(t)
	source.exec(t, "ALTER TABLE totals ADD COLUMN with_old_triggers int DEFAULT 1")
	c.run(t, "cluster", "upgrade")
	c.install(t, source)
	for _, f := range feeds {
		trust := regexp.MustCompile(`trust_until=\d+`).FindString(f.awaitFailure(t, "SCHEMA_CHANGE_UNVERIFIED").Detail)
		c.run(t, "changefeed", "update", f.name, "--source", source.with(trust).uri)
		c.run(t, "changefeed", "resume", f.name)
	}
	progress("with_new_triggers")
	source.await(t, plugins, "wal2json")

	for _, f := range feeds {
		f.pause(t)
		c.run(t, "changefeed", "migrate", f.name)
		c.run(t, "changefeed", "resume", f.name)
	}
	progress("after_the_migration")
	// Both of these need pgoutput.
	source.exec(t, "ALTER TABLE totals ADD COLUMN token uuid DEFAULT gen_random_uuid()", "CREATE TABLE copied (LIKE totals INCLUDING ALL)")
	for _, f := range feeds {
		c.run(t, "table", "add", f.name, "--table", "copied")
	}
	progress("last")
	stop()
	for _, f := range feeds {
		f.awaitEqual(t)
		require.Equal(t, source.value(t, "SELECT count(*) FROM events"), written(t, f.sink, "events"), "each row is written once")
	}
	source.await(t, plugins, "pgoutput")
	t.Logf("%s rows, none lost or repeated in %d sinks", source.value(t, "SELECT count(*) FROM events"), len(feeds))
}

// The privileges that the first release asked for still suffice, but its triggers do not.
func TestReleasedSetupCommands(t *testing.T) {
	t.Parallel()
	c, source := sharedCluster(t), newDB(t, postgres15)
	source.exec(t, orders)
	out, err := c.command(releasedBinary(t), "source", "install", source.uri).CombinedOutput()
	require.NoError(t, err, "%s", out)
	sink := newDB(t, postgres)
	reader, writer := releasedReader(t, source), sink.role(t, "")
	sink.exec(t, "GRANT CREATE ON SCHEMA public TO "+writer.at.User)
	_, create := c.plan(reader, writer, "--table", "public.*")
	require.Equal(t, "SOURCE_INSTALL_OUTDATED", c.rejected(t, create...).Reason)

	c.install(t, source)
	f := c.create(t, reader, writer, "--table", "public.*")
	f.awaitEqual(t)
	source.exec(t, "ALTER TABLE orders ADD COLUMN n int DEFAULT 3", "UPDATE orders SET v = 'c' WHERE id = 1",
		"CREATE TABLE fresh (id int PRIMARY KEY)", "INSERT INTO fresh VALUES (1)")
	f.awaitEqual(t)
}

func TestAChangefeedOfRelease030LearnsItsTablesOIDs(t *testing.T) {
	t.Parallel()
	old, err := release.Find("0.3.0")
	require.NoError(t, err)
	binary, err := old.Build(t.Context())
	require.NoError(t, err)
	c := ownCluster(t, binary)
	source := c.install(t, newDB(t, postgres15))
	source.exec(t, ordersAs("y"), ordersAs("x"), ordersAs("p_kept"), ordersAs("p_dropped"))
	f := c.create(t, source, newDB(t, postgres), tableFlags("y", "p_*")...)
	f.wait(t)
	c.run(t, "table", "drop", f.name, "--table", "p_dropped")

	c.cli = process.Weir(t)
	for _, p := range c.Processes() {
		p.Stop(waitLimit)
		p.SetBinary(c.cli)
		require.NoError(t, p.Start())
	}
	c.awaitAgents(t)
	f.requireEqualAfterWait(t, "y", "p_kept")
	c.run(t, "cluster", "upgrade")
	f.requireEqualAfterWait(t, "y", "p_kept")
	f.awaitHealth(t, "ok")

	source.exec(t, "ALTER TABLE x RENAME TO z; ALTER TABLE y RENAME TO x", "INSERT INTO x VALUES (3); INSERT INTO p_dropped VALUES (3)",
		unlogged("ALTER TABLE p_kept RENAME TO p_renamed; "+ordersAs("p_missed")))
	f.dropMissing(t, "p_kept")
	c.run(t, "table", "add", f.name, "--table", "p_renamed")
	f.requireEqualAfterWait(t, "x", "p_renamed", "p_missed")
	f.sink.requireTables(t, "x", "p_renamed", "p_missed", "p_dropped")
	require.Equal(t, "2", f.sink.value(t, "SELECT count(*) FROM p_dropped"))
}
