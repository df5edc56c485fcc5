package sinktest

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// NewStaging is NewTracked for a changefeed whose copies are staged.
func NewStaging(t *testing.T, p *Fixture) *Tracked {
	t.Helper()
	f := &Tracked{t: t, p: p, run: 1, ts: 10, stages: true}
	f.trigger = f.claim(Target{Trigger: true}, fsm.Position{})
	return f
}

func stagerOf(t *testing.T, w dispatcher.SpanWriter) dispatcher.ReplicaWriter {
	t.Helper()
	stager, ok := w.(dispatcher.ReplicaWriter)
	require.True(t, ok)
	return stager
}

// Fill copies a writer's only gap, and returns the tables that are then ready to swap.
func (f *Tracked) Fill(w dispatcher.SpanWriter, definition string, rows ...dispatcher.Change) []dispatcher.TableName {
	f.t.Helper()
	gaps := Gaps(f.t, w)
	require.Len(f.t, gaps, 1)
	require.Empty(f.t, gaps[0].Reason, gaps[0].Detail)
	done := &dispatcher.CopyProgress{Gap: gaps[0], Done: true, ReadUpTo: f.ts, Table: new(Define(definition))}
	require.NoError(f.t, f.Write(w, dispatcher.Batch{Changes: rows, Copy: done}))
	ready, err := stagerOf(f.t, w).ReadyToSwap(f.t.Context())
	require.NoError(f.t, err)
	return ready
}

func (f *Tracked) stream(w dispatcher.SpanWriter, changes ...dispatcher.Change) error {
	return f.Write(w, dispatcher.Batch{Changes: changes})
}

func (p *Fixture) stagingTable(t *testing.T) string {
	t.Helper()
	return "weir_copy_" + p.Query(t, "SELECT id FROM weir_gaps")[0][:16]
}

// stagedCopy: readers keep the old rows until all spans are filled and a barrier is beyond everything that was read.
func stagedCopy(t *testing.T, p *Fixture) {
	f := NewStaging(t, p)
	old := f.Replica("t", Plain, Put(1, "old"), Put(2, "gone"), Put(7, "old"))
	f.Migrate(Recopy("t", Plain, schema.CopyOwn))
	since, staging := int64(f.ts), p.stagingTable(t)
	f.Fill(old, Plain, Put(3, "of a copy that is restarted"))
	f.Migrate(Recopy("t", Plain, schema.CopyOwn))
	require.Equal(t, []dispatcher.Gap{{StaleSinceMS: since, Staging: dispatcher.Staging{Active: true}}}, Gaps(t, old))
	require.NoError(t, f.Write(old, progress(At(0), dispatcher.Gap{After: "1;"}, Put(1, "new"))))

	left, right := f.claim(Target{Table: "t", Span: Between(0, 5)}, At(f.ts)), f.claim(Target{Table: "t", Span: Between(5, 0)}, At(f.ts))
	require.ErrorAs(t, f.stream(old, Put(3, "of a stale owner")), new(*dispatcher.FencedError))
	require.Equal(t, "1;", Gaps(t, left)[0].After)
	require.Empty(t, f.Fill(left, Plain))
	early := f.barrier(Step("t", "t", Plain))
	require.NoError(t, f.stream(left, Put(4, "streamed")))
	require.Equal(t, []dispatcher.TableName{public("t")}, f.Fill(right, Plain, Put(7, "new")))
	f.apply(early)
	require.Equal(t, "1|old; 2|gone; 7|old", p.rows(t, "t", "id", "v"))

	f.Migrate(Step("t", "t", Plain))
	require.Equal(t, Complete, State(t, right))
	require.NoError(t, f.stream(right, Put(8, "later")))
	require.Equal(t, "1|new; 4|streamed; 7|new; 8|later", p.rows(t, "t", "id", "v"))
	require.Empty(t, p.Layout(t, staging))
}

// stagedCopyAlters: the swap changes types and the key, and keeps the user's objects.
func stagedCopyAlters(t *testing.T, p *Fixture) {
	f := NewStaging(t, p)
	p.Query(t, "CREATE TABLE t (id bigint PRIMARY KEY, v text, mine bigint)")
	p.Query(t, "CREATE VIEW report AS SELECT mine FROM t")
	w := f.Replica("t", Plain, Put(1, "no number"))
	p.Query(t, "CREATE UNIQUE INDEX by_mine ON t (mine)")
	const definition = "code text; n bigint"
	f.Migrate(Recopy("t", definition, schema.CopyOwn, dropColumn("id"), renameColumn("v", "n"), Retype("n", "bigint")))
	f.Fill(w, definition, Rows([]string{"code text a", "n bigint 5"}, []string{"code text b", "n bigint NULL"})...)
	require.Equal(t, "no number", p.rows(t, "t", "n"))
	f.Migrate(Step("t", "t", definition))
	require.Empty(t, Gaps(t, w))
	require.Equal(t, "a|5; b|<nil>", p.rows(t, "t", "code", "n"))
	require.ElementsMatch(t, []string{"code key", "mine", "n"}, p.Columns(t, public("t")))
	require.Len(t, p.Query(t, "SELECT mine FROM report"), 2)
	duplicates := Rows([]string{"code text a", "mine bigint 1"}, []string{"code text b", "mine bigint 1"})
	require.Equal(t, replica.ReasonMismatch, Stop(t, f.stream(w, duplicates...)).Reason, "the index is still there")
}

