package sinktest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// records writes a sync point, and reports whether the sink has recorded it.
func (f *Tracked) records(ts uint64) bool {
	f.t.Helper()
	f.p.Query(f.t, "DELETE FROM weir_syncpoints")
	at := fsm.Position{TS: ts, Stage: fsm.StageSyncPoint}
	f.apply(dispatcher.DDL{Key: dispatcher.DDLKey{Changefeed: "shop", Run: f.run, Position: at}, Tables: f.tables})
	return len(f.p.Query(f.t, "SELECT ts FROM weir_syncpoints")) == 1
}

func inconsistentSyncPoints(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	w := f.Add("t")
	report := func(progress dispatcher.CopyProgress) {
		require.NoError(t, f.Write(w, dispatcher.Batch{Copy: &progress}))
	}
	require.False(t, f.records(50), "the table is being copied")
	for _, reason := range []string{dispatcher.ReasonCopyNeeded, dispatcher.ReasonCopyDeferred, "NO_PRIMARY_KEY"} {
		report(dispatcher.CopyProgress{Gap: dispatcher.Gap{Reason: reason}})
		require.False(t, f.records(50), reason)
	}
	for _, ts := range []uint64{90, 100} { // the second copy replaces the record of the first
		report(dispatcher.CopyProgress{Done: true, ReadUpTo: ts, Table: new(Define(Plain))})
		require.False(t, f.records(ts-1), "the copy may have read later rows")
		require.True(t, f.records(ts))
	}

	Write(t, w, 101, Put(1, "a")) // the next batch could be pipelined
	for _, ts := range []uint64{150, 120} {
		lookedUp := Put(1, "newer")
		lookedUp.ReadUpTo = ts
		Write(t, w, 110, lookedUp)
		require.False(t, f.records(149), "a lookup may have read later values")
		require.True(t, f.records(150))
	}

	Write(t, w, 1000, Put(1, "a"))
	require.False(t, f.records(200), "the table has passed the sync point, as it may have before a restore")
	require.True(t, f.records(1000))

	f.Add("dropped")
	require.False(t, f.records(1000))
	f.tables = f.tables[:1]
	require.True(t, f.records(1000), "the table has left the changefeed during its copy")
}
