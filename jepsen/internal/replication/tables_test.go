//go:build full

package replication

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

var advisedStatement = regexp.MustCompile(`[Rr]un (ALTER TABLE .*?)(?: at the source)?, or `)

// followStatements runs the statements that a message advises, of which there must be n.
func (d *db) followStatements(t *testing.T, message string, n int) {
	t.Helper()
	statements := advisedStatement.FindAllStringSubmatch(message, -1)
	require.Len(t, statements, n, message)
	for _, statement := range statements {
		d.exec(t, statement[1])
	}
}

func requireSettled(t *testing.T, feeds []*feed) {
	t.Helper()
	for _, f := range feeds {
		f.awaitWatermark(t)
		f.awaitEqual(t)
		f.awaitHealth(t, "ok")
	}
}

func TestUniqueIndexesServeAsKeys(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	source := c.install(t, newDB(t, postgres15))
	source.exec(t, `CREATE TABLE "Links" (a int NOT NULL, b text NOT NULL, v text); CREATE UNIQUE INDEX "by b" ON "Links" (b, a);
		CREATE TABLE tokens (token varchar(40) NOT NULL UNIQUE, name text NOT NULL UNIQUE, size int GENERATED ALWAYS AS (length(name)) STORED);
		CREATE TABLE audited (id int NOT NULL UNIQUE); ALTER TABLE audited REPLICA IDENTITY FULL;
		CREATE TABLE media (id int PRIMARY KEY, project int NOT NULL);
		INSERT INTO "Links" SELECT n, n % 7, 'v' FROM generate_series(1, 2000) n; INSERT INTO tokens VALUES ('a', 'x'), ('b', 'y');
		INSERT INTO audited VALUES (1), (2); INSERT INTO media VALUES (1, 1), (2, 1)`)
	sinks := []*db{dumpedSink(t, source)}
	advice, err := c.try(t, "changefeed", "check", "--source", source.uri, "--sink", sinks[0].uri, "--table", "public.*")
	require.Error(t, err)
	source.followStatements(t, advice, 3)
	feeds := fanOut(t, source, sized(nil, allSinks), "--table", "public.*")
	if nightly {
		sinks = append(sinks, dumpedSink(t, source))
	}
	for _, sink := range sinks {
		feeds = append(feeds, c.create(t, source, sink, "--table", "public.*"))
	}
	requireSettled(t, feeds)
	source.exec(t, `UPDATE "Links" SET v = 'w' WHERE a < 5; UPDATE "Links" SET a = -a WHERE a = 9; DELETE FROM "Links" WHERE a = 10;
		UPDATE tokens SET token = 'c', name = 'longer' WHERE token = 'a'; DELETE FROM audited WHERE id = 1`)
	for _, f := range feeds {
		f.awaitEqual(t)
		f.requireVerified(t)
	}

	if !nightly {
		return
	}
	t.Run("migrations", func(t *testing.T) {
		_, withWal2json := c.plan(source.with("plugin=wal2json"), newDB(t, sqlite), "--table", "tokens")
		require.Equal(t, "NO_PRIMARY_KEY", c.rejected(t, withWal2json...).Reason)

		source.exec(t, "ALTER TABLE media DROP CONSTRAINT media_pkey; CREATE UNIQUE INDEX ON media (project, id)", "UPDATE media SET project = 2")
		source.followStatements(t, feeds[0].awaitSkipped(t, "media").Detail, 1)
		source.exec(t, "ALTER TABLE audited REPLICA IDENTITY DEFAULT",
			"ALTER TABLE audited DROP CONSTRAINT audited_pkey; ALTER TABLE audited REPLICA IDENTITY USING INDEX audited_id_key",
			"ALTER TABLE tokens REPLICA IDENTITY USING INDEX tokens_name_key; ALTER TABLE tokens ALTER token DROP NOT NULL",
			`ALTER TABLE "Links" ALTER a TYPE bigint`)
		requireSettled(t, feeds)
		source.exec(t, `INSERT INTO media VALUES (1, 3); UPDATE audited SET id = 5; UPDATE tokens SET token = NULL;
			UPDATE "Links" SET a = 5e9 WHERE a = 1`)
		for _, f := range feeds {
			f.awaitEqual(t)
			f.requireVerified(t)
		}
	})
}

func TestNewLabelsReachEnumsAtTheSink(t *testing.T) {
	t.Parallel()
	source := sharedCluster(t).install(t, newDB(t, postgres15))
	source.exec(t, `CREATE TYPE mood AS ENUM ('ok', 'good'); CREATE TYPE "Tag" AS ENUM ('a'); CREATE DOMAIN tags AS "Tag"[];
		CREATE TABLE t (id int PRIMARY KEY, m mood, tags tags)`)
	sink := dumpedSink(t, source)
	source.exec(t, "ALTER TYPE mood ADD VALUE 'copied' BEFORE 'ok'", "INSERT INTO t VALUES (1, 'copied')")
	f := sharedCluster(t).create(t, source, sink, "--table", "t")
	f.awaitEqual(t, "t")
	source.exec(t, `ALTER TYPE mood ADD VALUE 'it''s \' AFTER 'ok'; ALTER TYPE "Tag" ADD VALUE 'b'`, `INSERT INTO t VALUES (2, 'it''s \', '{a,b}')`)
	f.awaitEqual(t, "t")
	const labels = "SELECT enum_range(m)::text FROM t WHERE id = 1"
	require.Equal(t, source.value(t, labels), sink.value(t, labels))

	if !nightly {
		return
	}
	t.Run("staged copy", func(t *testing.T) {
		source.exec(t, "ALTER TYPE mood RENAME VALUE 'copied' TO 'staged'")
		f.awaitEqual(t, "t")
		require.Equal(t, "mood", sink.value(t, "SELECT pg_typeof(m) FROM t WHERE id = 1"))
	})
}
