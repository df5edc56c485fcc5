package explore

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm/scenario"
)

// Each NodeRules bug is seeded in a world where it matters, and the model checker must find a counterexample.
func TestHazard_SeededNodeBugsAreFound(t *testing.T) {
	for _, c := range []struct {
		name  string
		world func() *World
		rules NodeRules
		rule  string
	}{
		{"drops the tombstone on reporting", smallWorld, NodeRules{ForgetsOnReport: true}, "one writer per key"},
		{"drops the order floor", smallWorld, NodeRules{ForgetsMark: true}, "one writer per key"},
		{"ack of a rejecting tick", leaseWorld, NodeRules{AckRejected: true}, "one writer per key"},
		{"copied lock", leaseWorld, NodeRules{FalseProof: true}, "one writer per key"},
		{"expired before it has paused", leaseWorld, NodeRules{LateFence: true}, "one writer per key"},
		{"claims after its start", smallFailsafeWorld, NodeRules{ClaimsLate: true}, "no former owner commits beside a handler"},
		{"forgets the barrier after reporting", smallBarrierWorld, NodeRules{ForgetsBarrier: true}, "work in progress can finish"},
		{"waiting counts as passed", syncWorld, NodeRules{WaitsBeyond: true}, "the watermark is never ahead of the sink"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := c.world()
			w.Node = c.rules
			r, err := Explore(t.Context(), Config{World: w, MaxStates: 2_000_000})
			require.NoError(t, err)
			require.NotNil(t, r.Found)
			require.ErrorIs(t, r.Found.Err, ErrRule)
			require.ErrorContains(t, r.Found.Err, c.rule)
			runScript(t, r.Found)
		})
	}
}

// runScript runs a counterexample's script and returns its output.
func runScript(t *testing.T, found *Counterexample) string {
	t.Helper()
	result, err := scenario.Run(strings.NewReader(found.Script), "found", scenario.Options{})
	require.NoError(t, err, "%s", found.Script)
	require.Empty(t, result.Mismatches)
	t.Logf("%v, %d steps\n%s", found.Err, found.Steps, result.Script)
	return result.Script
}

// The control: without seeded bugs, the same worlds have no violation.
func TestSmallWorldsAreSound(t *testing.T) {
	for _, w := range []*World{smallWorld(), smallBarrierWorld(), smallFailsafeWorld()} {
		t.Run(w.Name, func(t *testing.T) {
			r, err := Explore(t.Context(), Config{World: w, MaxStates: 2_000_000})
			require.NoError(t, err)
			require.Nil(t, r.Found)
			t.Logf("%d states, %d transitions", r.States, r.Transitions)
		})
	}
}

func smallWorld() *World {
	w := moveWorld()
	w.Name, w.Bounds, w.Losses = "small", "one dispatcher, 2 nodes; additions", false
	w.First[0].SplitKeys = nil
	w.Requests = []kind{doAdd}
	return w
}

func smallBarrierWorld() *World {
	w := barrierWorld()
	w.Name, w.Bounds, w.Nodes, w.Losses = "small barrier", "one dispatcher, one node; a schema change", 1, false
	w.First[0].SplitKeys = nil
	w.Requests = []kind{doAdd}
	return w
}

func smallFailsafeWorld() *World {
	w := failsafeWorld()
	w.Name, w.Bounds, w.Nodes, w.Workers = "small failsafe", "one shard, one worker that is replaced under its name", 1, 1
	w.Requests = []kind{doAdd, doResume, doRegister, doForget}
	return w
}
