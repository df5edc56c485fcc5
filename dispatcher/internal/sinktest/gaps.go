package sinktest

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

func progress(start fsm.Position, gap dispatcher.Gap, rows ...dispatcher.Change) dispatcher.Batch {
	return dispatcher.Batch{Changes: rows, Resume: start, Copy: &dispatcher.CopyProgress{Gap: gap, Table: new(Define(Plain))}}
}

// copyResumes: the cursor commits with the rows, and follows the keys through a split and a merge.
func copyResumes(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	require.True(t, p.Sink(t, Hooks{}).Properties().TracksCopies)
	start := f.copyStart()
	w := f.claim(Target{Table: "t"}, start)
	require.Equal(t, []dispatcher.Gap{{}}, Gaps(t, w))
	cursor := strings.Repeat("'\"\\?ü😀\x00", 500)
	require.NoError(t, w.Write(t.Context(), progress(start, dispatcher.Gap{After: cursor, Rows: 7}, Put(1, "a")), Always))
	bad := progress(start, dispatcher.Gap{After: "lost"}, Put(2, "b"), Row(ID(3), Text("unknown", "c")))
	require.Equal(t, replica.ReasonMismatch, Stop(t, w.Write(t.Context(), bad, Always)).Reason)

	left := f.claim(Target{Table: "t", Span: Between(0, 5)}, start)
	require.Equal(t, []dispatcher.Gap{{Span: Between(0, 5), After: cursor, Rows: 7}}, Gaps(t, left))
	require.ErrorAs(t, w.Write(t.Context(), progress(start, dispatcher.Gap{After: "stale"}), Always), new(*dispatcher.FencedError))
	require.ErrorContains(t, left.Write(t.Context(), progress(start, dispatcher.Gap{}), Always), "is not within")
	done := progress(start, dispatcher.Gap{Span: Between(0, 3)})
	done.Copy.Done = true
	require.NoError(t, left.Write(t.Context(), done, Always))

	right := f.claim(Target{Table: "t", Span: Between(5, 0)}, start)
	require.Equal(t, []dispatcher.Gap{{Span: Between(5, 0), After: cursor}}, Gaps(t, right), "the rows are counted once")
	skipped := dispatcher.Gap{Span: Between(8, 0), Reason: "WHY", Detail: "ü\x00\xff"}
	require.NoError(t, right.Write(t.Context(), progress(start, skipped), Always))
	require.Equal(t, []dispatcher.Gap{{Span: Between(3, 8), After: cursor}, skipped}, Gaps(t, f.claim(Target{Table: "t"}, start)))
	require.Equal(t, "1|a", p.rows(t, "t", "id", "v"))
}

// concurrentCopies: spans that inherit one gap, from a claim or a barrier, lose none of each other's progress.
func concurrentCopies(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	start, spans := f.copyStart(), []fsm.Span{Between(0, 10), Between(10, 20), Between(20, 0)}
	require.NoError(t, f.claim(Target{Table: "t"}, start).Write(t.Context(), progress(start, dispatcher.Gap{}), Always))
	writers := make([]dispatcher.SpanWriter, len(spans))
	for i, span := range spans {
		writers[i] = f.claim(Target{Table: "t", Span: span}, start)
	}
	for range 2 {
		require.Len(t, p.Query(t, "SELECT 1 FROM weir_gaps"), len(spans), "each span has a row of its own")
		var all sync.WaitGroup
		for i, w := range writers {
			all.Go(func() {
				for page := 1; page <= 5; page++ {
					gap := dispatcher.Gap{Span: spans[i], After: strconv.Itoa(10*i + page)}
					assert.NoError(t, w.Write(t.Context(), progress(start, gap, Put(10*i+page, "a")), Always))
				}
			})
		}
		all.Wait()
		for i, w := range writers {
			require.Equal(t, []dispatcher.Gap{{Span: spans[i], After: strconv.Itoa(10*i + 5)}}, Gaps(t, w))
		}
		f.Migrate(Step("t", "t", Plain))
	}
	require.Equal(t, Copying, State(t, f.claim(Target{Table: "t"}, start)), "neither a barrier nor a merge makes a first claim")
}

type planner interface {
	TablesWithRows(
		ctx context.Context, uri, cluster, changefeed string, tables []dispatcher.TableName,
	) (foreign, own []dispatcher.TableName, err error)
	Leftovers(ctx context.Context, uri, cluster, changefeed string, clean bool) (replicas, metadata []string, err error)
}

