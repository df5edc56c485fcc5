package tasks

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
)

func TestStreamsFollowThePacking(t *testing.T) {
	const source = "postgres://u@h/db"
	packed, spread := &weirv1.Preflight{Agents: 3, Packs: true}, &weirv1.Preflight{Agents: 3}
	require.Equal(t, 1, streams(packed, source, 20, 0))
	require.Equal(t, 2, streams(packed, source, 20, 2))
	require.Equal(t, 3, streams(packed, source, 20, 8))
	require.Equal(t, 3, streams(spread, source, 1, 0))
}
