package scheduler_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestIdleChangefeedsSpreadButEachKeepsToOneNode(t *testing.T) {
	r := newRounds(t, "n1", "n2", "n3")
	for i := range 20 {
		r.postgresFeed(fmt.Sprint("f", i), 3)
	}
	r.pass(120)
	r.node("n4")
	r.pass(120)
	for i := range 20 {
		require.Len(t, r.counts(fmt.Sprint("f", i)), 1)
	}
	for n := range r.s.Nodes() {
		require.EqualValues(t, 20, r.s.Load(n.Incarnation).Placements)
	}
}

func TestAChangefeedTakesMoreNodesOnlyWhileItsLoadNeedsThem(t *testing.T) {
	r := newRounds(t, "n1", "n2", "n3", "n4", "n5", "n6")
	r.postgresFeed("a", 8)
	for _, step := range []struct {
		rate  uint64
		nodes int
	}{{500, 1}, {1_000, 2}, {500, 2}, {100, 1}} {
		for _, id := range ids(1, 8) {
			r.rates[id] = step.rate
		}
		r.pass(120)
		require.Len(t, r.counts("a"), step.nodes, "at %d rows per second per table", step.rate)
		require.Empty(t, r.pass(120))
	}
}

func TestAPackedChangefeedFailsOverAndDrainsAsAWhole(t *testing.T) {
	r := newRounds(t, "n1", "n2", "n3", "n4")
	r.postgresFeed("a", 299) // more than a node may start at once
	r.pass(5)
	require.Equal(t, map[string]int{"n1": 300}, r.counts("a"))
	r.shutDown("n1")
	r.pass(5)
	require.Equal(t, map[string]int{"n2": 300}, r.counts("a"))
	r.must(&fsm.StartDrain{Node: "n2"})
	r.pass(10)
	require.Equal(t, map[string]int{"n3": 300}, r.counts("a"))
}

func TestSplitTablesAndExplicitMovesStillSpread(t *testing.T) {
	r := newRounds(t, "n1", "n2", "n3")
	r.postgresFeed("moved", 3)
	r.pass(1)
	r.mustPropose(fsm.Proposal{By: "admin", Command: &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, FromAny: true, To: "n2"}})
	r.must(&fsm.CreateChangefeed{Name: "split", Source: "postgres:x", Sink: "sink:split", SinkFenced: true, Tables: []fsm.TableSpec{table("t", 12)}})
	r.pass(300)
	require.Len(t, r.counts("split"), 3)
	require.Equal(t, map[string]int{"n1": 3, "n2": 1}, r.counts("moved"))
}

func TestSpreadChangefeedsSwitchesPackingOff(t *testing.T) {
	r := newRounds(t, "n1", "n2", "n3")
	r.policy(func(p *fsm.Policy) { p.Scheduling.SpreadChangefeeds = true })
	r.postgresFeed("a", 5)
	r.pass(120)
	require.Equal(t, map[string]int{"n1": 2, "n2": 2, "n3": 2}, r.counts("a"))
	r.must(&fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: "spread_changefeeds", Value: 0}}})
	r.pass(120)
	require.Len(t, r.counts("a"), 1)
}
