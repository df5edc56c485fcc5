package sinktest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
)

// SlowTable checks a sink with a statement timeout. slowDown must make each row with the value "slow" take so long in table t
// that the given number of them exceeds the timeout and a quarter of them does not. A row with the value "stuck" must exceed it alone.
func SlowTable(t *testing.T, p *Fixture, rows int, slowDown ...string) {
	t.Helper()
	f := NewTracked(t, p)
	w := f.Add("t")
	page := &dispatcher.CopyProgress{Table: new(Define(Plain))}
	require.NoError(t, f.Write(w, dispatcher.Batch{Copy: page}))
	for _, statement := range slowDown {
		p.Query(t, statement)
	}
	slow := func(first int) (changes []dispatcher.Change) {
		for id := range rows {
			changes = append(changes, Put(first+id, "slow"))
		}
		return changes
	}
	require.NoError(t, f.Write(w, dispatcher.Batch{Changes: slow(0), Copy: page}))

	// A new writer starts with large statements again. At PostgreSQL, its later writes take the pipelined path.
	w = f.Follow("t")
	require.NoError(t, f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{Put(0, "fast")}}))
	require.NoError(t, f.Write(w, dispatcher.Batch{Changes: slow(rows)}))
	require.Len(t, p.Query(t, "SELECT id FROM t"), 2*rows)

	err := f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{Put(-1, "fast"), Put(-2, "stuck")}})
	require.ErrorContains(t, err, dispatcher.ReasonSinkSlow)
	require.Empty(t, p.Query(t, "SELECT id FROM t WHERE id < 0"), "smaller statements stay in one transaction")
}
