package fsm_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

func TestAProtectedGroupCannotBeRemoved(t *testing.T) {
	create := &fsm.CreateGroup{Name: "orders", Count: 1, Protected: true}
	require.Equal(t, fsm.FeatureLevel, newCrashCluster(t, fsm.Level5).do(create).Reason)

	c := newCrashCluster(t, fsm.Level6)
	c.ok(create)
	var snapshot bytes.Buffer
	require.NoError(t, logcodec.WriteSnapshot(&snapshot, c.s.View()))
	restored, err := logcodec.ReadSnapshot(&snapshot)
	require.NoError(t, err)
	c.s = restored
	require.Equal(t, fsm.GroupProtected, c.do(&fsm.RemoveGroup{Name: "orders"}).Reason)
	c.ok(&fsm.UpdateGroup{Name: "orders"})
	c.ok(&fsm.RemoveGroup{Name: "orders"})
}

func TestADrainedWorkerThatHasEndedGivesUpItsNameLast(t *testing.T) {
	for level, want := range map[uint32]fsm.Reason{fsm.Level5: fsm.LimitReached, fsm.Level6: fsm.Accepted} {
		c := newCrashCluster(t, level)
		policy := c.s.Meta().Policy
		live := c.s.ActiveNodeCount()
		policy.MaxNodes = uint32(live) + 3
		c.ok(&fsm.SetPolicy{Policy: policy})
		register := func(name fsm.NodeName, group string) fsm.Reason {
			return c.do(&fsm.RegisterNode{Node: name, Group: group, LeaseMS: 2000, ClockClass: 1, Protocol: 1}).Reason
		}
		register("agent", "")
		register("jobs/drained", "jobs")
		register("jobs/plain", "jobs")
		for _, name := range []fsm.NodeName{"agent", "jobs/drained"} {
			c.ok(&fsm.StartDrain{Node: name})
			c.expire(name)
		}
		c.expire("jobs/plain")
		require.Equal(t, live, c.s.ActiveNodeCount(), "ended nodes slow down nobody's heartbeats")

		require.Equal(t, fsm.Accepted, register("a/w", "a"))
		_, kept := c.s.Node("jobs/drained")
		require.True(t, kept)
		require.Equal(t, want, register("b/w", "b"))
		require.Equal(t, fsm.LimitReached, register("second-agent", ""), "an agent keeps its drain")
	}
}
