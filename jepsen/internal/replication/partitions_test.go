//go:build full

package replication

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The partition keys of events and its sub-partitions can be reproduced at a sink. That of logs, an expression, cannot.
const partitionedSchema = `CREATE TYPE mood AS ENUM ('ok', 'bad'); CREATE DOMAIN cents AS numeric(10, 2);
	CREATE TABLE events (id int, day date, mood mood NOT NULL DEFAULT 'ok', price cents CHECK (price >= 0), name varchar(5),
		twice int GENERATED ALWAYS AS (id * 2) STORED, PRIMARY KEY (id, day, mood)) PARTITION BY RANGE (day);
	CREATE INDEX ON events (name);
	CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (MINVALUE) TO ('2026-02-01');
	CREATE TABLE events_2 PARTITION OF events FOR VALUES FROM ('2026-02-01') TO ('2026-03-01') PARTITION BY LIST (mood);
	CREATE TABLE events_2_ok PARTITION OF events_2 FOR VALUES IN ('ok');
	CREATE TABLE events_2_bad PARTITION OF events_2 FOR VALUES IN ('bad');
	CREATE TABLE events_rest PARTITION OF events DEFAULT;
	INSERT INTO events SELECT n, date '2026-01-01' + n % 210, CASE n % 2 WHEN 0 THEN mood 'ok' ELSE 'bad' END, n / 4.0, 'n' || n
		FROM generate_series(1, 600) n WHERE date '2026-01-01' + n % 210 NOT BETWEEN '2026-03-01' AND '2026-04-30';
	CREATE TABLE logs (id int NOT NULL, a text, b text) PARTITION BY LIST ((id % 3));
	CREATE TABLE logs_0 PARTITION OF logs (PRIMARY KEY (id)) FOR VALUES IN (0);
	CREATE TABLE logs_1 PARTITION OF logs (PRIMARY KEY (id)) FOR VALUES IN (1);
	INSERT INTO logs SELECT n, 'a' || n, 'b' || n FROM generate_series(1, 90) n WHERE n % 3 < 2`

