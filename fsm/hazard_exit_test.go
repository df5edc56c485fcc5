package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// holder is a process of node w1 that holds its directory's lock.
func holder(gone fsm.Incarnation, waitedMS uint32) *fsm.RegisterNode {
	return &fsm.RegisterNode{
		Node: "w1", LeaseMS: 2000, ClockClass: 1, Protocol: 1, BootID: "boot", LockDevice: 8, LockInode: 77,
		Gone: fsm.Exit{Incarnation: gone, WaitedMS: waitedMS},
	}
}

// A proof of exit needs the lock that the exited process held, and a late proof ends no other incarnation.
func TestHazard_OnlyTheLocksNextHolderProvesAnExit(t *testing.T) {
	c := newCluster(t, 1)
	first := c.ok(holder(0, 0)).Facts.Incarnation
	c.runs(1, "w1")
	for name, change := range map[string]func(*fsm.RegisterNode){
		"claims no exit":               func(m *fsm.RegisterNode) { m.Gone = fsm.Exit{} },
		"names an earlier incarnation": func(m *fsm.RegisterNode) { m.Gone.Incarnation-- },
		"on a clone that has booted":   func(m *fsm.RegisterNode) { m.BootID = "clone" },
		"in a copy on another volume":  func(m *fsm.RegisterNode) { m.LockDevice++ },
		"in a copy of the directory":   func(m *fsm.RegisterNode) { m.LockInode++ },
		"with an unreliable lock":      func(m *fsm.RegisterNode) { m.LockInode = 0 },
	} {
		m := holder(first, 0)
		change(m)
		c.unchanged(func() { require.Equal(t, fsm.NodeLive, c.do(m).Reason, name) })
	}

	second := c.ok(holder(first, 0)).Facts.Incarnation
	require.Equal(t, fsm.Absent, c.row(1).Phase)
	c.runs(1, "w1")
	c.unchanged(func() { // delayed duplicates
		require.Equal(t, fsm.NodeLive, c.do(holder(first, 0)).Reason)
		v := c.do(&fsm.ReportExit{Node: "w1", BootID: "boot", Exit: fsm.Exit{Incarnation: first}})
		require.Equal(t, fsm.StaleIncarnation, v.Reason)
	})
	c.unchanged(func() {
		for _, boot := range []string{"", "other"} {
			v := c.do(&fsm.ReportExit{Node: "w1", BootID: boot, Exit: fsm.Exit{Incarnation: second}})
			require.Equal(t, fsm.NodeLive, v.Reason, "the parent is on %q", boot)
		}
	})
	c.ok(&fsm.ReportExit{Node: "w1", BootID: "boot", Exit: fsm.Exit{Incarnation: second}})
	require.Equal(t, fsm.Absent, c.row(1).Phase)

	// Locks on unsupported file systems all have the same identity, which is no proof.
	unlocked := func(gone fsm.Incarnation) *fsm.RegisterNode {
		m := holder(gone, 0)
		m.LockDevice, m.LockInode = 0, 0
		return m
	}
	third := c.ok(unlocked(0)).Facts.Incarnation
	c.unchanged(func() { require.Equal(t, fsm.NodeLive, c.do(unlocked(third)).Reason) })
}

// A process has exited while its last write to an unfenced sink is still in flight.
func TestHazard_InFlightWritesOfAnExitedProcessAreWaitedFor(t *testing.T) {
	c := newCluster(t, 1)
	for _, feed := range []struct {
		name    string
		longest uint32
	}{{"slow", 700}, {"quick", 20}} {
		c.ok(&fsm.CreateChangefeed{
			Name: feed.name, Source: "x:src", Sink: "x:" + feed.name, SinkMaxWriteMS: feed.longest, Start: fsm.At(10),
			Tables: []fsm.TableSpec{{Name: "a"}},
		})
	}
	inc := c.ok(holder(0, 0)).Facts.Incarnation
	require.Zero(t, c.s.EffectMS(inc))
	slow, _ := c.s.Changefeed("slow")
	quick, _ := c.s.Changefeed("quick")
	c.runs(1, "w1")
	c.runs(slow.Trigger, "w1")
	c.runs(quick.Trigger, "w1")
	require.EqualValues(t, 700, c.s.EffectMS(inc))
	c.unchanged(func() {
		v := c.do(holder(inc, 699))
		require.Equal(t, fsm.ExitTooRecent, v.Reason)
		waitedMS, requiredMS := v.Facts.ExitWaitMS()
		require.Equal(t, []uint64{699, 700}, []uint64{waitedMS, requiredMS})
		v = c.do(&fsm.ReportExit{Node: "w1", BootID: "boot", Exit: fsm.Exit{Incarnation: inc, WaitedMS: 20}})
		require.Equal(t, fsm.ExitTooRecent, v.Reason)
	})

	// A retry through another leader carries a different wait time, but is the same request.
	ask := func(waited uint32) fsm.Verdict {
		return c.entry(fsm.Proposal{Request: "r", Command: holder(inc, waited)})[0]
	}
	v := ask(700)
	require.Equal(t, fsm.Accepted, v.Reason)
	again := ask(900)
	require.True(t, again.Replayed)
	require.Equal(t, v.Facts, again.Facts)
	require.Equal(t, fsm.Absent, c.row(slow.Trigger).Phase)
}
