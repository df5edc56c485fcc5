//go:build nightly

package python

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryCheckFindsItsBug(t *testing.T) {
	requireBugsAreFound(t, slices.Sorted(maps.Keys(expectedProblems(t)))...)
}

func TestEveryCheckPassesInBothStyles(t *testing.T) {
	require.Empty(t, problemsOf(t, conformanceWorker("threads"), "--features", "all"))
	require.Empty(t, problemsOf(t, conformanceWorker("asyncio"), "--features", "all"))
}
