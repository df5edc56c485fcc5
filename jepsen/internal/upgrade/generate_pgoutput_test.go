//go:build full && fixture

package upgrade

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/internal/release"
	"github.com/weir-project/weir/jepsen/internal/upgrade/shardworker"
)

func TestGeneratePgoutputFixture(t *testing.T) {
	generateMissing(t, pgoutputReleases, pgoutputArchivePath, generatePgoutput)
}

func generatePgoutput(t *testing.T, from release.Release) {
	c := newCluster(t, releasedBinary(t, from), 0)
	// A recycled WAL segment is full of old records, which do not compress.
	server, source := c.startSource(database.Options{Args: []string{"-c", "wal_recycle=off", "-c", "autovacuum=off"}})
	shrink(t, source)
	const items = "CREATE TABLE items (id int PRIMARY KEY, name text)"
	execute(t, source,
		items,
		"INSERT INTO items SELECT n, 'item ' || n FROM generate_series(1, 2000) n", // a smaller table is copied in one page
		"CREATE TABLE orders (id int PRIMARY KEY, customer text, total numeric(8, 2))",
		"INSERT INTO orders SELECT n, 'customer ' || n, n * 1.25 FROM generate_series(1, 20) n",
		"CREATE TABLE obsolete (id int PRIMARY KEY)",
		"CREATE TABLE sessions (id int PRIMARY KEY)",
		"INSERT INTO sessions VALUES (1), (2)")
	c.installSource()
	sink := postgresSink()
	sink.open(t, c)

	require.NoError(t, c.Start())
	require.NoError(t, c.PrepareJoin(c.Spares[0]))
	require.NoError(t, c.Spares[0].Start())
	c.awaitVoters(4)

	// The copy of items cannot write its last page while this transaction holds one of its keys.
	execute(t, sink.db, items)
	blocker, err := sink.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = blocker.ExecContext(t.Context(), "INSERT INTO items VALUES (2000, '')")
	require.NoError(t, err)
	require.NoError(t, c.Command(t.Context(), "changefeed", "create", pgoutputFeed,
		"--source", sourceURI, "--sink", sink.uri, "--table", "public.*"))
	c.eventually(func(_ context.Context, t *assert.CollectT) {
		require.Equal(t, "20", value(t, sink.db, "SELECT count(*) FROM orders"))
		require.Equal(t, "2", value(t, sink.db, "SELECT count(*) FROM sessions"))
		require.Equal(t, "0", value(t, sink.db, "SELECT count(*) FROM obsolete"))
		require.Equal(t, "true", value(t, sink.db, "SELECT count(*) > 100 FROM items"))
		require.Equal(t, "public.items", value(t, sink.db, unfinishedCopies))
	})
	require.Equal(t, "pgoutput", value(t, source, "SELECT plugin FROM pg_replication_slots WHERE NOT temporary"))
	require.NoError(t, c.Command(t.Context(), "group", "create", shardworker.Group, "--shards", "2"))
	c.resizeWithCommand(shardworker.Group)
	require.NoError(t, c.Command(t.Context(), "backup", "create", backupFile))
	m := manifest{Backup: c.verifyBackup()}
	delete(m.Backup, "source") // the path of the file

	require.NoError(t, c.Agents[0].Freeze())
	c.recordState(&m)
	c.killAll()
	require.NoError(t, blocker.Rollback())
	require.NoError(t, os.WriteFile(c.path(sink.name+".sql"), sink.dump(t), 0o600))

	migrate(t, source, "unread")
	execute(t, source,
		"DROP TABLE obsolete",
		"TRUNCATE sessions",
		"INSERT INTO sessions VALUES (3)",
		"ALTER TABLE sessions ALTER COLUMN id TYPE bigint",
		"ALTER TABLE orders RENAME COLUMN total TO amount",
		"UPDATE orders SET amount = 0 WHERE id = 2")
	c.copySource(server, source)
	c.archive(m, pgoutputArchivePath(from))
}

// shrink removes most of what initdb has written, and starts a new WAL segment.
func shrink(t *testing.T, source *sql.DB) {
	execute(t, source,
		"UPDATE pg_database SET datistemplate = false",
		"DROP DATABASE template0",
		"DROP DATABASE template1",
		"DELETE FROM pg_description",
		"DELETE FROM pg_statistic",
		"VACUUM FULL",
		"SELECT pg_switch_wal()",
		"CHECKPOINT")
}

// copySource copies the data directory while the server is paused, which gives the state after a crash.
func (c *testCluster) copySource(server *database.Server, source *sql.DB) {
	c.eventually(func(_ context.Context, t *assert.CollectT) {
		require.Equal(t, "0", value(t, source, "SELECT count(*) FROM pg_replication_slots WHERE active"))
	})
	execute(c.t, source, "CHECKPOINT")
	require.NoError(c.t, server.Freeze())
	require.NoError(c.t, os.CopyFS(c.path(sourceDir), os.DirFS(filepath.Join(server.Folder, "data"))))
	require.NoError(c.t, server.Thaw())
	// These files describe the running server, or are caches.
	for _, pattern := range []string{"postmaster.*", "global/pg_internal.init", "base/*/pg_internal.init"} {
		files, err := filepath.Glob(filepath.Join(c.path(sourceDir), pattern))
		require.NoError(c.t, err)
		for _, file := range files {
			require.NoError(c.t, os.Remove(file))
		}
	}
}
