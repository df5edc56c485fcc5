//go:build full

package replication

import (
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTypesAreNotIdentifiedByName(t *testing.T) {
	t.Parallel()
	source := sharedCluster(t).install(t, newDB(t, postgres15))
	source.exec(t, `CREATE TYPE "Boolean" AS ENUM ('yes', 'no'); CREATE TYPE public.date AS ENUM ('blind', 'first');
		CREATE TYPE "double" AS (a int, b int); CREATE DOMAIN blob AS oid; CREATE DOMAIN tinyint AS smallint; CREATE DOMAIN flag AS boolean;
		CREATE DOMAIN "a as integer" AS text;
		CREATE TABLE answers (agreed "Boolean", scan blob, met public.date, two "double", small tinyint, odd "a as integer",
			PRIMARY KEY (agreed, scan));
		CREATE TABLE flags (id int PRIMARY KEY, flag flag);
		INSERT INTO answers VALUES ('yes', 123456, 'blind', '(1,2)', 1, 'x'); INSERT INTO flags VALUES (1, true)`)
	feeds := fanOut(t, source, sized([]product{postgres, sqlite}, allSinks), "--table", "public.*")
	for _, f := range feeds {
		f.awaitEqual(t, "answers")
	}
	source.exec(t, "INSERT INTO answers VALUES ('no', 654321, 'first', '(3,4)', 2, 'y')", "UPDATE answers SET scan = 7 WHERE agreed = 'yes'")
	for _, f := range feeds {
		f.awaitEqual(t, "answers")
	}
	feeds[0].sink.await(t, "SELECT pg_typeof(flag) || ' ' || flag FROM flags", "boolean true")
}

// Each table at this sink would accept the source's rows, and end up with other values or lose something of the user's.
func TestSinkTablesThatWouldChangeValuesAreSkipped(t *testing.T) {
	t.Parallel()
	source, sink := sharedCluster(t).install(t, newDB(t, postgres15)), newDB(t, postgres)
	source.exec(t, `CREATE DOMAIN price AS numeric(14, 6); CREATE DOMAIN label AS varchar(50); CREATE TYPE pair AS (a numeric, b text);
		CREATE TABLE rounded (id int PRIMARY KEY, v price); INSERT INTO rounded VALUES (1, 0.004321);
		CREATE TABLE cut (id int PRIMARY KEY, v label[]); INSERT INTO cut VALUES (1, '{orange juice}');
		CREATE TABLE nested (id int PRIMARY KEY, v pair); INSERT INTO nested VALUES (1, '(0.004321,x)');
		CREATE TABLE computed (id int PRIMARY KEY, v int); INSERT INTO computed VALUES (1, 5);
		CREATE TABLE formula (id int PRIMARY KEY, v int GENERATED ALWAYS AS (id * 3) STORED); INSERT INTO formula VALUES (1);
		CREATE TABLE merged (id text PRIMARY KEY); INSERT INTO merged VALUES ('a');
		CREATE TABLE tree (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE bounded PARTITION OF tree FOR VALUES FROM (0) TO (10);
		CREATE TABLE detached (id int PRIMARY KEY); INSERT INTO tree VALUES (1); INSERT INTO detached VALUES (50);
		CREATE TABLE indexed (id int PRIMARY KEY, v int); INSERT INTO indexed VALUES (1, 1)`)
	sink.exec(t, `CREATE DOMAIN price AS numeric(10, 2); CREATE DOMAIN label AS varchar(5); CREATE TYPE pair AS (a numeric(10, 2), b text);
		CREATE COLLATION folded (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
		CREATE TABLE rounded (id int PRIMARY KEY, v price); CREATE TABLE cut (id int PRIMARY KEY, v label[]);
		CREATE TABLE nested (id int PRIMARY KEY, v pair);
		CREATE TABLE computed (id int PRIMARY KEY, v int GENERATED ALWAYS AS (id * 2) STORED);
		CREATE TABLE formula (id int PRIMARY KEY, v int GENERATED ALWAYS AS (id * 2) STORED);
		CREATE TABLE merged (id text COLLATE folded PRIMARY KEY);
		CREATE TABLE tree (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE bounded PARTITION OF tree FOR VALUES FROM (0) TO (5);
		CREATE TABLE detached PARTITION OF tree FOR VALUES FROM (50) TO (60);
		CREATE TABLE indexed (id int PRIMARY KEY, v int); CREATE INDEX by_user ON indexed (abs(v))`)
	f := sharedCluster(t).create(t, source, sink, "--table", "public.*")
	f.awaitEqual(t, "indexed")
	source.exec(t, "ALTER TABLE indexed ALTER v TYPE text")

	skips := map[string]skipped{}
	for table, why := range map[string]string{
		"rounded": "numeric(10,2)", "cut": "character varying(5)[]", "nested": "pair", "computed": "is generated", "formula": "(id * 3)",
		"merged": "nondeterministic", "bounded": "FROM (0) TO (5)", "detached": "is a partition of public.tree", "indexed": "abs(text)",
	} {
		skips[table] = f.awaitSkipped(t, table)
		assert.Equal(t, "SCHEMA_MISMATCH", skips[table].Reason)
		assert.Contains(t, skips[table].Detail, why)
	}
	assert.Equal(t, "degraded", f.status(t).Health)
	assert.Equal(t, "by_user", sink.value(t, "SELECT to_regclass('by_user')"), "the table was dropped")

	// A new copy reconciles types and generated columns by itself. The rest is the user's decision.
	sink.exec(t, "ALTER TABLE formula ALTER v DROP EXPRESSION", `ALTER TABLE merged ALTER id TYPE text COLLATE "C"`,
		"ALTER TABLE tree DETACH PARTITION bounded", "ALTER TABLE tree DETACH PARTITION detached", "DROP INDEX by_user")
	f.run(t, append([]string{"table", "copy", f.name}, tableFlags(slices.Collect(maps.Keys(skips))...)...)...)
	f.awaitEqualParents(t)
}

func TestASQLiteKeyThatIgnoresCaseIsSkipped(t *testing.T) {
	t.Parallel()
	source, sink := sharedCluster(t).install(t, newDB(t, postgres15)), newDB(t, sqlite)
	source.exec(t, `CREATE TABLE merged (id text PRIMARY KEY); INSERT INTO merged VALUES ('a'), ('A');
		CREATE TABLE kept (id uuid PRIMARY KEY); INSERT INTO kept VALUES (gen_random_uuid())`)
	sink.exec(t, "CREATE TABLE merged (id TEXT COLLATE NOCASE PRIMARY KEY); CREATE TABLE kept (id TEXT COLLATE NOCASE PRIMARY KEY)")
	f := sharedCluster(t).create(t, source, sink, "--table", "public.*")
	require.Contains(t, f.awaitSkipped(t, "merged").Detail, "would merge rows")
	f.awaitEqual(t, "kept")
}

func TestKeysWithSeveralSpellingsAreNotSplit(t *testing.T) {
	t.Parallel()
	source := sharedCluster(t).install(t, newDB(t, postgres15))
	source.exec(t, `CREATE EXTENSION citext; CREATE TABLE members (handle citext PRIMARY KEY);
		INSERT INTO members SELECT CASE n % 2 WHEN 0 THEN 'User' ELSE 'user' END || n FROM generate_series(1, 200) n;
		CREATE TABLE waits (id text PRIMARY KEY); INSERT INTO waits SELECT n || ' days' FROM generate_series(2, 200) n`)
	sink := dumpedSink(t, source)
	_, command := sharedCluster(t).plan(source, sink, "--table", "members,split=2")
	_, err := sharedCluster(t).try(t, command...)
	require.ErrorContains(t, err, "KEY_NOT_SPLITTABLE")

	f := sharedCluster(t).create(t, source, sink, "--table", "members", "--table", "waits,split=2")
	f.awaitEqual(t)
	_, err = f.try(t, "operator", "split", strconv.Itoa(f.owner(t, "members").ID), "--key", "u")
	require.ErrorContains(t, err, "KEY_NOT_SPLITTABLE")

	// No request can prevent a change of the key's type, so the writers check too.
	source.exec(t, "ALTER TABLE waits ALTER id TYPE interval USING id::interval")
	skip := f.awaitSkipped(t, "waits")
	require.Equal(t, "KEY_NOT_SPLITTABLE", skip.Reason)
	recopy := f.commandFor(t, skip)
	merge := []string{"operator", "merge"}
	for _, d := range f.dispatchers(t) {
		if d.Table == "public.waits" {
			merge = append(merge, strconv.Itoa(d.ID))
		}
	}
	f.run(t, append(merge, "--wait")...)
	f.follow(t, recopy)
	f.awaitEqual(t, "members", "waits")
}
