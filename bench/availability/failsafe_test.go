package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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