// stagingTableDropped: pages that the user has dropped with the staging table are copied again.
func stagingTableDropped(t *testing.T, p *Fixture) {
	f := NewStaging(t, p)
	w := f.Replica("t", Plain, Put(1, "old"))
	f.Migrate(Recopy("t", Plain, schema.CopyOwn))
	f.Fill(w, Plain, Put(1, "new"))
	staging := p.stagingTable(t)
	p.Query(t, "DROP TABLE "+staging)
	require.Equal(t, dispatcher.ReasonCopyNeeded, Stop(t, f.stream(w, Put(2, "new"))).Reason)
	f.Migrate(Step("t", "t", Plain))
	require.Equal(t, dispatcher.Staging{Active: true}, Gaps(t, w)[0].Staging)
	require.Equal(t, "1|old", p.rows(t, "t", "id", "v"))

	_, metadata, err := p.planner(t).Leftovers(t.Context(), p.URI, "c1", "shop", true)
	require.NoError(t, err)
	require.Contains(t, strings.Join(metadata, " "), staging)
	require.Empty(t, p.Layout(t, staging))
}

// swapInterrupted: wherever an attempt ends, the table has all of its old rows or all of its new ones.
func swapInterrupted(t *testing.T, p *Fixture) {
	f := NewStaging(t, p)
	gone := errors.New("gone")
	for _, definition := range []string{Plain, Plain + "; n bigint"} {
		for cut, err := 1, gone; err != nil; cut++ {
			require.ErrorIs(t, err, gone)
			name := "t" + strconv.FormatUint(f.ts, 10)
			w := f.Replica(name, Plain, Put(1, "old"))
			f.Migrate(Recopy(name, definition, schema.CopyOwn))
			f.Fill(w, definition, Put(2, "new"))
			ddl, checks := f.barrier(Step(name, name, definition)), 0
			_, err = f.trigger.WriteDDL(t.Context(), ddl, func() error {
				checks++
				if checks >= cut {
					return gone
				}
				return nil
			})
			f.apply(ddl)
			require.Contains(t, []string{"1|old", "2|new"}, p.rows(t, name, "id", "v"), "at %d", cut)
			if State(t, w) != Complete {
				f.Fill(w, definition, Put(2, "new"))
				f.Migrate(Step(name, name, definition))
			}
			require.Equal(t, Complete+" 2|new", State(t, w)+" "+p.rows(t, name, "id", "v"), "at %d", cut)
		}
	}
}

// uniqueConstraints: values may pass between rows, also during the first copy. A real duplicate fails, and replaces no row.
func uniqueConstraints(t *testing.T, p *Fixture) {
	const definition = "id bigint; n bigint"
	put := func(id, n int) dispatcher.Change { return Update(ID(id), Typed("n", "bigint", strconv.Itoa(n))) }
	f := NewStaging(t, p)
	for name, extra := range map[string]string{"t": "", "wider": ", mine bigint"} {
		p.Query(t, "CREATE TABLE "+name+" (id bigint PRIMARY KEY, n bigint UNIQUE"+extra+")")
		w := f.Add(name)
		require.Equal(t, dispatcher.ReasonCopyNeeded, State(t, w))
		f.Migrate(Recopy(name, definition, schema.CopyOwn))
		f.Fill(w, definition, put(1, 2), put(2, 2))
		require.NoError(t, f.stream(w, put(1, 1)))
		f.Migrate(Step(name, name, definition))
		require.Empty(t, Gaps(t, w))

		require.NoError(t, f.stream(w, put(2, 0), put(1, 2), put(2, 1), put(3, 0)))
		checker, _ := w.(dispatcher.ReplicaWriter)
		require.False(t, checker.CanSplit())
		require.Equal(t, replica.ReasonMismatch, Stop(t, f.stream(w, put(4, 1))).Reason)

		f.Migrate(Recopy(name, definition, schema.CopyOwn))
		f.Fill(w, definition, put(1, 5), put(2, 5))
		f.Migrate(Step(name, name, definition))
		require.Equal(t, replica.ReasonMismatch, State(t, w))
		require.Equal(t, "1|2; 2|1; 3|0", p.rows(t, name, "id", "n"))
	}
}
