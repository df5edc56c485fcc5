package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestTheHoldAfterARestoreIsExplained(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.apply(&fsm.BeginGeneration{Generation: 8, Cluster: "test", Why: fsm.GenerationRestore})
	f.wait(2)
	f.inc = f.apply(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1}).Facts.Incarnation
	f.wait(5)
	h := f.expect(Retrying, ReasonRestoreHold)
	require.Contains(t, h.Detail, "the cluster was restored")
	require.EqualValues(t, -1, h.LagMS, "the time since the restore is not the lag")
	require.False(t, h.Concerns[0].NeedsAction)
	f.wait(fsm.HoldMS / 1000)
	require.Contains(t, f.expect(Retrying, ReasonNotRunning).Detail, "weir dispatcher explain")
}
