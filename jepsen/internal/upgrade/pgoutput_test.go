//go:build full

package upgrade

import (
	"archive/zip"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/internal/link"
	"github.com/weir-project/weir/jepsen/internal/release"
	"github.com/weir-project/weir/jepsen/internal/upgrade/shardworker"
)

const (
	pgoutputFeed = "shop"
	sourceDir    = "source"
	backupFile   = "weir.backup"

	sourceAddress = subnet + "1:7312"
	// The source is the system database, so that the archive needs no second one.
	sourceURI = "postgres://weir@" + sourceAddress + "/postgres?sslmode=disable"
)

func TestContinuePgoutputFromRelease(t *testing.T) {
	t.Parallel()
	_, err := database.Logical.Program("postgres")
	if err != nil {
		database.SkipOrFail(t, err)
	}
	// A restored server waits for up to a minute before it serves, so all of them are started first, and checked last.
	var restored []*cluster.Cluster
	for _, from := range pgoutputReleases {
		restored = append(restored, restoreBackup(t, process.Weir(t), pgoutputArchivePath(from)))
	}
	for _, from := range pgoutputReleases {
		t.Run(from.Version, func(t *testing.T) { continuePgoutput(t, process.Weir(t), pgoutputArchivePath(from)) })
	}
	for i, from := range pgoutputReleases {
		t.Run("backup of "+from.Version, func(t *testing.T) { verifyRestored(t, restored[i], from) })
	}
}

var pgoutputReleases = release.All[1:] // the first release has no pgoutput

func pgoutputArchivePath(of release.Release) string {
	return filepath.Join("testdata", "pgoutput", of.Version+".zip")
}

func continuePgoutput(t *testing.T, binary, fixture string) {
	c := newCluster(t, binary, 0)
	joined := c.Spares[0]
	require.NoError(t, c.PrepareJoin(joined)) // before the extraction, because it empties the data directory
	m := c.extract(fixture)
	c.requireSourceVersion()
	_, source := c.startSource(database.Options{Data: os.DirFS(c.path(sourceDir))})
	sink := postgresSink()
	sink.open(t, c)
	sink.restore(t, c)
	require.Equal(t, m.Backup, subset(c.verifyBackup(), m.Backup))

	require.Equal(t, "public.items", value(t, sink.db, unfinishedCopies))
	// A new copy would write these rows again, and so change their xmin.
	const untouched = "SELECT (SELECT xmin::text FROM items WHERE id = 1) || ' ' || (SELECT xmin::text FROM orders WHERE id = 1)"
	written := value(t, sink.db, untouched)

	require.NoError(t, c.Start())
	require.NoError(t, joined.Start())
	require.Equal(t, [2]uint64{m.HashA, m.HashB}, c.hashAt(m.HashIndex), "the state differs from the released build's")
	c.awaitVoters(4)
	if m.Level < recordedMessagesLevel {
		c.trustOldTriggers()
	}
	if m.Level < patternsLevel { // that release has not stored the changefeed's pattern, so the table of the unread migration has not joined
		require.NoError(t, c.Command(t.Context(), "changefeed", "wait", pgoutputFeed, "--for", "2m"))
		require.NoError(t, c.Command(t.Context(), "table", "add", pgoutputFeed, "--table", "public.*"))
	}
	c.awaitEqual(source, sink.db)
	c.requireLevelOfPreviousRelease()

	// The release's event triggers must keep working, also at the newest feature level.
	c.upgrade()
	migrate(t, source, "old_triggers")
	c.awaitEqual(source, sink.db)

	// The second migration is unread while the triggers are replaced, and the third is announced by the new ones.
	thaw := c.freezeAgent(source)
	migrate(t, source, "before_install")
	c.installSource()
	migrate(t, source, "new_triggers")
	thaw()
	c.awaitEqual(source, sink.db)
	require.Equal(t, written, value(t, sink.db, untouched), "a table was copied again")

	require.NoError(t, c.Command(t.Context(), "changefeed", "remove", pgoutputFeed))
	c.eventually(func(_ context.Context, t *assert.CollectT) {
		require.Empty(t, value(t, source, "SELECT string_agg(slot_name, ' ') FROM pg_replication_slots"))
	})
}

