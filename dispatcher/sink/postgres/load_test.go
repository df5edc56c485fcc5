//go:build full

package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

func page(rows ...dispatcher.Change) dispatcher.Batch {
	return dispatcher.Batch{Changes: rows, Copy: &dispatcher.CopyProgress{Table: new(sinktest.Define(sinktest.Plain))}}
}

// A page is one COPY, so its size does not add statements. Rows that exist make the writer use upserts.
func TestAPageIsLoadedWithCopy(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewTracked(t, p)
	w := f.Add("t")
	require.NoError(t, f.Write(w, page(puts(0, 5000, "a")...)))
	require.Equal(t, []string{"5000|1"}, p.Query(t, "SELECT count(*), count(DISTINCT cmin::text) FROM t"))
	require.NoError(t, f.Write(w, page(sinktest.Put(5000, "b"), sinktest.Put(1, "b"))))
	require.Equal(t, []string{"1", "5000"}, p.Query(t, "SELECT id FROM t WHERE v = 'b' ORDER BY id"))
}

func TestALargeRawPageIsOneTransactionOfSeveralStatements(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewTracked(t, p)
	batch := page()
	batch.Raw = &dispatcher.RawPage{Rows: 40_000, Sample: sinktest.Put(0, "0")}
	for id := range batch.Raw.Rows {
		batch.Raw.Text = fmt.Appendf(batch.Raw.Text, "%d\t%[1]d\n", id)
	}
	require.NoError(t, f.Write(f.Add("t"), batch))
	require.Equal(t, []string{"40000|1|3"},
		p.Query(t, "SELECT count(*), count(DISTINCT xmin::text), count(DISTINCT cmin::text) FROM t WHERE v = id::text"))
}

func TestCopyKeepsEveryValue(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewTracked(t, p)
	texts := []string{"", `\N`, `\.`, "a\tb\nc\rd\\", "\n\\.\n", "ü😀", strings.Repeat("long\n", 40_000)}
	for table, texts := range map[string][]string{"small": texts, "large": {"x", strings.Repeat("x", maxLoadedValue+1)}} {
		rows := sinktest.Rows([]string{"id bigint -1", "v text NULL", "b bytea NULL"})
		for id, text := range texts {
			rows = append(rows, sinktest.Row(sinktest.ID(id), sinktest.Text("v", text), sinktest.Typed("b", "bytea", text)))
		}
		f.Replica(table, sinktest.Plain+"; b bytea", rows...)
		require.Equal(t, append([]string{"<nil>"}, texts...),
			p.Query(t, "SELECT v FROM "+table+" WHERE convert_to(v, 'UTF8') IS NOT DISTINCT FROM b ORDER BY id"))
	}
}

// puts returns inserts of the ids from first up to end.
func puts(first, end int, v string) (rows []dispatcher.Change) {
	for id := first; id < end; id++ {
		rows = append(rows, sinktest.Put(id, v))
	}
	return rows
}

func updated(id int, v string) dispatcher.Change {
	c := sinktest.Put(id, v)
	c.Update = true
	return c
}

// A default that records the statement tells how each row was inserted.
func TestInsertsOfALargeBatchAreLoadedWithCopy(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewTracked(t, p)
	w := f.Replica("t", sinktest.Plain, puts(1, 4, "old")...)
	p.Query(t, "ALTER TABLE t ADD how text DEFAULT split_part(current_query(), ' ', 1)")
	write := func(changes ...dispatcher.Change) { require.NoError(t, f.Write(w, dispatcher.Batch{Changes: changes})) }
	loaded := func(v string) []string {
		return p.Query(t, "SELECT count(*), count(*) FILTER (WHERE how = 'COPY') FROM t WHERE v = '"+v+"'")
	}

	mixed := []dispatcher.Change{
		updated(1, "updated"), sinktest.Delete(2), sinktest.Delete(3), sinktest.Put(3, "reinserted"), sinktest.Delete(4), sinktest.Put(4, "absent"),
		sinktest.Put(5, "inserted"), updated(5, "both"), sinktest.Put(6, "gone"), sinktest.Delete(6), updated(7, "missing"),
	}
	write(append(mixed, puts(1000, 4000, "a")...)...)
	require.Equal(t, []string{"1|updated", "3|reinserted", "4|absent", "5|both", "7|missing"},
		p.Query(t, "SELECT id, v FROM t WHERE id < 1000 ORDER BY id"))
	require.Equal(t, []string{"3000|3000"}, loaded("a"))

	// After a copy, the stream can insert rows that the pages already had.
	write(puts(3999, 7000, "b")...)
	require.Equal(t, []string{"3001|1"}, loaded("b"))
	write(puts(7000, 10_000, "c")...)
	require.Equal(t, []string{"3000|0"}, loaded("c"), "right after a conflict")
	for range 200 {
		write()
	}
	write(puts(10_000, 13_000, "d")...)
	require.Equal(t, []string{"3000|3000"}, loaded("d"))
}
