package sinktest

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/fsm"
)

// Progress checks that a sink tells which spans it holds up to their positions.
func Progress(t *testing.T, p *Fixture) {
	t.Helper()
	s := p.Sink(t, Hooks{})
	sink, ok := s.(interface {
		Progress(context.Context, string, *preflight.Replica, []dispatcher.TableName) (preflight.Progress, error)
	})
	require.True(t, ok)
	holds := func(run uint64, table string, span fsm.Span, at fsm.Position) bool {
		want := &preflight.Replica{Cluster: "c1", Changefeed: "shop", Run: run, Spans: []preflight.Span{
			{Table: dispatcher.TableName{Schema: "public", Name: table}, Span: span, Position: at},
		}}
		progress, err := sink.Progress(t.Context(), p.URI, want, nil)
		require.NoError(t, err)
		return len(progress.Behind) == 0
	}
	low, high, whole := fsm.Span{End: Key(ID(5))}, fsm.Span{Start: Key(ID(5))}, fsm.WholeTable()
	require.False(t, holds(1, "t", whole, At(10)), "an empty sink")

	first := p.Open(t, s, Target{Span: low})
	Claim(t, first, 1, 1, fsm.Position{})
	Write(t, first, 10, Put(1, "a"))
	require.True(t, holds(1, "t", low, At(10)))
	require.False(t, holds(1, "t", whole, At(10)), "nobody has written the other keys")
	require.False(t, holds(2, "t", low, At(10)), "another run")

	second := p.Open(t, s, Target{Span: high})
	Claim(t, second, 2, 1, fsm.Position{})
	Write(t, second, 20, Put(7, "b"))
	require.True(t, holds(1, "t", whole, At(10)), "a merged span")
	require.True(t, holds(1, "t", high, At(20)))
	require.False(t, holds(1, "t", low, At(20)), "a copy of the sink from before the last write")

	barrier := fsm.Position{TS: 20, Stage: fsm.StageDDL}
	require.False(t, holds(1, "t", high, barrier), "a copy from before the schema change")
	require.False(t, holds(1, "created", whole, barrier))
	_, err := second.WriteDDL(t.Context(), DDL(20, "ALTER TABLE t ADD COLUMN n integer"), Always)
	require.NoError(t, err)
	require.True(t, holds(1, "t", high, barrier))
	require.True(t, holds(1, "created", whole, barrier), "a dispatcher that the schema change created has written nothing yet")
	require.False(t, holds(1, "t", low, barrier))

	p.Query(t, "DROP TABLE "+p.Table(dispatcher.TableName{Schema: "public", Name: "t"}))
	require.False(t, holds(1, "t", low, At(10)), "a copy of only the metadata")
}
