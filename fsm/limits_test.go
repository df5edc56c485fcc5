package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// Otherwise many concurrent Moves could together exceed the limit.
func TestMovesOnTheirWayCountAgainstTheDestinationsLimit(t *testing.T) {
	c := newCluster(t, 3)
	for d := fsm.DispatcherID(1); d <= 3; d++ {
		c.runs(d, "n1")
	}
	policy := fsm.DefaultPolicy()
	policy.MaxPlacementsPerNode = 2
	c.ok(&fsm.SetPolicy{Policy: policy})
	move := func(d fsm.DispatcherID) fsm.Verdict {
		return c.do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: d, From: "n1", To: "n2"})
	}
	require.True(t, move(1).OK())
	second := move(2)
	require.True(t, second.OK())
	refused := move(3)
	require.Equal(t, fsm.LimitReached, refused.Reason, "n2 has nothing yet, and two are on their way")
	require.Equal(t, fsm.NodeName("n2"), refused.Facts.Node)
	_, used, _ := refused.Facts.Usage()
	require.Equal(t, uint64(2), used)

	// A placed Move counts once, and a cancelled one not at all.
	require.Equal(t, fsm.ReportCounted, c.ownerReports(fsm.ReportStopped, 1, 20))
	require.Equal(t, fsm.LimitReached, move(3).Reason)
	c.ok(&fsm.CancelOperator{Op: second.Facts.Operator})
	require.True(t, move(3).OK())
}

func TestADropOfNothingIsMalformed(t *testing.T) {
	c := newCluster(t, 1)
	c.unchanged(func() { require.Equal(t, fsm.Malformed, c.do(&fsm.DropTables{Changefeed: "shop"}).Reason) })
}
