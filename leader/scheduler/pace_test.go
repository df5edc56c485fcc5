package scheduler_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// settledGroup has three old workers, whose handlers report progress.
func settledGroup(t *testing.T, shards uint32) *rounds {
	r := newRounds(t)
	r.in.Works = func(fsm.Incarnation) bool { return true }
	r.must(&fsm.CreateGroup{Name: "g", Count: shards})
	for _, name := range []string{"a", "b", "c"} {
		r.must(&fsm.RegisterNode{
			Node: fsm.WorkerName("g", name), Group: "g", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1, Resizable: true,
		})
	}
	r.pass(5)
	r.wait(200_000)
	return r
}

// burst returns the number of moves in each plan, until a plan has none. No time passes.
func (r *rounds) burst() (sizes []int) {
	for moves := r.round(); moves > 0; moves = r.round() {
		sizes = append(sizes, moves)
	}
	return sizes
}

func TestANewWorkersMovesDoubleUpToATenthOfTheGroup(t *testing.T) {
	r := settledGroup(t, 120)
	fourth := r.worker("g", "d")
	r.wait(3_000)
	require.Empty(t, r.burst(), "a release may crash after 3 s")
	r.wait(500)
	require.Equal(t, []int{1, 1, 2, 4, 8, 12}, r.burst())
	require.Len(t, r.shardsOn(fourth), 28)
}

func TestAHandlerThatReportsNothingProvesItsWorkerByRunning(t *testing.T) {
	r := settledGroup(t, 120)
	r.in.Works = nil
	r.worker("g", "d")
	r.wait(3_500)
	require.Equal(t, []int{1}, r.burst())
	r.wait(1_900)
	require.Empty(t, r.burst())
	r.wait(100)
	require.Equal(t, []int{1, 2, 4, 8, 12}, r.burst())
}

func TestTheMovesFallBackToOneAfterAFailure(t *testing.T) {
	r := settledGroup(t, 1_200)
	fourth := r.worker("g", "d")
	r.wait(3_500)
	for range 6 {
		r.round()
	}
	r.wait(2_000)
	require.Len(t, r.shardsOn(fourth), 32)
	r.endShard(r.shardsOn(fourth)[0], "DEADLOCK", false)
	require.Equal(t, []int{1, 1, 2, 4}, r.burst()[:4])
}

func TestADrainStopsATenthOfTheGroupAtATime(t *testing.T) {
	for shards, want := range map[uint32][]int{9: {1, 1, 1}, 120: {12, 12, 12, 4}} {
		r := settledGroup(t, shards)
		r.must(&fsm.StartDrain{Node: "g/a"})
		require.Equal(t, want, r.burst())
	}
}

func TestAResizeStopsATenthOfTheGroupAtATime(t *testing.T) {
	for _, c := range []struct{ from, to, steps uint32 }{
		{from: 120, to: 60, steps: 6},
		{from: 120, to: 240, steps: 12},
		{from: 1_200, to: 2_400, steps: 120},
		{from: 6, to: 12, steps: 1},
		{from: 120, to: 4, steps: 1}, // a step cannot be divided
	} {
		r := settledGroup(t, c.from)
		r.must(&fsm.ResizeGroup{Name: "g", Count: c.to})
		for range 3 { // no step finishes meanwhile
			for _, proposal := range r.place(r.input()).Proposals {
				r.must(proposal.Command)
			}
		}
		require.EqualValues(t, c.steps, r.s.OperatorCount(), "%+v", c)
	}
}

func TestASplitIntoManyStopsATenthOfTheKeysInEachRound(t *testing.T) {
	r := settledGroup(t, 40)
	r.must(&fsm.ResizeGroup{Name: "g", Count: 640})
	for left := uint32(40); left > 0; {
		r.round()
		group, _ := r.s.Group("g")
		require.InDelta(t, 2.5, left-group.Resizing.Left, 1.5, "one to four shards")
		left = group.Resizing.Left
	}
}

func TestStepsThatWarmUpOverlapButDoNotCoverALargeGroup(t *testing.T) {
	for _, c := range []struct{ workers, from, to, steps uint32 }{
		{workers: 50, from: 50, to: 100, steps: 16},
		{workers: 3, from: 1_200, to: 120, steps: 16},
		{workers: 3, from: 600, to: 1_200, steps: 60},
	} {
		r := newRounds(t)
		r.must(&fsm.CreateGroup{Name: "g", Count: c.from})
		for i := range c.workers {
			r.must(&fsm.RegisterNode{
				Node: fsm.WorkerName("g", fmt.Sprint(i)), Group: "g", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1,
				Resizable: true, WarmUpMS: 30_000,
			})
		}
		r.pass(5)
		r.must(&fsm.ResizeGroup{Name: "g", Count: c.to})
		for range 3 {
			for _, proposal := range r.place(r.input()).Proposals {
				r.must(proposal.Command)
			}
		}
		require.EqualValues(t, c.steps, r.s.OperatorCount(), "%+v", c)
	}
}

func TestAShutdownIsNotPaced(t *testing.T) {
	r := settledGroup(t, 120)
	r.worker("g", "d")
	r.wait(3_500)
	require.Equal(t, 1, r.round())
	r.in.Leaving = func(n fsm.Node) bool { return n.Name != "g/d" }
	require.Equal(t, []int{119}, r.burst())
}

func TestAResizeWaitsForItsNewShardsToStartButNotForEver(t *testing.T) {
	r := settledGroup(t, 20)
	r.must(&fsm.ResizeGroup{Name: "g", Count: 40})
	replaced := func() int {
		for range 3 { // the old shards stop, and no new one starts
			for _, proposal := range r.place(r.input()).Proposals {
				r.must(proposal.Command)
			}
			for row := range r.s.View().Dispatchers() {
				if row.Phase == fsm.Stopping {
					r.report(row.Incarnation, row.ID, fsm.ReportStopped)
				}
			}
		}
		group, _ := r.s.Group("g")
		return 20 - int(group.Resizing.Left)
	}
	require.Equal(t, 2, replaced())
	r.wait(5_000)
	require.Equal(t, 4, replaced())
}

func TestAUsersBudgetOfMovesAlsoLimitsANewWorkersShare(t *testing.T) {
	for budget, want := range map[uint32]int{0: 675, 10: 10} {
		r := settledGroup(t, 3_000)
		r.policy(func(p *fsm.Policy) { p.Scheduling.MovesPerMinute = budget })
		fourth := r.worker("g", "d")
		r.pass(5)
		require.InEpsilon(t, want, len(r.shardsOn(fourth)), 0.1, fmt.Sprint("a budget of ", budget))
	}
}

func TestANewWorkerDoesNotWaitForACooldown(t *testing.T) {
	r := settledGroup(t, 60)
	r.must(&fsm.ResizeGroup{Name: "g", Count: 120})
	r.pass(10)
	fourth := r.must(&fsm.RegisterNode{Node: "g/d", Group: "g", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1, Resizable: true})
	r.pass(5)
	require.GreaterOrEqual(t, len(r.shardsOn(fourth.Facts.Incarnation)), 27)
}

// One busy shard makes a group look unbalanced, so the scheduler keeps searching in vain, and rests after each search.
func TestANewWorkerEndsTheSchedulersRest(t *testing.T) {
	r := settledGroup(t, 3_000)
	r.in.InLongWrite = func(fsm.Dispatcher) bool { return true }
	r.rates[1] = 1_000_000
	r.pass(1)
	r.in.InLongWrite = nil
	clear(r.rates)
	fourth := r.worker("g", "d")
	r.pass(5)
	require.NotEmpty(t, r.shardsOn(fourth))
}
