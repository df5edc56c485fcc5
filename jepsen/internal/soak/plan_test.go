package soak

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryRunHasAFaultThatCanOverlap(t *testing.T) {
	kinds := []string{"bridge", "kill-follower", "kill-servers", "pause-leader", "rolling-restart", "drain", "pause-feed"}
	require.Equal(t, []string{"bridge", "kill-follower", "drain"}, firstWithOverlap(kinds, 2))
	require.Equal(t, kinds[:6], firstWithOverlap(kinds, 6))
	require.Equal(t, kinds, firstWithOverlap(kinds, 8))
}
