package scheduler_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

func TestABrokenNodeIsProbedWithOneDispatcherAtATime(t *testing.T) {
	r := newRounds(t, "n1", "n2")
	r.feed("a", 11)
	r.feed("b", 11)
	r.pass(60)
	r.node("bad")
	r.fails = onBadNode
	moves := r.pass(900)
	require.Greater(t, len(moves), 2, "the node must get a chance to recover")
	for i := 1; i < len(moves); i++ {
		require.GreaterOrEqual(t, moves[i].atMS-moves[i-1].atMS, scheduler.DefaultLimits().ProbeMS)
	}
	for row := range r.s.Dispatchers() {
		require.LessOrEqual(t, row.Failures, uint32(1), "dispatcher %d must be retried elsewhere", row.ID)
	}
	suspects := allSuspects(r.s.View())
	require.NotEmpty(t, suspects)
	for _, s := range suspects {
		require.Equal(t, fsm.NodeName("bad"), s.Node)
	}

	r.fails = nil
	r.pass(600)
	require.Empty(t, allSuspects(r.s.View()))
	require.GreaterOrEqual(t, r.s.Load(r.incarnation("bad")).Placements, uint32(7))
}

func TestARestartDoesNotClearASuspect(t *testing.T) {
	r := newRounds(t, "n1", "bad")
	r.fails = onBadNode
	r.feed("a", 9)
	r.pass(5)
	require.Equal(t, map[string]int{"n1": 10}, r.counts("a"))
	r.shutDown("bad")
	r.node("bad")
	require.Empty(t, r.pass(200))
}

func TestANodeThatFailsOneChangefeedStillGetsAnother(t *testing.T) {
	r := newRounds(t, "n1")
	r.feed("a", 9) // 1 to 10
	r.feed("b", 9)
	r.pass(60)
	r.node("n2")
	r.fails = func(on fsm.NodeName, id fsm.DispatcherID) bool { return on == "n2" && id <= 10 }
	r.pass(100)
	require.Equal(t, map[string]int{"n1": 10}, r.counts("a"))
	require.GreaterOrEqual(t, r.counts("b")["n2"], 9)
}

func TestADispatcherThatFailsEverywhereCondemnsNoNode(t *testing.T) {
	r := newRounds(t, "n1", "n2", "n3")
	r.fails = func(_ fsm.NodeName, id fsm.DispatcherID) bool { return id == 1 }
	r.feed("a", 8)
	r.pass(60)
	tried := map[fsm.NodeName]bool{}
	for record := range r.s.History(1) {
		tried[record.Node] = true
	}
	require.Len(t, tried, 3)
	require.Empty(t, allSuspects(r.s.View()))
}

func TestADrainDoesNotFeedABrokenNode(t *testing.T) {
	r := newRounds(t, "n1", "n2")
	r.policy(func(p *fsm.Policy) { p.Scheduling.BalanceOff = true })
	r.feed("a", 19)
	r.pass(5)
	r.node("bad")
	r.fails = onBadNode
	r.must(&fsm.StartDrain{Node: "n1"})
	interrupted := 0
	for _, m := range r.pass(10) {
		if m.To == "bad" {
			interrupted++
		}
	}
	require.Equal(t, 1, interrupted)
	require.Equal(t, map[string]int{"n2": 20}, r.counts("a"))
}

func TestAMoveWaitsForTheCheckOfItsDestination(t *testing.T) {
	r := newRounds(t, "n1")
	r.in.CanCheck = func(fsm.Incarnation) bool { return true }
	r.feed("a", 9)
	r.pass(60)
	route := scheduler.Route{Incarnation: r.node("n2"), Changefeed: 1}
	require.Empty(t, r.pass(60))
	require.Equal(t, []scheduler.Route{route}, r.last.Checks)

	r.in.Checks = []scheduler.Check{{Route: route, Detail: "password authentication failed"}}
	require.Empty(t, r.pass(60))
	r.in.Checks[0].OK = true
	r.pass(3)
	require.Equal(t, map[string]int{"n1": 5, "n2": 5}, r.counts("a"))
}

func TestWorkLeavesANodeThatCannotReachItsSink(t *testing.T) {
	r := newRounds(t, "n1", "n2")
	r.in.CanCheck = func(fsm.Incarnation) bool { return true }
	r.feed("a", 9)
	r.pass(2)
	r.in.Checks = []scheduler.Check{
		{Incarnation: r.incarnation("n1"), Changefeed: 1},
		{Incarnation: r.incarnation("n2"), Changefeed: 1},
	}
	require.Empty(t, r.pass(60), "the sink is down for everyone")
	r.in.Checks[1].OK = true
	r.pass(1)
	require.Equal(t, map[string]int{"n2": 10}, r.counts("a"))
}

func TestAnOutageDoesNotBlockADrain(t *testing.T) {
	r := newRounds(t, "n1", "n2")
	r.in.CanCheck = func(fsm.Incarnation) bool { return true }
	r.feed("a", 9)
	r.pass(2)
	origin := scheduler.Route{Incarnation: r.incarnation("n1"), Changefeed: 1}
	r.in.Checks = []scheduler.Check{{Incarnation: r.incarnation("n2"), Changefeed: 1}, {Route: origin, OK: true}}
	r.must(&fsm.StartDrain{Node: "n1"})
	r.pass(5)
	require.Equal(t, map[string]int{"n1": 5, "n2": 5}, r.counts("a"), "only the draining node can do the work")
	r.in.Checks[1].OK = false
	r.pass(5)
	require.Equal(t, map[string]int{"n2": 10}, r.counts("a"))
}

// allSuspects returns the nodes that the scheduler avoids for any changefeed or group.
func allSuspects(view *fsm.View) []scheduler.Suspect {
	all := scheduler.SuspectsOf(view, 0)
	for group := range view.Groups() {
		all = append(all, scheduler.SuspectsOf(view, group.ID)...)
	}
	return all
}
