package scheduler_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// support lists the changefeeds that each node can run.
type support map[fsm.NodeName][]string

// converge applies plans until one is empty, and counts the dispatchers by "changefeed@node".
func (s support) converge(w *world, in scheduler.Input) map[string]int {
	w.t.Helper()
	w.triggers = true
	in.Supports = func(inc fsm.Incarnation, f fsm.Changefeed) bool {
		n, _ := w.s.NodeOf(inc)
		return slices.Contains(s[n.Name], f.Name)
	}
	for round := 0; ; round++ {
		require.Less(w.t, round, 100, "the scheduler does not converge")
		w.wait(31_000)
		plan := w.place(in)
		in.From = plan.Next
		for _, p := range plan.Proposals {
			w.must(p.Command)
		}
		for _, n := range slices.Repeat(slices.Collect(w.s.Nodes()), 2) { // stops, then starts
			w.applyOrders(n.Incarnation)
		}
		counts := map[string]int{}
		for row := range w.s.Dispatchers() {
			table, _ := w.s.Table(row.Table)
			f, _ := w.s.ChangefeedByID(table.Changefeed)
			n, placed := w.s.NodeOf(row.Incarnation)
			require.True(w.t, !placed || in.Supports(n.Incarnation, f), "%s runs on %s", f.Name, n.Name)
			counts[f.Name+"@"+string(n.Name)]++
		}
		if len(plan.Proposals) == 0 {
			return counts
		}
	}
}

func TestPlaceBalanceAndDrainRespectSchemes(t *testing.T) {
	w := newWorld(t)
	s := support{"n1": {"pinned", "common"}, "n2": {"common"}}
	// Each of the first two changefeeds exceeds the scan limit, and must not hide the third.
	in := scheduler.Input{Limits: limits(func(l *scheduler.Limits) { l.Scan = 4 })}
	w.feed("orphan", 7)
	w.feed("pinned", 7)
	w.feed("common", 19)
	w.node("n0") // supports nothing, so it is always the emptiest
	w.node("n1")
	require.Equal(t, map[string]int{"orphan@": 8, "pinned@n1": 8, "common@n1": 20}, s.converge(w, in))
	w.node("n2")
	require.Equal(t, map[string]int{"orphan@": 8, "pinned@n1": 8, "common@n1": 7, "common@n2": 13}, s.converge(w, in))
	w.must(&fsm.StartDrain{Node: "n1"})
	require.Equal(t, map[string]int{"orphan@": 8, "pinned@n1": 8, "common@n2": 20}, s.converge(w, in))
}

// fixedRates gives each dispatcher a rate that follows it from node to node.
type fixedRates struct {
	w  *world
	of map[fsm.DispatcherID]uint64
}

func (r fixedRates) Rate(row fsm.Dispatcher) (uint64, bool) { return r.of[row.ID], true }

func (r fixedRates) Node(inc fsm.Incarnation) (sum uint64, known bool) {
	for _, b := range r.Busiest(inc) {
		sum += b.Rate
	}
	return sum, true
}

func (r fixedRates) Busiest(inc fsm.Incarnation) (busy []scheduler.Busy) {
	for row := range r.w.s.DispatchersOn(inc) {
		if rate := r.of[row.ID]; rate > 0 {
			busy = append(busy, scheduler.Busy{Dispatcher: row.ID, Epoch: row.Epoch, Rate: rate})
		}
	}
	return busy
}

func TestLoadBalancingRespectsSchemes(t *testing.T) {
	w := newWorld(t)
	s := support{"n1": {"common"}, "n2": {"common"}, "n3": {"pinned"}}
	in := scheduler.Input{
		Loads:  fixedRates{w, map[fsm.DispatcherID]uint64{1: 20_000, 2: 20_000, 4: 90_000, 5: 90_000}},
		Limits: limits(func(l *scheduler.Limits) { l.BalanceSlack = 10 }),
	}
	w.feed("common", 2)
	w.feed("pinned", 2)
	w.node("n0")
	w.node("n1")
	w.node("n3")
	s.converge(w, in)
	w.node("n2")
	require.Equal(t, map[string]int{"common@n1": 2, "common@n2": 1, "pinned@n3": 3}, s.converge(w, in))
}

func TestSplitAndMergeRespectSchemes(t *testing.T) {
	w := newWorld(t)
	s := support{"n1": {"f"}}
	in := scheduler.Input{
		Loads:     fixedRates{w, map[fsm.DispatcherID]uint64{1: 1000}},
		Limits:    limits(func(l *scheduler.Limits) { l.SplitRate = 100 }),
		SplitKeys: func(fsm.Dispatcher) ([]string, bool) { return []string{"a", "b"}, true },
	}
	w.feed("f", 1)
	w.node("n0")
	w.node("n1")
	require.Equal(t, map[string]int{"f@n1": 4}, s.converge(w, in))
	in.Limits.MergeAtOnce = 1
	w.must(&fsm.StartDrain{Node: "n1"})
	require.Equal(t, map[string]int{"f@n1": 4}, s.converge(w, in), "no node could take the merged dispatcher")
	w.must(&fsm.ClearDrain{Node: "n1"})
	require.Equal(t, map[string]int{"f@n1": 2}, s.converge(w, in))
}
