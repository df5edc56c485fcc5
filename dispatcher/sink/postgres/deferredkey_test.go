//go:build full

package postgres

import (
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// pageOfMany returns a page of a table that is large enough to defer its key. The copy has read the ids below first.
func pageOfMany(first, end int, v string) dispatcher.Batch {
	batch := page(puts(first, end, v)...)
	batch.Copy.Total, batch.Copy.Gap.Rows, batch.Copy.Gap.After = 1_000_000, uint64(end), "cursor"
	return batch
}

const indexKinds = "SELECT CASE WHEN indisprimary THEN 'primary' ELSE 'placeholder' END FROM pg_index WHERE indrelid = 't'::regclass"

func TestADeferredKeyIsBuiltBeforeAnythingNeedsIt(t *testing.T) {
	last, split := pageOfMany(20, 30, "a"), pageOfMany(20, 30, "a")
	last.Copy.Done = true
	split.Copy.Gap.Span = fsm.Span{End: "\xf0"}
	mixed := pageOfMany(19, 30, "a")
	mixed.Changes[1] = sinktest.Delete(100)
	for name, c := range map[string]struct {
		prepare string
		batch   dispatcher.Batch
		rows    string
	}{
		"the last page":                {batch: last, rows: "30"},
		"a page of a span":             {batch: split, rows: "30"},
		"a copy that starts over":      {batch: pageOfMany(0, 10, "b"), rows: "20"},
		"a page that cannot be loaded": {batch: mixed, rows: "29"},
		"a streamed change":            {batch: dispatcher.Batch{Changes: []dispatcher.Change{updated(1, "b")}}, rows: "20"},
		"a key added by hand":          {prepare: "ALTER TABLE t ADD PRIMARY KEY (id)", batch: last, rows: "30"},
		"a table that has grown large": {
			prepare: "ALTER TABLE t SET (fillfactor = 10); INSERT INTO t SELECT -i, repeat('x', 500) FROM generate_series(1, 33000) i",
			batch:   pageOfMany(20, 30, "a"), rows: "33030",
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newFixture(t)
			f := sinktest.NewTracked(t, p)
			w := f.Add("t")
			require.NoError(t, f.Write(w, pageOfMany(0, 10, "a")))
			require.NoError(t, f.Write(w, pageOfMany(10, 20, "a")))
			require.Equal(t, []string{"placeholder"}, p.Query(t, indexKinds))
			if c.prepare != "" {
				p.Query(t, c.prepare)
			}
			require.NoError(t, f.Write(f.Follow("t"), c.batch))
			require.Equal(t, []string{c.rows + "|" + c.rows}, p.Query(t, "SELECT count(*), count(DISTINCT id) FROM t"))
			require.Contains(t, p.Query(t, indexKinds), "primary")
			if c.prepare == "" {
				require.Equal(t, []string{"primary"}, p.Query(t, indexKinds))
			}
		})
	}
}

func TestASuccessorKeepsAKeyDeferred(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewTracked(t, p)
	stale := f.Add("t")
	require.NoError(t, f.Write(stale, pageOfMany(0, 10, "a")))
	require.NoError(t, f.Write(f.Follow("t"), pageOfMany(10, 20, "a")))
	last := pageOfMany(10, 20, "stale")
	last.Copy.Done = true
	var fenced *dispatcher.FencedError
	require.ErrorAs(t, f.Write(stale, last), &fenced)
	require.Equal(t, []string{"placeholder"}, p.Query(t, indexKinds))
	require.Equal(t, []string{"20"}, p.Query(t, "SELECT count(*) FROM t"))
}

func TestASchemaChangeBuildsADeferredKey(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewTracked(t, p)
	require.NoError(t, f.Write(f.Add("t"), pageOfMany(0, 10, "a")))
	f.Migrate(sinktest.Recopy("t", sinktest.Plain, schema.CopyMerge))
	require.Equal(t, []string{"primary"}, p.Query(t, indexKinds))
}