// partitionChanges run in order. Unless copies is set, the replica of events_2_ok must keep its rows.
var partitionChanges = []struct {
	name    string
	queries []string
	copies  bool
}{
	{name: "add columns", queries: []string{
		"ALTER TABLE events ADD note text DEFAULT 'it''s', ADD at timestamptz DEFAULT now()", "ALTER TABLE logs ADD c int DEFAULT 7",
	}},
	{name: "drop, rename and widen columns", queries: []string{
		"ALTER TABLE events ALTER name TYPE varchar(20); ALTER TABLE events DROP at; ALTER TABLE events RENAME note TO at",
		"ALTER TABLE logs DROP a; ALTER TABLE logs RENAME b TO a", "UPDATE events SET name = 'a longer name' WHERE id % 7 = 0",
	}},
	{name: "create, detach and drop partitions", queries: []string{
		"CREATE TABLE events_3 PARTITION OF events FOR VALUES FROM ('2026-03-01') TO ('2026-04-01')",
		"INSERT INTO events (id, day) SELECT n, '2026-03-15' FROM generate_series(1, 50) n",
		"ALTER TABLE events DETACH PARTITION events_1", "INSERT INTO events (id, day) VALUES (1000, '2026-01-15')",
		"CREATE TABLE logs_2 PARTITION OF logs (PRIMARY KEY (id)) FOR VALUES IN (2); INSERT INTO logs VALUES (2, 'new')",
		"ALTER TABLE logs DETACH PARTITION logs_0 CONCURRENTLY", "DROP TABLE events_1",
	}},
	{name: "load a separate table", queries: []string{
		"CREATE TABLE events_4 (LIKE events INCLUDING ALL)", "INSERT INTO events_4 (id, day) SELECT n, '2026-04-15' FROM generate_series(1, 50) n",
	}},
	{name: "attach it", queries: []string{"ALTER TABLE events ATTACH PARTITION events_4 FOR VALUES FROM ('2026-04-01') TO ('2026-05-01')"}},
	{name: "move rows out of the default partition", queries: []string{
		`CREATE TEMPORARY TABLE moved ON COMMIT DROP AS SELECT id, day, mood FROM events_rest WHERE day BETWEEN '2026-05-01' AND '2026-06-30';
		DELETE FROM events_rest WHERE day BETWEEN '2026-05-01' AND '2026-05-31';
		CREATE TABLE events_5 PARTITION OF events FOR VALUES FROM ('2026-05-01') TO ('2026-06-01');
		DELETE FROM events_rest WHERE day BETWEEN '2026-06-01' AND '2026-06-30';
		CREATE TABLE events_6 PARTITION OF events FOR VALUES FROM ('2026-06-01') TO ('2026-07-01');
		INSERT INTO events (id, day, mood) TABLE moved`,
	}},
	{name: "detach a partitioned table", queries: []string{"ALTER TABLE events DETACH PARTITION events_2"}},
	{name: "attach it with another bound", queries: []string{
		"ALTER TABLE events ATTACH PARTITION events_2 FOR VALUES FROM ('2026-01-20') TO ('2026-03-01')",
		"INSERT INTO events (id, day) VALUES (1001, '2026-01-25')",
	}},
	{name: "swap the names of parents", queries: []string{
		"ALTER TABLE events RENAME TO spare; ALTER TABLE logs RENAME TO events; ALTER TABLE spare RENAME TO logs",
	}},
	{name: "rename parents", queries: []string{
		"CREATE SCHEMA audit", "ALTER TABLE events SET SCHEMA audit", "ALTER TABLE logs RENAME TO events", "ALTER SCHEMA audit RENAME TO trail",
	}},
	{name: "rewrite", copies: true, queries: []string{"ALTER TABLE events ALTER name TYPE int USING length(name)"}},
	{name: "drop a tree, and create another", queries: []string{
		"DROP TABLE trail.events", "CREATE TABLE trail.events (k text PRIMARY KEY) PARTITION BY HASH (k)",
		`CREATE TABLE hashed_0 PARTITION OF trail.events FOR VALUES WITH (MODULUS 2, REMAINDER 0);
		CREATE TABLE hashed_1 PARTITION OF trail.events FOR VALUES WITH (MODULUS 2, REMAINDER 1)`,
		"INSERT INTO trail.events SELECT 'k' || n FROM generate_series(1, 50) n",
	}},
	{name: "replace a tree with an ordinary table", queries: []string{
		"CREATE TABLE flat (k text PRIMARY KEY); INSERT INTO flat TABLE trail.events",
		"DROP TABLE trail.events; ALTER TABLE flat SET SCHEMA trail; ALTER TABLE trail.flat RENAME TO events",
	}},
}

// awaitEqualParents waits until nothing is skipped, and each partitioned table of the source returns the same rows at the sink.
func (f *feed) awaitEqualParents(t *testing.T) {
	t.Helper()
	f.awaitWatermark(t)
	parents := f.source.rows(t, `SELECT c.oid::regclass::text, string_agg(quote_ident(attname), ', ')
		FROM pg_class c JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped WHERE relkind = 'p' GROUP BY c.oid`)
	require.NotEmpty(t, parents)
	f.await(t, func(s status) error {
		for _, skip := range s.Skipped {
			require.Equal(t, "COPY_DEFERRED", skip.Reason, "%v", skip)
		}
		for _, parent := range parents {
			query := fmt.Sprintf("SELECT count(*) || ' ' || md5(string_agg(r, ' ' ORDER BY r COLLATE \"C\")) FROM %s, format('%%s', ROW(%s)) r",
				parent[0], parent[1])
			got, err := f.sink.query(query)
			if err != nil {
				return err
			}
			if want := f.source.value(t, query); got[0][0] != want {
				return fmt.Errorf("table %s has the count and hash %q, want %q", parent[0], got[0][0], want)
			}
		}
		return compare(f.source, f.sink)
	})
}

func TestPartitionedTablesStayQueryable(t *testing.T) {
	t.Parallel()
	for _, version := range sized(allSources[:1], allSources) {
		for _, mode := range sized([]string{"created", "pg_dump"}, []string{"created", "pg_dump", "created, paused", "pg_dump, paused"}) {
			t.Run(string(version)+"/"+mode, func(t *testing.T) {
				t.Parallel()
				source := sharedCluster(t).install(t, newDB(t, version))
				source.exec(t, partitionedSchema)
				sink := newDB(t, postgres)
				if strings.HasPrefix(mode, "pg_dump") {
					sink = dumpedSink(t, source)
				}
				changePartitions(t, sharedCluster(t).create(t, source, sink, "--table", "*.*"), strings.HasSuffix(mode, "paused"))
			})
		}
	}
}

