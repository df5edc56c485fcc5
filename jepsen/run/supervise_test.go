package run

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhoEndsByItselfNeedsAnExcuse(t *testing.T) {
	nothing := func(bool) bool { return false }
	elsewhere := func(mine bool) bool { return !mine }
	here := func(bool) bool { return true }
	require.False(t, excused("exit status 73", nothing))
	require.True(t, excused("exit status 73", elsewhere))
	require.False(t, excused("exit status 1", elsewhere))
	require.True(t, excused("exit status 1", here))
	require.False(t, excused("exit status 2", here), "a panic")
	require.False(t, excused("signal: segmentation fault (core dumped)", here))
}
