package checker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func inSeconds(seconds ...int64) (times []int64) {
	for _, s := range seconds {
		times = append(times, s*int64(time.Second))
	}
	return times
}

func lockoutOfN1() []Lockout {
	return []Lockout{{Kind: "sink-dropped", Agent: "n1", Begun: int64(100 * time.Second), Mended: int64(145 * time.Second)}}
}

func TestProgressDuringLockouts(t *testing.T) {
	violations := func(seconds ...int64) int {
		return ProgressDuringLockouts(lockoutOfN1(), map[string][]int64{"a/1": inSeconds(seconds...)}).Count
	}
	require.Zero(t, violations(99, 101, 125, 130, 135, 140, 146), "it leaves the agent")
	require.Equal(t, 1, violations(99, 146), "it waits for the agent")
	require.Equal(t, 1, violations(99, 105, 110, 125, 130, 135, 140), "it is moved to the agent")
	require.Equal(t, 1, violations(99, 125, 130), "it stops for good")
	require.Equal(t, 1, violations(), "it never ran")
}

func TestLockoutsAreNamed(t *testing.T) {
	at := inSeconds(120, 150, 200)
	require.Zero(t, LockoutsAreNamed(lockoutOfN1(), []NodeConcern{{"n1", at[0]}, {"n1", at[1]}}).Count)
	require.Equal(t, 1, LockoutsAreNamed(lockoutOfN1(), nil).Count)
	require.Equal(t, 1, LockoutsAreNamed(lockoutOfN1(), []NodeConcern{{"n1", at[0]}, {"n2", at[0]}}).Count)
	require.Equal(t, 1, LockoutsAreNamed(lockoutOfN1(), []NodeConcern{{"n1", at[0]}, {"n1", at[2]}}).Count)
}
