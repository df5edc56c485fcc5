//go:build full

package postgres

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/dispatcher/schema"
)

// A sink that was loaded from pg_dump has the source's foreign keys and inheritance.
func TestMigrationOfADumpedSchema(t *testing.T) {
	p := newFixture(t)
	p.Query(t, `CREATE TABLE t (id bigint PRIMARY KEY, v text); CREATE INDEX by_v ON t (v);
		CREATE TABLE heir (PRIMARY KEY (id)) INHERITS (t); INSERT INTO heir VALUES (1, 'heir');
		CREATE TABLE parent (id bigint PRIMARY KEY, v text);
		CREATE TABLE child (id bigint PRIMARY KEY REFERENCES parent REFERENCES t, v text); CREATE INDEX child_by_v ON child (v)`)
	f := sinktest.NewTracked(t, p)
	w := f.Add("t")
	require.Equal(t, sinktest.Copying, sinktest.State(t, w), "the rows of an heir are not the table's")
	f.Copy(w, sinktest.Plain, sinktest.Put(1, "a"), sinktest.Delete(1), sinktest.Put(2, "b"))
	f.Replica("parent", sinktest.Plain)
	child := f.Replica("child", sinktest.Plain, sinktest.Put(2, "c"))
	truncate := sinktest.Step("t", "t", sinktest.Plain)
	truncate.Truncate = true
	f.Migrate(truncate, sinktest.Step("parent", "", ""))
	require.Equal(t, sinktest.Complete, sinktest.State(t, w))
	require.Equal(t, []string{"1|heir", "2|c"}, p.Query(t, "SELECT * FROM t; SELECT * FROM child"))
	require.Empty(t, p.Layout(t, "parent"))

	f.Migrate(sinktest.Recopy("child", "id uuid; v text", schema.CopyOwn))
	require.Equal(t, sinktest.Copying, sinktest.State(t, child))
	require.Equal(t, "id|uuid|t, v|text|f", p.Layout(t, "child"))
	require.Len(t, p.Query(t, "SELECT 1 FROM pg_indexes WHERE indexname LIKE '%by_v'"), 2)
}

func TestFailedStepBecomesAGap(t *testing.T) {
	p := newFixture(t)
	uri, err := url.Parse(p.URI)
	require.NoError(t, err)
	user := "migrator_" + uri.Path[1:] // roles are shared by all databases
	p.Query(t, "CREATE ROLE "+user+" LOGIN; GRANT ALL ON SCHEMA public TO "+user+"; CREATE TABLE hidden (id bigint PRIMARY KEY)")
	uri.User = url.User(user)
	p.URI = uri.String()
	f := sinktest.NewTracked(t, p)
	require.Equal(t, dispatcher.ReasonSinkHasRows, sinktest.State(t, f.Add("hidden")), "an unreadable table may have rows")
	for table, c := range map[string]struct{ cause, reason, cure string }{
		"viewed": {"CREATE VIEW report AS SELECT v FROM viewed", replica.ReasonMismatch, "DROP VIEW report"},
		"t":      {createTrigger, replica.ReasonSideEffect, dropTrigger},
		"parent": {
			"CREATE TABLE child (id bigint REFERENCES parent INITIALLY DEFERRED); INSERT INTO child VALUES (1)",
			replica.ReasonMismatch, "DROP TABLE child",
		},
		"taken_off": {"ALTER TABLE taken_off OWNER TO current_user", replica.ReasonDenied, "ALTER TABLE taken_off OWNER TO " + user},
	} {
		w := f.Replica(table, sinktest.Plain, sinktest.Put(1, "a"))
		p.Query(t, c.cause)
		f.Migrate(sinktest.Recopy(table, "id bigint; v bytea", schema.CopyOwn), sinktest.Step("", "after_"+table, sinktest.Plain))
		require.Equal(t, c.reason, sinktest.State(t, w), table)
		require.Equal(t, []string{"1|a"}, p.Query(t, "SELECT * FROM "+table), "the step is undone")
		require.NotEmpty(t, p.Layout(t, "after_"+table))
		p.Query(t, c.cure)
		f.Migrate(sinktest.Recopy(table, "id bigint; v bytea", schema.CopyOwn))
		require.Equal(t, sinktest.Copying, sinktest.State(t, w), table)
	}
}

func TestValuesThatAreNotRetried(t *testing.T) {
	p := newFixture(t)
	p.Query(t, "CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE t (id text PRIMARY KEY, m mood)")
	f := sinktest.NewTracked(t, p)
	w, id := f.Follow("t"), sinktest.Text("id", "a")
	unknown := sinktest.Typed("m", "mood", strings.Repeat("glad", 9000))
	require.Contains(t, sinktest.RejectsValue(t, f, w, sinktest.Row(id, unknown)), "enum public.mood")
	incompressible := p.Query(t, "SELECT string_agg(md5(i::text), '') FROM generate_series(1, 200) i")[0]
	require.Contains(t, sinktest.RejectsValue(t, f, w, sinktest.Row(sinktest.Text("id", incompressible))), "t_pkey")
	require.Contains(t, sinktest.RejectsValue(t, f, w, sinktest.Row(sinktest.Text("id", "\xff"))), "encoding")
}
