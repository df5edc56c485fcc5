package sinktest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// saveFence returns a function that takes the fence rows back to their present state, as a failover would.
func (p *Fixture) saveFence(t *testing.T) (goBack func()) {
	p.Query(t, "DROP TABLE IF EXISTS saved_fence")
	p.Query(t, "CREATE TABLE saved_fence AS SELECT * FROM weir_fence")
	return func() {
		p.Query(t, "DELETE FROM weir_fence")
		p.Query(t, "INSERT INTO weir_fence SELECT * FROM saved_fence")
	}
}

func detectorOf(t *testing.T, w dispatcher.SpanWriter) dispatcher.ReplicaWriter {
	detector, ok := w.(dispatcher.ReplicaWriter)
	require.True(t, ok)
	return detector
}

// resume claims under the feed's next epoch, for a span that has been written from origin up to a position.
func (f *Feed) resume(t *testing.T, w dispatcher.SpanWriter, origin, written fsm.Position) (dispatcher.Resumed, error) {
	f.Epoch++
	token := dispatcher.Token{Epoch: fsm.Epoch(f.Epoch), Claim: 1}
	return detectorOf(t, w).Resume(t.Context(), token, dispatcher.Acknowledged{Origin: origin, Position: written}, Always)
}

func requireLost(t *testing.T, err error) {
	t.Helper()
	require.ErrorAs(t, err, new(*sqltoken.LostError))
}

func lostWrites(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	w := f.Table("t")
	Write(t, w, 1, Put(1, "a"))
	Write(t, w, 2, Put(2, "b")) // from now on PostgreSQL's writes are pipelined
	goBack := p.saveFence(t)
	Write(t, w, 3, Put(3, "c"))
	_, err := detectorOf(t, w).Probe(t.Context())
	require.NoError(t, err)
	goBack()

	_, err = detectorOf(t, w).Probe(t.Context())
	requireLost(t, err)
	requireLost(t, w.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{Put(4, "d")}, Resume: At(4)}, Always))
	requireLost(t, w.Write(t.Context(), dispatcher.Batch{Resume: At(4)}, Always))
	_, err = w.WriteDDL(t.Context(), DDL(4, "truncate t"), Always)
	requireLost(t, err)
	require.Equal(t, "1; 2; 3", p.rows(t, "t", "id"))

	// No claim may hide the loss from the next one.
	for _, successor := range []dispatcher.SpanWriter{w, p.Open(t, f.Sink, Target{})} {
		resumed, err := f.resume(t, successor, At(0), At(3))
		require.NoError(t, err)
		require.Equal(t, dispatcher.Resumed{Position: At(2), Lost: true, Identified: true}, resumed)
	}
	_, err = f.resume(t, p.Open(t, f.Sink, Target{}), At(3), At(4))
	require.Equal(t, dispatcher.ReasonSinkDiverged, Stop(t, err).Reason, "the row is that of an earlier table")
	_, err = f.resume(t, p.Open(t, f.Sink, Target{Table: "unclaimed"}), At(0), At(4))
	require.Equal(t, dispatcher.ReasonSinkDiverged, Stop(t, err).Reason)
}

func lostPages(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	w := f.Table("t")
	Write(t, w, 1, Put(1, "a"))
	Write(t, w, 1, Put(2, "b"))
	goBack := p.saveFence(t)
	Write(t, w, 1, Put(3, "c"))
	goBack()
	requireLost(t, w.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{Put(4, "d")}, Resume: At(1)}, Always))
	for _, lost := range []bool{true, false} {
		resumed, err := f.resume(t, w, At(1), At(1))
		require.NoError(t, err)
		require.Equal(t, lost, resumed.Lost)
	}

	goBack() // to before the last claim
	requireLost(t, w.Write(t.Context(), dispatcher.Batch{Resume: At(2)}, Always))
}

func lostSchemaChange(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	w, change := f.Table("t"), fsm.Position{TS: 5, Stage: fsm.StageDDL}
	Write(t, w, 5, Put(1, "a"))
	f.Must(5, "alter table t add note text")
	w = p.Open(t, f.Sink, Target{})
	goBack := p.saveFence(t)
	for _, passed := range []fsm.Position{change, {TS: 5, Stage: fsm.StageSyncPoint}} {
		resumed, err := f.resume(t, w, At(0), passed)
		require.NoError(t, err)
		require.Equal(t, dispatcher.Resumed{Position: passed, Identified: true}, resumed, "passing a barrier stores nothing")
	}

	goBack()
	p.Query(t, "DELETE FROM weir_ddl")
	resumed, err := f.resume(t, w, At(0), change)
	require.NoError(t, err)
	require.Equal(t, dispatcher.Resumed{Position: At(5), Lost: true, Identified: true}, resumed)
	require.ErrorContains(t, w.Write(t.Context(), dispatcher.Batch{Resume: change, SchemaChange: change}, Always), "has lost commits")
}

func replacedSink(t *testing.T, p *Fixture) {
	f := &Feed{t: t, fixture: p, name: "shop", Run: 1, Sink: p.Sink(t, Hooks{})}
	w := f.Table("t")
	for _, want := range []bool{false, true} {
		identified, err := detectorOf(t, w).Probe(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, identified)
		f.OpenTrigger()
	}
	Write(t, w, 1, Put(1, "a"))

	other := p.Fresh(t)
	_, err := f.resume(t, other.Open(t, other.Sink(t, Hooks{}), Target{}), At(0), At(1))
	require.Equal(t, dispatcher.ReasonSinkReplaced, Stop(t, err).Reason)
	require.True(t, Stop(t, err).MayHeal, "another agent may see the right database")

	for _, table := range []string{"weir_fence", "weir_fence_lock", "weir_tables", "t"} {
		p.Query(t, "DROP TABLE "+table)
	}
	_, err = detectorOf(t, w).Probe(t.Context())
	require.Error(t, err)
	_, _ = f.resume(t, w, At(0), At(1)) // a server's first claim only finds out that the fence tables are missing
	_, err = f.resume(t, w, At(0), At(1))
	require.Equal(t, dispatcher.ReasonSinkReplaced, Stop(t, err).Reason)
	require.False(t, Stop(t, err).MayHeal)
}
