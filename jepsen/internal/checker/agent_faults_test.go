package checker_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

func write(node string, dispatcher uint64, epoch evidence.Epoch, begun, returned int64, outcome string) evidence.Call {
	return evidence.Call{
		Node: node, Dispatcher: dispatcher, Epoch: epoch, Sink: "s", Table: "t", Kind: "write", Begun: begun, Allowed: begun,
		Returned: returned, Outcome: outcome,
	}
}

func TestCallsAndLeaseExpiriesAtAFault(t *testing.T) {
	agents := &evidence.Agents{
		Calls: []evidence.Call{write("n1", 1, 1, 10, 20, "accepted"), write("n1", 2, 2, 15, 0, ""), write("n2", 3, 3, 15, 30, "fenced")},
		Edges: []evidence.GateTransition{{Node: "n1", Kind: "opened", Deadline: 50}, {Node: "n1", Kind: "closed", Deadline: 100}},
	}
	for at, want := range map[int64]int{9: 0, 12: 1, 17: 2, 25: 1} {
		require.Equal(t, want, checker.InFlight(agents, "n1", at), "at %d", at)
	}
	require.True(t, checker.NearLeaseEnd(agents, "n1", 97, 5))
	require.True(t, checker.NearLeaseEnd(agents, "n1", 105, 5))
	require.False(t, checker.NearLeaseEnd(agents, "n1", 106, 5))
	require.False(t, checker.NearLeaseEnd(agents, "n1", 50, 5), "a lease that was renewed did not end there")
	require.False(t, checker.NearLeaseEnd(agents, "n2", 100, 5))
	require.Equal(t, 1, checker.FencedCalls(agents, "s"))
	require.Zero(t, checker.FencedCalls(agents, "other"))
}

func TestAnIneffectivePartitionLeavesTheGateOpen(t *testing.T) {
	agents := &evidence.Agents{Edges: []evidence.GateTransition{
		{Node: "n1", Opening: 1, Kind: "opened", NoticedAt: 10},
		{Node: "n2", Opening: 1, Kind: "closed", NoticedAt: 30, Deadline: 30},
		{Node: "n1", Opening: 1, Kind: "closed", NoticedAt: 50, Deadline: 50},
		{Node: "n1", Opening: 2, Kind: "opened", NoticedAt: 70},
		{Node: "n1", Opening: 2, Kind: "fenced", NoticedAt: 95, Deadline: 120},
	}}
	require.True(t, checker.OpenThroughout(agents, "n1", 20, 40))
	require.False(t, checker.OpenThroughout(agents, "n1", 20, 60))
	require.False(t, checker.OpenThroughout(agents, "n1", 60, 80), "it was closed already")
	require.False(t, checker.OpenThroughout(agents, "n1", 5, 20))
	require.True(t, checker.OpenThroughout(agents, "n1", 80, 90))
}

// The partition lasts from 20 to 60. The lease ends at 40 while the agent is paused, and the agent notices that at 61.
func TestAGateClosesAtItsDeadlineUnlessItAllowsACall(t *testing.T) {
	opened := evidence.GateTransition{Node: "n1", Opening: 1, Kind: "opened", NoticedAt: 10}
	closed := evidence.GateTransition{Node: "n1", Opening: 1, Kind: "closed", NoticedAt: 61, Deadline: 40}
	for name, edges := range map[string][]evidence.GateTransition{"paused": {opened, closed}, "killed while paused": {opened}} {
		agents := &evidence.Agents{Edges: edges, Calls: []evidence.Call{
			{Node: "n1", Opening: 1, Allowed: 39}, {Node: "n1", Opening: 2, Allowed: 70}, {Node: "n2", Opening: 1, Allowed: 70},
		}}
		require.False(t, checker.OpenThroughout(agents, "n1", 20, 60), name)
		agents.Calls = append(agents.Calls, evidence.Call{Node: "n1", Opening: 1, Allowed: 60})
		require.True(t, checker.OpenThroughout(agents, "n1", 20, 60), name)
	}
}

func TestTakeovers(t *testing.T) {
	agents := &evidence.Agents{Calls: []evidence.Call{
		write("n1", 1, 1, 10, 20, "accepted"), write("n2", 1, 5, 200, 210, "unknown"), write("n2", 1, 5, 220, 230, "accepted"),
		write("n1", 2, 2, 10, 20, "accepted"),                                        // no successor
		write("n1", 3, 3, 10, 20, "accepted"), write("n3", 3, 4, 30, 40, "accepted"), // it was not the owner any more
	}}
	claim := write("n1", 4, 1, 10, 20, "accepted") // a dispatcher without rows
	claim.Kind = "claim"
	agents.Calls = append(agents.Calls, claim)
	after, left := checker.Takeovers(agents, "n1", "s", 100)
	require.Equal(t, []time.Duration{130}, after)
	require.Equal(t, 1, left)
}