// patternsLevel is that of the first release that stores a changefeed's patterns.
const patternsLevel = 4

// recordedMessagesLevel is that of the first release whose event triggers record their messages.
const recordedMessagesLevel = 4

// trustOldTriggers waits until the changefeed has stopped at the archive's unread migration, and vouches for all that the test does.
func (c *testCluster) trustOldTriggers() {
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		feed, err := c.api.Changefeed(ctx, pgoutputFeed, nil)
		require.NoError(t, err)
		require.Equal(t, "SCHEMA_CHANGE_UNVERIFIED", feed.GetReason())
		require.NoError(t, c.Command(ctx, "changefeed", "update", pgoutputFeed, "--source", sourceURI+"&trust_until=1000000000000"))
	})
	require.NoError(c.t, c.Command(c.t.Context(), "changefeed", "resume", pgoutputFeed))
}

// freezeAgent keeps the agent from reading. It may be frozen inside a transaction at the source, whose locks would block a migration or an
// installation until the thaw, so such a session is ended, as an administrator would do.
func (c *testCluster) freezeAgent(source *sql.DB) (thaw func()) {
	const endBlockers = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
		WHERE state = 'idle in transaction' AND pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM pg_stat_activity)`
	require.NoError(c.t, c.Agents[0].Freeze())
	ctx, cancel := context.WithCancel(c.t.Context())
	go func() {
		for ctx.Err() == nil {
			_, _ = source.ExecContext(ctx, endBlockers) // the blocked statement fails the test if this does not work
			time.Sleep(50 * time.Millisecond)
		}
	}()
	return func() {
		cancel()
		require.NoError(c.t, c.Agents[0].Thaw())
	}
}

const unfinishedCopies = "SELECT string_agg(table_name, ' ') FROM weir_gaps"

func postgresSink() *sink { return allSinks()[1] }

// migrate changes the schema in several ways, with rows before and after each change.
func migrate(t *testing.T, source *sql.DB, name string) {
	for _, statement := range []string{
		"INSERT INTO orders (id, customer) SELECT max(id) + 1, 'before $name' FROM orders",
		"ALTER TABLE orders ADD COLUMN $name int DEFAULT 7",
		"UPDATE orders SET $name = id WHERE id > 10",
		"CREATE TABLE draft (id int PRIMARY KEY, note text)",
		"INSERT INTO draft VALUES (1, 'before the rename')",
		"ALTER TABLE draft RENAME TO $name",
		"INSERT INTO $name VALUES (2, 'after the rename')",
		"UPDATE items SET name = '$name' WHERE id % 100 = 0",
		"DELETE FROM items WHERE id = (SELECT min(id) FROM items WHERE id > 1)",
	} {
		execute(t, source, strings.ReplaceAll(statement, "$name", name))
	}
}

// requireSourceVersion ends the test unless the installed PostgreSQL can open the archived data directory.
func (c *testCluster) requireSourceVersion() {
	program, err := database.Logical.Program("postgres")
	require.NoError(c.t, err)
	installed, err := exec.CommandContext(c.t.Context(), program, "--version").Output()
	require.NoError(c.t, err)
	major := strings.TrimSpace(string(c.read(sourceDir + "/PG_VERSION")))
	if !strings.Contains(string(installed), "(PostgreSQL) "+major+".") {
		database.SkipOrFail(c.t, fmt.Errorf("PostgreSQL %s, which wrote the archive, %w on Debian 12", major, database.ErrMissing))
	}
}

// startSource starts a server at the address in sourceURI.
func (c *testCluster) startSource(options database.Options) (*database.Server, *sql.DB) {
	server, err := database.StartWith(c.t.Context(), database.Logical, options)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { require.NoError(c.t, server.Stop()) })
	at := database.Database{Kind: server.Kind, Port: server.Port, Name: "postgres", User: "weir"}
	relay, err := link.Listen(sourceAddress, at.Address())
	require.NoError(c.t, err)
	c.t.Cleanup(func() { require.NoError(c.t, relay.Close()) })
	db, err := at.Open()
	require.NoError(c.t, err)
	c.t.Cleanup(func() { require.NoError(c.t, db.Close()) })
	return server, db
}

func (c *testCluster) installSource() {
	_, err := c.Offline(c.t.Context(), "source", "install", sourceURI)
	require.NoError(c.t, err)
}

func (c *testCluster) awaitVoters(count int) {
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		require.NoError(t, c.Command(ctx, "cluster", "members", "--wait", "--voters", fmt.Sprint(count)))
	})
}

func (c *testCluster) verifyBackup() (description map[string]any) {
	output, err := c.Offline(c.t.Context(), "backup", "verify", backupFile, "-o", "json")
	require.NoError(c.t, err)
	require.NoError(c.t, json.Unmarshal(output, &description))
	require.NotEmpty(c.t, description)
	return description
}

// subset drops the keys that a later build has added.
func subset(all, keys map[string]any) map[string]any {
	kept := map[string]any{}
	for key := range keys {
		kept[key] = all[key]
	}
	return kept
}

// restoreBackup starts a second cluster from an archive's backup. It has no agent, and so does not touch the databases.
func restoreBackup(t *testing.T, binary, fixture string) *cluster.Cluster {
	archive, err := zip.OpenReader(fixture)
	require.NoError(t, err)
	backup, err := fs.ReadFile(archive, backupFile)
	require.NoError(t, errors.Join(err, archive.Close()))
	path := filepath.Join(t.TempDir(), backupFile)
	require.NoError(t, os.WriteFile(path, backup, 0o600))

	restored, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: binary, Servers: 1})
	require.NoError(t, err)
	t.Cleanup(func() { restored.Stop(0) })
	_, err = restored.Offline(t.Context(), "server", "restore", "--id", "s1", "--data", restored.DataDir("s1"), path)
	require.NoError(t, err)
	require.NoError(t, restored.Start())
	return restored
}

func verifyRestored(t *testing.T, restored *cluster.Cluster, from release.Release) {
	require.EventuallyWithT(t, func(try *assert.CollectT) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		require.NoError(try, restored.Command(ctx, "changefeed", "get", pgoutputFeed))
		if from.Level >= groupsLevel {
			require.NoError(try, restored.Command(ctx, "group", "shards", shardworker.Group))
		}
		if from.Level >= resizeLevel { // the group was created without this shard
			require.NoError(try, restored.Command(ctx, "group", "explain", shardworker.Group, fmt.Sprint(archivedCount-1)))
		}
	}, 2*time.Minute, 100*time.Millisecond)
}

// awaitEqual waits until the sink has exactly the source's tables and rows, and no unfinished copy.
func (c *testCluster) awaitEqual(source, sink *sql.DB) {
	want := contents(c.t, source)
	require.NotEmpty(c.t, want)
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		feed, err := c.api.Changefeed(ctx, pgoutputFeed, nil)
		require.NoError(t, err)
		require.Equal(t, want, contents(t, sink), "%v", feed)
		require.Empty(t, value(t, sink, unfinishedCopies), "%v", feed)
	})
}

// contents returns the rows of each of the application's tables as JSON.
func contents(t require.TestingT, db *sql.DB) map[string]string {
	tables := value(t, db, "SELECT string_agg(tablename, ' ') FROM pg_tables WHERE schemaname = 'public' AND tablename NOT LIKE 'weir%'")
	rows := map[string]string{}
	for table := range strings.FieldsSeq(tables) {
		rows[table] = value(t, db, "SELECT jsonb_agg(t ORDER BY id) FROM "+table+" t")
	}
	return rows
}

// value returns the result of a query, with NULL as the empty string.
func value(t require.TestingT, db *sql.DB, query string) string {
	var result sql.NullString
	require.NoError(t, db.QueryRowContext(context.Background(), query).Scan(&result), query)
	return result.String
}

func execute(t *testing.T, db *sql.DB, statements ...string) {
	for _, statement := range statements {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err, statement)
	}
}
