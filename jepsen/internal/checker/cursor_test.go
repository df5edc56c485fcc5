package checker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/checker"
)

func TestHandledOnce(t *testing.T) {
	for name, c := range map[string]struct {
		handled             []int64
		violations, skipped int
	}{
		"each once":     {[]int64{1, 2, 4}, 0, 0},
		"skipped":       {[]int64{2, 4}, 1, 1},
		"behind":        {[]int64{1, 4}, 1, 0},
		"repeated":      {[]int64{1, 2, 2, 4}, 1, 0},
		"rolled back":   {[]int64{1, 2, 3, 4}, 1, 0},
		"never handled": {nil, 3, 0},
	} {
		e := &checker.CursorEvidence{Committed: []checker.CommittedEvent{{ID: 1}, {ID: 2}, {ID: 4, Shard: 1}}}
		for _, id := range c.handled {
			e.Handled = append(e.Handled, checker.HandledEvent{ID: id, Worker: "n1"})
		}
		require.Equal(t, c.violations, checker.HandledOnce(e).Count, name)
		require.Equal(t, c.skipped, e.Skipped()["n1"], name)
	}
}
