package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMissedTargetIsMarkedAndFailsTheRun(t *testing.T) {
	met, below := []result{worked("s", "f", 0.95, 0.95)}, []result{worked("s", "f", 0.94, 0.95)}
	require.NoError(t, missed(met))
	require.NotContains(t, table(met), "missed")
	require.Error(t, missed(below))
	require.Contains(t, table(below), "missed")
}