func changePartitions(t *testing.T, f *feed, paused bool) {
	f.awaitEqualParents(t)
	require.Equal(t, "p", f.sink.value(t, "SELECT relkind FROM pg_class WHERE relname = 'events'"))
	const identity = "SELECT 'events_2_ok'::regclass::oid"
	const storage = "SELECT pg_relation_filenode('events_2_ok')"
	replica := f.sink.value(t, identity)
	if paused {
		f.pause(t)
	}
	for _, change := range partitionChanges {
		t.Log(change.name)
		before := f.sink.value(t, storage)
		f.source.exec(t, change.queries...)
		if !paused {
			f.awaitEqualParents(t)
			require.Equal(t, change.copies, before != f.sink.value(t, storage), "whether the partition was copied again")
		}
	}
	if paused {
		f.run(t, "changefeed", "resume", f.name)
		f.awaitEqualParents(t)
	}
	require.Equal(t, replica, f.sink.value(t, identity), "the replica was dropped and created again")
}

// Without event triggers that log the parents of partitions, the replicas are unrelated tables until such triggers
// are installed. A partition for a new month must not make Weir create a parent that lacks the earlier partitions.
func TestUnattachedReplicasAreAttached(t *testing.T) {
	t.Parallel()
	c, source := sharedCluster(t), newDB(t, postgres15)
	source.exec(t, partitionedSchema)
	f := c.create(t, source.with("ddl=recopy"), newDB(t, postgres), "--table", "public.*")
	f.awaitEqual(t)
	const storage = "SELECT pg_relation_filenode('events_1')"
	before := f.sink.value(t, storage)
	require.Equal(t, null, f.sink.value(t, "SELECT to_regclass('events')"), "nothing would keep the parent up to date")

	c.install(t, source)
	f.awaitEqualParents(t)
	source.exec(t, "ALTER TABLE events DETACH PARTITION events_2")
	f.awaitEqualParents(t)
	require.Equal(t, before, f.sink.value(t, storage), "the partition was copied again")

	// A dispatcher also attaches its partition when it starts.
	f.pause(t)
	f.sink.exec(t, "ALTER TABLE events DETACH PARTITION events_1", "ALTER TABLE events DETACH PARTITION events_rest", "DROP TABLE events")
	f.run(t, "changefeed", "resume", f.name)
	f.awaitEqualParents(t)
}

func TestAParentThatLacksAPartIsReported(t *testing.T) {
	partition := func(name string, year int) string {
		return fmt.Sprintf("CREATE TABLE %s PARTITION OF sales FOR VALUES IN (%d); INSERT INTO sales VALUES (%[2]d)", name, year)
	}
	c, source, sink := pair(t, "CREATE TABLE sales (year int PRIMARY KEY) PARTITION BY LIST (year)", partition("first", 1), partition("secret", 2), orders)
	f := c.create(t, source.with("exclude=secret"), sink, tableFlags("first", "orders")...)
	f.wait(t)

	source.exec(t, partition("added", 3))
	require.Equal(t, "TABLE_NOT_REPLICATED", c.rejected(t, "changefeed", "wait", f.name).Reason)
	found := f.awaitConcern(t, "public.added", "TABLE_NOT_REPLICATED")
	require.Contains(t, found.Cause, "public.sales")
	f.follow(t, found.Command)
	f.wait(t)
	require.Equal(t, [][]string{{"1"}, {"3"}}, sink.rows(t, "SELECT year FROM sales ORDER BY 1"))

	source.exec(t, "CREATE TABLE child (PRIMARY KEY (id)) INHERITS (orders)")
	require.Equal(t, "TABLE_NOT_REPLICATED", c.rejected(t, "changefeed", "wait", f.name).Reason)
	f.run(t, "table", "drop", f.name, "--table", "child")
	f.wait(t)
	f.awaitHealth(t, "ok")
}