func TestADuplicateFromAnotherWriterIsReported(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewTracked(t, p)
	w := f.Add("t")
	require.NoError(t, f.Write(w, pageOfMany(0, 10, "a")))
	p.Query(t, "INSERT INTO t VALUES (5, 'by hand')")
	last := pageOfMany(10, 20, "a")
	last.Copy.Done = true
	var stop *dispatcher.StopError
	require.ErrorAs(t, f.Write(w, last), &stop)
	require.Contains(t, stop.Text, "(id)=(5) is duplicated")
}

func TestAPublishedDatabaseDefersNoKey(t *testing.T) {
	p := newFixture(t)
	p.Query(t, "CREATE PUBLICATION onward FOR ALL TABLES")
	f := sinktest.NewTracked(t, p)
	require.NoError(t, f.Write(f.Add("t"), pageOfMany(0, 10, "a")))
	require.Equal(t, []string{"primary"}, p.Query(t, indexKinds))
}

func TestAKeyThatCannotBeBuiltFailsNoBarrier(t *testing.T) {
	const wider = sinktest.Plain + "; n integer"
	for name, c := range map[string]struct {
		step  schema.Step
		state string
	}{
		"a new copy":   {sinktest.Recopy("t", sinktest.Plain, schema.CopyReplace), sinktest.Copying},
		"a new column": {sinktest.Step("t", "t", wider, sinktest.AddColumn("n", "integer", "")), sinktest.Copying},
		"a merge":      {sinktest.Recopy("t", sinktest.Plain, schema.CopyMerge), "SCHEMA_MISMATCH"},
		"a drop":       {sinktest.Step("t", "", ""), sinktest.Complete},
	} {
		t.Run(name, func(t *testing.T) {
			p := newFixture(t)
			f := sinktest.NewStaging(t, p)
			w := f.Add("t")
			require.NoError(t, f.Write(w, pageOfMany(0, 10, "a")))
			p.Query(t, "INSERT INTO t VALUES (5, 'by hand')")
			f.Migrate(c.step)
			require.Equal(t, c.state, sinktest.State(t, w))
			if c.state == sinktest.Copying {
				require.Equal(t, []string{"primary"}, p.Query(t, indexKinds))
				require.Empty(t, p.Query(t, "TABLE t"))
			}
		})
	}
}

func TestAKeyIsBuiltBesideTheUsersUniqueIndex(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewTracked(t, p)
	w := f.Add("t")
	require.NoError(t, f.Write(w, pageOfMany(0, 10, "a")))
	p.Query(t, "CREATE UNIQUE INDEX mine ON t (id)")
	last := pageOfMany(10, 20, "a")
	last.Copy.Done = true
	require.NoError(t, f.Write(w, last))
	require.Equal(t, []string{"mine", "t_pkey"}, p.Query(t, "SELECT indexname FROM pg_indexes WHERE tablename = 't' ORDER BY 1"))
}

// A reader that arrives while the build waits for an earlier one must get its turn before that one ends.
func TestAWaitingKeyBuildLetsReadersPass(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewTracked(t, p)
	w := f.Add("t")
	require.NoError(t, f.Write(w, pageOfMany(0, 10, "a")))
	pool, err := sql.Open("pgx", p.URI)
	require.NoError(t, err)
	defer func() { require.NoError(t, pool.Close()) }()
	reader, err := pool.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = reader.ExecContext(t.Context(), "SELECT FROM t")
	require.NoError(t, err)

	last, written := pageOfMany(10, 20, "a"), make(chan error, 1)
	last.Copy.Done = true
	go func() { written <- f.Write(w, last) }()
	const waits = "SELECT FROM pg_locks WHERE relation = 't'::regclass AND NOT granted"
	for len(written) == 0 && len(p.Query(t, waits)) == 0 {
		time.Sleep(time.Millisecond)
	}
	require.Equal(t, []string{"10"}, p.Query(t, "SELECT count(*) FROM t"))
	require.NoError(t, reader.Commit())
	require.NoError(t, <-written, "the build has held up the reader until its own timeout")
}
