package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func TestAStallLowersTheRateAlthoughTheWorkCatchesUp(t *testing.T) {
	var totals []reading
	for second := range 60 {
		totals = append(totals, reading{time.Duration(second) * time.Second, 100 * second})
	}
	totals[30].total = totals[29].total
	normal, lowest := rates(totals)
	require.InDelta(t, 100, normal, 0.01)
	require.InDelta(t, 90, lowest, 0.01)
}

func TestOnlyAPlannedMoveIsNoRestart(t *testing.T) {
	records := []*weirv1.PlacementRecord{
		{Epoch: 1, Reason: fsm.EndedByOperator}, {Epoch: 2, Reason: fsm.EndedByLapse}, {Epoch: 4, Reason: fsm.EndedByOperator},
	}
	for token, moved := range map[uint64]bool{1: false, 2: false, 3: false, 4: true, 5: false} {
		require.Equal(t, moved, onlyMovedSince(token, records), "token %d", token)
	}
}
