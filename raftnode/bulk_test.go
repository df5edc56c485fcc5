package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// slowClock makes the machine's second reading, which follows the Apply of a bulk entry, take a long time.
type slowClock struct {
	clock.Clock
	readings int
}

func (c *slowClock) Now() clock.Reading {
	c.readings++
	if c.readings == 2 {
		time.Sleep(10 * time.Second)
	}
	return c.Clock.Now()
}

func TestABulkEntryBlocksNoReaderAndExcusesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &Node{cfg: Config{Clock: clock.NewBubble()}, latch: newFaultLatch()}
		n.machine = newMachine(&Config{Clock: &slowClock{Clock: n.cfg.Clock}}, "", n.latch)
		apply := func(index uint64, c fsm.Command) {
			_, fault := n.machine.applyEntry(fsm.Entry{Index: index, Term: 1, Proposals: []fsm.Proposal{{Term: 1, Command: c}}})
			require.Nil(t, fault)
		}
		index := func() uint64 {
			view, fault := n.machine.View()
			require.Nil(t, fault)
			return view.Meta().Index
		}
		apply(1, &fsm.BeginTerm{Server: "s1"})
		require.Equal(t, never, n.SinceBulk())

		go apply(2, &fsm.PauseGroup{Name: "g"})
		time.Sleep(time.Second)
		require.EqualValues(t, 1, index())
		require.Zero(t, n.SinceBulk())
		<-n.machine.Changed()
		require.EqualValues(t, 2, index())
		time.Sleep(time.Second)
		require.Equal(t, time.Second, n.SinceBulk())
	})
}
