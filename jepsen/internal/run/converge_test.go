package run

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/checker"
)

func TestConvergeDistinguishesSlowFromStalled(t *testing.T) {
	// The clock advances one minute per poll, and the backlog ends at watermark 4.
	run := func(watermarks ...uint64) checker.Convergence {
		polls := 0
		return converge(t.Context(), func() int64 { return int64(polls) * int64(time.Minute) }, func() ([]checker.PendingWork, uint64, error) {
			at := watermarks[polls]
			polls++
			if at == 4 {
				return nil, at, nil
			}
			return []checker.PendingWork{{What: "backlog", Running: true}}, at, nil
		})
	}

	slow := run(1, 2, 3, 4)
	require.Empty(t, slow.Left)
	require.Equal(t, 1, checker.Progress(&slow).Count, "the missed deadline is still reported")

	require.NotEmpty(t, run(1, 2, 2, 2, 4).Left)
}
