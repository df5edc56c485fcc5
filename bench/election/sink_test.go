package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/checker"
)

func TestOnlyAFencedSinkRejectsAStaleOwner(t *testing.T) {
	for _, fenced := range []bool{false, true} {
		s, err := openSink(t.Context(), sinkFile(t.TempDir(), 0), fenced)
		require.NoError(t, err)
		require.NoError(t, s.write(t.Context(), 5, "n1"))
		require.NoError(t, s.write(t.Context(), 7, "n2"))
		stale := s.write(t.Context(), 5, "n1")
		entries, err := s.entries(t.Context(), "shard 0")
		require.NoError(t, err)
		require.NoError(t, s.db.Close())
		found := checker.SinkOrder("shard 0", entries)
		if fenced {
			require.ErrorIs(t, stale, errStale)
			require.Zero(t, found.Count)
			continue
		}
		require.NoError(t, stale)
		require.Positive(t, found.Count, "the checker detects the stale write")
	}
}