func (p *Fixture) planner(t *testing.T) planner {
	t.Helper()
	sink, ok := p.Sink(t, Hooks{}).(planner)
	require.True(t, ok)
	return sink
}

// firstClaim: the gap says whose rows the table has, and TablesWithRows predicts it.
func firstClaim(t *testing.T, p *Fixture) {
	expect := func(foreign, own []dispatcher.TableName) {
		t.Helper()
		gotForeign, gotOwn, err := p.planner(t).TablesWithRows(t.Context(), p.URI, "c1", "shop",
			[]dispatcher.TableName{public("missing"), public("blank"), public("loaded"), public("t"), public("weir_x")})
		require.NoError(t, err)
		require.Equal(t, foreign, gotForeign)
		require.Equal(t, own, gotOwn)
	}
	expect(nil, nil)
	p.load(t, "loaded")
	p.Query(t, "CREATE TABLE blank (id bigint PRIMARY KEY)")
	expect([]dispatcher.TableName{public("loaded")}, nil)
	Write(t, NewFeed(t, p, "shop").Table("t"), 1, Put(1, "a"))
	require.Empty(t, p.Layout(t, replica.GapTable), "only TrackCopies needs the table")
	f := &Tracked{t: t, p: p, run: 1, epoch: 10, ts: 10}
	for range 2 { // the tables are removed and added again
		expect([]dispatcher.TableName{public("loaded")}, []dispatcher.TableName{public("t")})
		require.Equal(t, Copying, State(t, f.Add("missing")))
		require.Equal(t, Copying, State(t, f.Add("blank")))
		require.Equal(t, dispatcher.ReasonCopyNeeded, State(t, f.Add("t")))
		require.Equal(t, dispatcher.ReasonSinkHasRows, State(t, f.Add("loaded")))
	}
	w := f.Add("loaded")
	require.Contains(t, Gaps(t, w)[0].Detail, "`weir table copy shop --table public.loaded`")
	require.NoError(t, w.Delete(t.Context(), Always))
	require.Equal(t, "9|user", p.rows(t, "loaded", "id", "v"))
	w = f.Add("t")
	require.NoError(t, w.Delete(t.Context(), Always))
	require.Empty(t, Gaps(t, w))
	p.load(t, "preloaded")
	require.Equal(t, Complete, State(t, f.Follow("preloaded")), "a start without a copy opens no gap")
}

// droppedIncarnation: when a table is added again, a span that is still stopping can neither write nor claim.
func droppedIncarnation(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	first := f.copyStart()
	f.claim(Target{Table: "t", Span: Between(5, 0)}, first)
	old, epoch := f.claim(Target{Table: "t", Span: Between(0, 5)}, first), f.epoch
	second := f.copyStart()
	f.claim(Target{Table: "t", Span: Between(5, 0)}, second)
	require.ErrorAs(t, tryWrite(t, old, 1, Put(1, "a")), new(*dispatcher.FencedError))
	_, err := old.Claim(t.Context(), dispatcher.Token{Epoch: fsm.Epoch(epoch), Claim: 2}, first, Always)
	require.ErrorAs(t, err, new(*dispatcher.FencedError))
	require.Equal(t, []dispatcher.Gap{{Span: Between(0, 5)}}, Gaps(t, f.claim(Target{Table: "t", Span: Between(0, 5)}, second)))
}

// streamedBatch: Batch.More commits with the batch, or not at all.
func streamedBatch(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	w := f.Follow("t")
	var failure error
	chunks := 0
	batch := dispatcher.Batch{Changes: []dispatcher.Change{Delete(1)}, More: func(yield func([]dispatcher.Change) error) error {
		chunk := make([]dispatcher.Change, 2)
		for i := range 3 {
			chunks = i
			chunk[0], chunk[1] = Put(chunks+1, "a"), Put(1, strconv.Itoa(chunks))
			if err := yield(chunk); err != nil {
				return err
			}
		}
		return failure
	}}
	require.NoError(t, f.Write(w, batch))
	require.Equal(t, "1|2; 2|a; 3|a", p.rows(t, "t", "id", "v"))
	require.NoError(t, f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{Delete(2), Delete(3)}}))

	failure, batch.Resume = errors.New("the spool file is damaged"), At(100)
	require.ErrorIs(t, w.Write(t.Context(), batch, Always), failure)
	lapsed := errors.New("the lease has lapsed")
	chunks = 0
	require.ErrorIs(t, w.Write(t.Context(), batch, func() error {
		if chunks == 1 {
			return lapsed
		}
		return nil
	}), lapsed)
	require.Equal(t, 1, chunks)
	require.Equal(t, "1|2", p.rows(t, "t", "id", "v"))
}

