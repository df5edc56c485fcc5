package scheduler_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// evenRounds runs the same number of dispatchers on each of three nodes, with consecutive ids.
func evenRounds(t *testing.T, each int) *rounds {
	r := newRounds(t, "n0", "n1", "n2")
	r.feed("a", 3*each-1)
	for i := range 3 {
		r.run(fmt.Sprint("n", i), ids(fsm.DispatcherID(i*each+1), fsm.DispatcherID((i+1)*each))...)
	}
	return r
}

func TestHotTablesSpreadWhateverTheCounts(t *testing.T) {
	for _, each := range []int{6, 10, 25, 100} {
		r := evenRounds(t, each)
		for _, id := range ids(1, 6) {
			r.rates[id] = 20_000
		}
		require.Len(t, r.pass(120), 4, "%d dispatchers per node", each)
		require.Equal(t, map[string]uint64{"n0": 40_000, "n1": 40_000, "n2": 40_000}, r.load())
	}
}

func TestASwapBalancesWhatNoSingleMoveCan(t *testing.T) {
	r := newRounds(t, "n1", "n2")
	r.feed("a", 4)
	r.run("n1", 1, 2)
	r.run("n2", 3, 4, 5)
	r.rates = map[fsm.DispatcherID]uint64{1: 7_000, 2: 6_000, 3: 4_000, 4: 3_000}
	require.Len(t, r.pass(120), 2)
	require.Equal(t, map[string]uint64{"n1": 10_000, "n2": 10_000}, r.load())
}

func TestLoadFollowsWeights(t *testing.T) {
	r := newRounds(t, "big", "small")
	r.feed("a", 39)
	r.pass(60)
	r.must(&fsm.ConfigureNode{Node: "big", Weight: 300})
	r.pass(60)
	require.Equal(t, map[string]int{"big": 30, "small": 10}, r.counts("a"))
}

func TestASlowNodeSheds(t *testing.T) {
	r := newRounds(t, "fast", "slow")
	r.feed("a", 29)
	r.pass(60)
	r.in.Speed = func(inc fsm.Incarnation) float64 {
		return map[bool]float64{true: 0.5, false: 1}[inc == r.incarnation("slow")]
	}
	r.pass(60)
	require.Equal(t, map[string]int{"fast": 20, "slow": 10}, r.counts("a"))
}

func TestALargePoolDoesNotSwitchOffBalancingOfASmallOne(t *testing.T) {
	for name, bigNodeRunsBoth := range map[string]bool{"separate pools": false, "overlapping pools": true} {
		r := newRounds(t, "a1", "b1")
		r.in.Supports = func(inc fsm.Incarnation, f fsm.Changefeed) bool {
			if inc == r.incarnation("a1") {
				return f.Name == "big" || bigNodeRunsBoth
			}
			return f.Name == "small"
		}
		r.feed("big", 1_199)
		r.pass(10)
		r.feed("small", 31)
		r.pass(60)
		r.node("b2")
		r.pass(20)
		require.InDelta(t, 16, r.counts("small")["b2"], 1, name)
	}
}

func TestNoiseCausesNoMoves(t *testing.T) {
	r := evenRounds(t, 10)
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		for _, id := range ids(1, 30) {
			r.rates[id] = 900 + random.Uint64N(201)
		}
		require.Empty(t, r.pass(1))
	}
}

func TestMovesKeepToTheirBudget(t *testing.T) {
	r := newRounds(t, "n1")
	r.policy(func(p *fsm.Policy) { p.Scheduling.MovesPerMinute = 10 })
	r.feed("a", 99)
	r.pass(60)
	r.node("n2")
	require.Len(t, r.pass(65), 10)
	require.Len(t, r.pass(60), 10)
}

func TestBalancingCanBeSwitchedOffAndStillPreviewed(t *testing.T) {
	r := newRounds(t, "n1")
	r.policy(func(p *fsm.Policy) { p.Scheduling.BalanceOff = true })
	r.feed("a", 5)
	r.pass(1)
	r.node("n2")
	require.Empty(t, r.pass(120))
	r.in.DryRun = true
	plan := r.place(r.input())
	require.Equal(t, []string{"1:n1->n2", "2:n1->n2", "3:n1->n2"}, shown(plan))
	require.Equal(t, "n1 has a load of 60 for each 100 of its weight, and n2 has 0", plan.Reasons[0])
}

func TestALongWriteIsNotInterruptedForBalance(t *testing.T) {
	r := newRounds(t, "n1", "n2")
	r.feed("a", 2)
	r.run("n1", 1, 2, 3)
	r.rates = map[fsm.DispatcherID]uint64{1: 9_000, 2: 8_000}
	r.in.InLongWrite = func(row fsm.Dispatcher) bool { return row.ID <= 2 }
	require.Empty(t, r.pass(120))
	r.in.InLongWrite = nil
	require.NotEmpty(t, r.pass(5))
}

func TestWorkersThatStartTogetherShareAtOnce(t *testing.T) {
	r := newRounds(t)
	r.node("n1")
	r.feed("a", 29)
	r.pass(2)
	r.node("n2")
	r.node("n3")
	r.pass(4)
	require.Equal(t, map[string]int{"n1": 10, "n2": 10, "n3": 10}, r.counts("a"))
}

func TestARollingRestartMovesNothingForBalanceUntilItEnds(t *testing.T) {
	r := evenRounds(t, 10)
	r.pass(60)
	for _, name := range []fsm.NodeName{"n0", "n1", "n2"} {
		r.shutDown(name)
		require.Empty(t, r.pass(3))
		r.node(string(name))
		if name != "n2" {
			require.Empty(t, r.pass(8))
		}
	}
	r.pass(45)
	require.Equal(t, map[string]int{"n0": 10, "n1": 10, "n2": 10}, r.counts("a"))
}
