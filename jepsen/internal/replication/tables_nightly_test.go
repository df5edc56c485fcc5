//go:build nightly

package replication

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompatibleChangesNeedNoCopy(t *testing.T) {
	parallelWide(t)
	source := sharedCluster(t).install(t, newDB(t, postgres15))
	source.exec(t, `CREATE DOMAIN flag AS boolean; CREATE DOMAIN scan AS bytea; CREATE DOMAIN moment AS timestamptz;
		CREATE TABLE t (id int PRIMARY KEY, a smallint, b int, c int, u uuid DEFAULT gen_random_uuid(), s varchar(3), body text,
			size int GENERATED ALWAYS AS (length(body)) STORED, x int, y int GENERATED ALWAYS AS (x) STORED,
			f flag DEFAULT true, i scan DEFAULT 'hi', m moment DEFAULT now());
		INSERT INTO t (id, a, b, c, s, body) SELECT n, n, -n, n, 'a ', 'body' FROM generate_series(1, 20) n;
		CREATE TABLE tree (id int PRIMARY KEY, v int) PARTITION BY RANGE (id); CREATE TABLE low PARTITION OF tree FOR VALUES FROM (0) TO (5);
		CREATE TABLE rest PARTITION OF tree DEFAULT; INSERT INTO tree VALUES (1, 1), (7, 7)`)
	tables := tableFlags("t,at=10", "public.*")
	feeds := append(fanOut(t, source, allSinks, tables...), sharedCluster(t).create(t, source, dumpedSink(t, source), tables...))
	requireSettled(t, feeds)
	for _, f := range feeds {
		f.pause(t)
		f.sink.exec(t, "INSERT INTO t (id) VALUES (-1)", "INSERT INTO rest (id) VALUES (-1)") // a copy would remove these rows
	}
	for _, change := range []string{
		"t ADD note text", "t ALTER id TYPE bigint, ALTER a TYPE int, ALTER b TYPE numeric, ALTER c TYPE text, ALTER u TYPE text",
		"t ALTER s TYPE varchar(9)", "t RENAME size TO length", "t DROP x CASCADE", "tree ALTER v TYPE bigint", "t RENAME TO renamed",
	} {
		source.exec(t, "UPDATE t SET body = body || 'x' WHERE id IN (1, 15)", "ALTER TABLE "+change)
	}
	source.exec(t, "INSERT INTO renamed (id, a, b, c, u, s) VALUES (5e9, 1e9, 0.5, 'c', repeat('u', 50), 'longer'); INSERT INTO tree VALUES (2, 5e9)")
	for _, f := range feeds {
		f.run(t, "changefeed", "resume", f.name)
		f.awaitWatermark(t)
		f.awaitHealth(t, "ok")
		for _, table := range []string{"renamed", "rest"} {
			require.Equal(t, "-1", f.sink.value(t, "SELECT min(id) FROM "+table), "%s has been copied again to %s", table, f.sink.product)
			f.sink.exec(t, "DELETE FROM "+table+" WHERE id = -1")
		}
		require.NoError(t, compare(source, f.sink))
		f.requireVerified(t)
	}
}