// emptyCopy: a copy without rows creates its table, and a gap can be recorded whatever the table is like.
func emptyCopy(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	table := Define("a bigint; b bigint; v text")
	table.Key = []string{"b", "a"}
	w := f.Add("t")
	require.NoError(t, f.Write(w, dispatcher.Batch{Copy: &dispatcher.CopyProgress{Done: true, Table: &table}}))
	require.Equal(t, "a key, b key, v", p.columns(t, "t"))
	var key []struct{ Name, Type string } // what earlier releases read
	require.NoError(t, json.Unmarshal([]byte(p.Query(t, "SELECT key_columns FROM weir_tables")[0]), &key))
	require.Equal(t, []struct{ Name, Type string }{{"b", "bigint"}, {"a", "bigint"}}, key)
	require.Equal(t, Complete, State(t, w))
	require.NoError(t, f.Write(w, progress(At(0), dispatcher.Gap{})))

	w, table.Key = f.Add("u"), []string{"unknown"}
	batch := dispatcher.Batch{Copy: &dispatcher.CopyProgress{Table: &table}}
	batch.Copy.Gap.Reason = Stop(t, f.Write(w, batch)).Reason
	require.NoError(t, f.Write(w, batch))
	require.Equal(t, replica.ReasonMismatch, State(t, w))
}

// unusableNames: a table whose name the sink cannot use is skipped, and its barriers spare the table that it collides with.
func unusableNames(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	f.Replica("users", Plain, Put(1, "a"))
	for _, name := range []string{"weir_fence", "zero\x00", "Users"} {
		w := f.Add(name)
		if name == "Users" && State(t, w) == Copying {
			continue // the database tells them apart
		}
		require.Equal(t, replica.ReasonTableName, State(t, w), name)
		require.Equal(t, replica.ReasonTableName, Stop(t, f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{Put(2, "b")}})).Reason)
		require.NoError(t, f.Write(w, dispatcher.Batch{}))
		f.Migrate(Recopy(name, Plain, schema.CopyReplace))
		require.Equal(t, replica.ReasonTableName, State(t, w), name)
		require.NoError(t, w.Delete(t.Context(), Always))
		f.Migrate(Step(name, "good", Plain))
		require.Equal(t, Copying, State(t, f.Follow("good")), name)
	}
	require.Equal(t, "1|a", p.rows(t, "users", "id", "v"))
}

// leftovers: cleaning removes one changefeed's metadata, and keeps its replicas and its tokens.
func leftovers(t *testing.T, p *Fixture) {
	list := func(changefeed string, clean bool) string {
		t.Helper()
		replicas, metadata, err := p.planner(t).Leftovers(t.Context(), p.URI, "c1", changefeed, clean)
		require.NoError(t, err)
		return strings.ReplaceAll(strings.Join(append(replicas, metadata...), ", "), "public.", "")
	}
	require.Empty(t, list("shop", true))
	f := NewTracked(t, p)
	w := f.Replica("t", Plain, Put(1, "a"))
	p.load(t, "loaded")
	f.Add("loaded")
	f.Migrate(Step("t", "t", Plain))
	Write(t, NewFeed(t, p, "other").Table("theirs"), 1, Put(1, "a"))
	const want = "t, 3 rows in weir_fence, 1 row in weir_ddl, 1 row in weir_barriers, 1 row in weir_gaps, 2 rows in weir_tables"
	require.Equal(t, want, list("shop", false))
	require.Equal(t, want, list("shop", true))
	require.Empty(t, list("shop", false))
	require.Equal(t, "theirs, 2 rows in weir_fence, 1 row in weir_tables", list("other", false))
	require.ErrorAs(t, f.Write(w, dispatcher.Batch{}), new(*dispatcher.FencedError))
	require.Equal(t, dispatcher.ReasonSinkHasRows, State(t, f.Add("t")))
}
