package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAShardResumesWithItsFirstStepOnAnotherWorker(t *testing.T) {
	l := newLedger()
	for _, r := range []record{
		{Shard: "0", Token: 1, PID: 1, From: 10, To: 20},
		{Shard: "0", Token: 1, PID: 1, From: 20, To: 30}, // the worker that leaves takes one more step
		{Shard: "0", Token: 2, PID: 2, From: 40, To: 40}, // a handler that fails before its first step
		{Shard: "0", Token: 3, PID: 2, From: 50, To: 60},
		{Shard: "0", Token: 3, PID: 2, From: 60, To: 70},
		{Shard: "1", Token: 4, PID: 2, From: 10, To: 20},
	} {
		l.add(r)
	}
	require.Equal(t, map[string]interval{"0": {From: 50, To: 60}}, l.resumed(15, map[int]bool{1: true}))
}

func TestAMissedTargetIsMarkedAndFailsTheRun(t *testing.T) {
	g := &group{shards: 32, workers: 4}
	met := []result{
		within("s", "f", 12*time.Second, 12*time.Second), worked("s", "f", 0.95, 0.95), balanced("s", g, 9.0/8),
		asFast("s", "f", 30*time.Millisecond, 10*time.Millisecond), asFast("s", "f", 11*time.Second, 10*time.Second),
	}
	require.NoError(t, missed(met))
	require.NotContains(t, table(met), "missed")
	for _, r := range []result{
		within("s", "f", 13*time.Second, 12*time.Second), worked("s", "f", 0.94, 0.95), balanced("s", g, 10.0/8), balanced("s", g, 0),
		asFast("s", "f", 50*time.Millisecond, 10*time.Millisecond),
	} {
		require.Error(t, missed([]result{r}), r)
		require.Contains(t, table([]result{r}), "missed")
	}
}
