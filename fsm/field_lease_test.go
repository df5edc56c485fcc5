package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// A move waits for a slow stop for longer than its destination's lease. The destination returns as a new incarnation, which
// inherits nothing from the old one. A renewal that was in flight at the expiry has no effect.
func TestField_B49_AGrantThatWaitedIsNotForTheNextIncarnation(t *testing.T) {
	c := newCluster(t, 1)
	c.runs(1, "n1")
	op := c.move("n1", "n2").Facts.Operator
	old, late := c.inc("n2"), c.row(1)
	// The tick that would have renewed the lease follows the expiry in the same entry.
	node, _ := c.s.Node("n2")
	both := c.entry(
		fsm.Proposal{Term: c.term, Command: &fsm.ExpireNode{Node: "n2", Incarnation: old, ExpectTick: node.LastTick}},
		fsm.Proposal{Term: c.term, Command: &fsm.Tick{ElapsedMS: 100, Base: old, Bits: []byte{1}}},
	)
	require.Equal(t, fsm.Accepted, both[0].Reason)
	require.Equal(t, []fsm.Incarnation{old}, both[1].RefusedNames)

	next := c.register("n2")
	require.Greater(t, next, old)
	require.Equal(t, late, c.row(1), "the origin has not stopped")
	require.Equal(t, fsm.ReportCounted, c.ownerReports(fsm.ReportStopped, 1, 30))
	require.Equal(t, fsm.Absent, c.row(1).Phase)
	require.Empty(t, c.orders("n2"), "the grant named the incarnation that is gone")
	row, _ := c.s.Operator(op)
	require.Equal(t, fsm.DestinationLost, row.Reason)
	c.unchanged(func() {
		require.Equal(t, fsm.ReportStale, c.report("n2", fsm.ReportRunning, 1, late.Epoch+1, 0), "a report cannot claim it either")
	})
}
