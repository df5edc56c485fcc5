package scheduler_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// While the last node is away, all others have just registered, as in a cold start.
func TestNothingIsBalancedWhileTheLastNodeOfARestartIsAway(t *testing.T) {
	r := evenRounds(t, 10)
	r.pass(60)
	for _, name := range []fsm.NodeName{"n0", "n1"} {
		r.shutDown(name)
		r.pass(2)
		r.node(string(name))
		r.pass(2)
	}
	r.shutDown("n2")
	r.pass(1)
	for row := range r.s.DispatchersOn(r.incarnation("n0")) {
		r.rates[row.ID] = 1_000
	}
	require.Empty(t, r.pass(5))
	r.node("n2")
	require.NotEmpty(t, r.pass(2), "the restart is over")
}

func TestANodeThatRestartsForeverDoesNotStopBalancing(t *testing.T) {
	r := evenRounds(t, 10)
	r.node("looping")
	r.must(&fsm.PinDispatcher{Dispatcher: 30, Node: "looping"})
	r.pass(2)
	for _, id := range ids(1, 6) {
		r.rates[id] = 20_000
	}
	for range 20 {
		require.Equal(t, "looping", r.nodeOf(30))
		r.shutDown("looping")
		r.node("looping")
		r.pass(4)
	}
	require.Less(t, r.load()["n0"], uint64(100_000))
}

func TestWorkThatKillsItsNodesGoesWhereTheLeastOtherWorkIs(t *testing.T) {
	r := newRounds(t, "many", "one", "victim")
	r.policy(func(p *fsm.Policy) { p.Scheduling.BalanceOff = true })
	r.feed("idle", 4)
	r.feed("hot", 1)
	r.feed("deadly", 1)
	r.run("many", ids(1, 5)...)
	r.run("one", 6, 7)
	r.run("victim", 9)
	r.rates[6] = 50_000
	r.must(&fsm.PinDispatcher{Dispatcher: 9, Node: "victim"})
	r.must(&fsm.PinDispatcher{Dispatcher: 8, Node: "victim"})
	for losses := 1; ; losses++ {
		r.pass(2)
		require.Equal(t, "victim", r.nodeOf(8))
		n, _ := r.s.Node("victim")
		r.must(&fsm.ExpireNode{Node: n.Name, Incarnation: n.Incarnation, ExpectTick: n.LastTick})
		if row, _ := r.s.Dispatcher(8); row.Failures >= 2 {
			break
		}
		require.Less(t, losses, 10, "the losses do not count as failures")
		r.node("victim")
	}
	r.must(&fsm.PinDispatcher{Dispatcher: 8})
	r.pass(10)
	require.Equal(t, "one", r.nodeOf(8), "although that node has the higher load")
}
