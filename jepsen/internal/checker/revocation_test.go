package checker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

func TestAWriteAfterRevocationIsAViolation(t *testing.T) {
	agents := &evidence.Agents{Calls: []evidence.Call{
		{Dispatcher: 7, Epoch: 3, Node: "n1", Allowed: 100},
		{Dispatcher: 7, Epoch: 3, Node: "n1", Allowed: 40},
		{Dispatcher: 8, Epoch: 4, Node: "n1"}, // never permitted to write
	}}
	for ended, violations := range map[int64]int{99: 1, 100: 0, 0: 0} {
		r := checker.Revocations(agents, []checker.EndedPlacement{
			{Dispatcher: 7, Epoch: 3, Ended: ended, Reason: "NODE_EXPIRED"},
			{Dispatcher: 8, Epoch: 4, Ended: 1},
			{Dispatcher: 7, Epoch: 5, Ended: 1},
		})
		require.Equal(t, violations, r.Count, "placement ended at %d", ended)
	}
}
