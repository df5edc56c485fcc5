package scheduler_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

func TestRequiredLabelsApplyToRunningWorkToo(t *testing.T) {
	r := newRounds(t, "n1", "n2")
	r.policy(func(p *fsm.Policy) { p.Scheduling.BalanceOff = true })
	r.feed("a", 5)
	r.pass(1)
	r.must(&fsm.SetPlacement{Changefeed: "a", Rules: fsm.PlacementRules{Require: "disk=ssd"}})
	require.Empty(t, r.pass(5), "work that has nowhere to go keeps running")
	r.must(&fsm.ConfigureNode{Node: "n2", SetLabels: "disk=ssd"})
	r.pass(2)
	require.Equal(t, map[string]int{"n2": 6}, r.counts("a"))
	r.shutDown("n2")
	r.pass(5)
	require.Empty(t, r.counts("a"))
}

func TestSpreadByOutweighsLoadAndReturnsAfterAnOutage(t *testing.T) {
	r := newRounds(t, "a1", "a2", "a3", "b1")
	for _, name := range []fsm.NodeName{"a1", "a2", "a3", "b1"} {
		r.must(&fsm.ConfigureNode{Node: name, SetLabels: fsm.Labels("zone=" + name[:1])})
	}
	r.feed("a", 11)
	r.must(&fsm.SetPlacement{Changefeed: "a", Rules: fsm.PlacementRules{SpreadBy: "zone"}})
	even := map[string]int{"a1": 2, "a2": 2, "a3": 2, "b1": 6}
	require.Empty(t, r.pass(120))
	require.Equal(t, even, r.counts("a"))
	r.shutDown("b1")
	r.pass(60)
	require.Equal(t, map[string]int{"a1": 4, "a2": 4, "a3": 4}, r.counts("a"))
	r.node("b1")
	r.pass(60)
	require.Equal(t, even, r.counts("a"))
}

func TestAPinnedDispatcherRunsOnlyOnItsNode(t *testing.T) {
	r := newRounds(t, "n1", "n2")
	r.feed("a", 3)
	r.run("n1", 1, 2, 3, 4)
	for _, id := range ids(1, 4) {
		r.must(&fsm.PinDispatcher{Dispatcher: id, Node: "n2"})
	}
	r.pass(120)
	require.Equal(t, map[string]int{"n2": 4}, r.counts("a"))
	r.must(&fsm.PinDispatcher{Dispatcher: 4})
	r.shutDown("n2")
	r.pass(5)
	require.Equal(t, map[string]int{"n1": 1}, r.counts("a"), "pinned dispatchers wait, and do not hold up the others")
}

func TestExplain(t *testing.T) {
	r := newRounds(t, "bad", "drained", "gone", "hdd", "home", "idle", "old")
	for _, name := range []fsm.NodeName{"bad", "home", "idle", "old"} {
		r.must(&fsm.ConfigureNode{Node: name, SetLabels: "disk=ssd"})
	}
	r.in.Supports = func(inc fsm.Incarnation, _ fsm.Changefeed) bool { return inc != r.incarnation("old") }
	r.fails = onBadNode
	r.shutDown("gone")
	r.must(&fsm.StartDrain{Node: "drained"})
	r.postgresFeed("a", 3)
	r.must(&fsm.SetPlacement{Changefeed: "a", Rules: fsm.PlacementRules{Require: "disk=ssd"}})
	explain := func() (string, map[fsm.NodeName]string) {
		e, ok := scheduler.Explain(r.input(), 1)
		require.True(t, ok)
		codes := map[fsm.NodeName]string{}
		for _, n := range e.Nodes {
			require.NotEmpty(t, n.Text)
			codes[n.Node] = n.Code
		}
		return e.Code, codes
	}
	code, nodes := explain()
	require.Equal(t, "planned", code)
	require.Equal(t, "chosen", nodes["bad"])

	r.pass(60)
	require.Equal(t, map[string]int{"home": 4}, r.counts("a"))
	code, nodes = explain()
	require.Equal(t, "packed", code)
	require.Equal(t, map[fsm.NodeName]string{
		"bad": "suspect", "drained": "draining", "gone": "not-live", "hdd": "missing-labels", "idle": "costs-slot", "old": "unsupported",
	}, nodes)

	r.must(&fsm.PinDispatcher{Dispatcher: 1, Node: "home"})
	r.shutDown("home")
	code, nodes = explain()
	require.Equal(t, "pinned", code)
	require.Equal(t, "pinned-elsewhere", nodes["idle"])

	_, exists := scheduler.Explain(r.input(), 99)
	require.False(t, exists)
}
