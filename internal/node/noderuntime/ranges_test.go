package noderuntime

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

func TestRangesNeverOverlap(t *testing.T) {
	r := newRanges()
	table := named("t")
	pair := func(d fsm.DispatcherID) session.Pair { return session.Pair{Dispatcher: d, Epoch: 1} }
	take := func(table Resource, start, end string, d fsm.DispatcherID) bool {
		_, ok := r.acquire(table, fsm.Span{Start: start, End: end}, pair(d))
		return ok
	}
	require.True(t, take(table, "c", "e", 1))
	require.True(t, take(table, "e", "g", 2))
	require.True(t, take(table, "a", "c", 3))
	require.False(t, take(table, "", "b", 4))
	require.False(t, take(table, "d", "f", 4))
	require.False(t, take(table, "f", "", 4))
	require.False(t, take(table, "", "", 4))
	require.True(t, take(table, "g", "", 4))
	require.True(t, take(named("other"), "", "", 5), "another resource")
	require.Equal(t, 5, r.len())
	r.release(table, fsm.Span{Start: "c", End: "e"}, pair(9)) // not the holder
	holder, ok := r.acquire(table, fsm.Span{Start: "d", End: "e"}, pair(6))
	require.False(t, ok)
	require.Equal(t, pair(1), holder)
	r.release(table, fsm.Span{Start: "c", End: "e"}, pair(1))
	require.True(t, take(table, "c", "e", 6))
}
