package checker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

func TestShardProgress(t *testing.T) {
	windows := []checker.Window{{From: 100, To: 130}, {From: 200, To: 215}}
	for name, c := range map[string]struct {
		writes     []int64
		violations int
	}{
		"steady":              {[]int64{110, 120, 210}, 0},
		"late start":          {[]int64{99, 111, 120, 210}, 1},
		"stall":               {[]int64{105, 125, 210}, 1},
		"stall until the end": {[]int64{110, 120, 201, 216}, 1},
		"never written":       {nil, 2},
	} {
		var entries []evidence.Entry
		for _, at := range c.writes {
			entries = append(entries, evidence.Entry{Table: "0", At: at})
		}
		require.Equal(t, c.violations, checker.ShardProgress([]string{"0"}, entries, windows, 10).Count, name)
	}
}

func TestShardEvidence(t *testing.T) {
	agents := &evidence.Agents{}
	for _, outcome := range []string{"accepted", "fenced", "failed"} {
		agents.Calls = append(agents.Calls, evidence.Call{Table: "0", Node: "n1", Epoch: 7, Outcome: outcome})
	}
	own := evidence.Entry{Table: "0", Session: "n1", Epoch: 7}
	violations := func(entries ...evidence.Entry) int { return checker.ShardEvidence(agents, entries).Count }
	require.Zero(t, violations(own))
	require.Zero(t, violations(own, own), "the failed write may have committed")
	require.Equal(t, 1, violations(), "an acknowledged write is lost")
	require.Equal(t, 1, violations(own, own, own), "the rejected write has committed")
	require.Equal(t, 1, violations(own, evidence.Entry{Table: "0", Session: "n2", Epoch: 8}), "a ledger is missing")
}
