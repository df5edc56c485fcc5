package run

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnExitIsExcusedOnlyByAFault(t *testing.T) {
	nothing := func(bool) bool { return false }
	elsewhere := func(mine bool) bool { return !mine }
	here := func(bool) bool { return true }
	excused := ownership().expectsExit
	require.False(t, excused("exit status 73", nothing))
	require.True(t, excused("exit status 73", elsewhere))
	require.False(t, excused("exit status 1", elsewhere))
	require.True(t, excused("exit status 1", here))
	require.False(t, excused("exit status 2", here), "a panic")
	require.False(t, excused("signal: segmentation fault (core dumped)", here))
}

func TestScriptedWorkloadsNeverExcuseACrash(t *testing.T) {
	duringFault := func(bool) bool { return true }
	for _, w := range append(scriptedWorkloads(), fenceWorkload(true)) {
		for _, status := range []string{"exit status 0", "exit status 1", "exit status 2", "signal: segmentation fault"} {
			require.False(t, w.expectsExit(status, duringFault), "%s: %s", w.Name, status)
		}
		injectsAllFaults := strings.Contains(w.Name, "-faults") || strings.HasPrefix(w.Name, "shard-")
		require.Equal(t, injectsAllFaults, w.expectsExit("exit status 73", duringFault), w.Name)
	}
}
