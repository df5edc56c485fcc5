package scheduler_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
	"github.com/weir-project/weir/leader/scheduler"
)

// Each test is the situation that needs one rule of the crash policy. fsm/mutants removes the rules in turn.

const poison = fsm.DispatcherID(1)

// newCrashWorld has a balanced group whose workers are too old for probation.
func newCrashWorld(t *testing.T, shards uint32, workers int) *world {
	w := newGroupWorld(t, shards)
	for range workers {
		w.process()
	}
	w.scheduleFor(1_000)
	w.wait(400_000)
	return w
}

// process starts a worker under a new name.
func (w *world) process() fsm.Incarnation {
	return w.register(fsm.WorkerName("g", fmt.Sprint("p", w.index)))
}

func (w *world) register(name fsm.NodeName) fsm.Incarnation {
	return w.must(&fsm.RegisterNode{
		Node: name, Group: "g", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1, BootID: string(name),
	}).Facts.Incarnation
}

func (w *world) evidence(id fsm.DispatcherID) crashpolicy.Shard {
	group, _ := w.s.Group("g")
	row, _ := w.s.Dispatcher(id)
	return crashpolicy.Assess(w.s.View(), &group).Of(row, true)
}

// awaitPoison returns the shard's next worker, and how long the shard has waited for it.
func (w *world) awaitPoison() (worker fsm.Node, waitedMS int) {
	for ; ; waitedMS += 200 {
		require.Less(w.t, waitedMS, 700_000, "the shard never starts")
		if row, _ := w.s.Dispatcher(poison); row.Phase == fsm.Running {
			worker, _ = w.s.NodeOf(row.Incarnation)
			return worker, waitedMS
		}
		w.scheduleFor(200)
	}
}

func (w *world) poisonWaitMS() int {
	_, waitedMS := w.awaitPoison()
	return waitedMS
}

// kill lets the shard kill its worker after each of the runs, and replaces that worker. It returns the other shards lost in each crash.
func (w *world) kill(runsMS ...int) (victims []int) {
	for _, runMS := range runsMS {
		w.awaitPoison()
		w.scheduleFor(runMS)
		worker, _ := w.awaitPoison()
		victims = append(victims, len(w.shardsOn(worker.Incarnation))-1)
		w.crash(worker.Incarnation)
		w.process()
	}
	return victims
}

func (w *world) killUntilIsolated(runMS int) (crashes int) {
	for ; !w.evidence(poison).Isolated(); crashes++ {
		require.Less(w.t, crashes, 20, "the shard is not isolated")
		w.kill(runMS)
	}
	return crashes
}

// confirm lets the shard crash until it has failed three retries in isolation.
func (w *world) confirm() {
	w.killUntilIsolated(400)
	w.kill(400, 400, 400)
}

// stopNewest shuts down the replacement of the last crashed worker.
func (w *world) stopNewest() {
	n, _ := w.s.NodeOf(w.s.Meta().LastIncarnation)
	w.must(&fsm.Goodbye{Node: n.Name, Incarnation: n.Incarnation})
}

func TestCrash_APausedWorkerChargesNoShard(t *testing.T) {
	w := newCrashWorld(t, 1, 1)
	for range 6 {
		worker, waitedMS := w.awaitPoison()
		require.LessOrEqual(t, waitedMS, 200)
		w.crash(worker.Incarnation)
		w.register(worker.Name)
	}
}

func TestCrash_ANamedShardIsIsolatedAtItsThirdCrash(t *testing.T) {
	w := newCrashWorld(t, 64, 1)
	for range 3 {
		worker, _ := w.awaitPoison()
		w.scheduleFor(20_000)
		w.must(&fsm.ReportExit{Node: worker.Name, BootID: worker.BootID, Exit: fsm.Exit{Incarnation: worker.Incarnation}, Shard: "0", Cause: "panic"})
		w.process()
	}
	require.True(t, w.evidence(poison).Isolated())
	require.Equal(t, "panic", w.evidence(poison).Cause)
	require.Zero(t, w.evidence(poison+1).Strikes)
}

func TestCrash_APromptOneIsFoundSoon(t *testing.T) {
	for workers, most := range map[int]int{1: 9, 2: 6, 4: 5} {
		w := newCrashWorld(t, 64, workers)
		require.LessOrEqual(t, w.killUntilIsolated(400), most, "%d workers", workers)
	}
}

// Right after a deploy, a shard's crashes put the replacements on probation too. Without them, the search would have a single worker.
func TestCrash_SuspectsUseWorkersOnProbation(t *testing.T) {
	w := newGroupWorld(t, 64)
	w.process()
	w.process()
	w.kill(400, 400, 400)
	w.scheduleFor(200)
	onNewest := w.shardsOn(w.s.Meta().LastIncarnation)
	require.NotEmpty(t, onNewest)
	for _, id := range onNewest {
		require.True(t, w.evidence(id).Suspect)
	}
}

func TestCrash_SpreadingLeavesASlowOneWithTheMostStrikes(t *testing.T) {
	w := newCrashWorld(t, 16, 4)
	w.kill(slices.Repeat([]int{60_000}, 4)...)
	require.Equal(t, 4, w.evidence(poison).Strikes)
	require.Equal(t, 1, w.evidence(poison).Rivals)
}

func TestCrash_SlowOnesIsolateNoShard(t *testing.T) {
	w := newCrashWorld(t, 1, 2)
	for range 10 {
		w.kill(20_000)
		require.False(t, w.evidence(poison).Isolated())
		require.LessOrEqual(t, w.poisonWaitMS(), 200)
	}
}

func TestCrash_TwoSlowOnesEndAnIsolation(t *testing.T) {
	w := newCrashWorld(t, 8, 3)
	w.killUntilIsolated(4_000)
	w.kill(8_000)
	require.True(t, w.evidence(poison).Isolated(), "a slow disk can make one run look longer")
	w.kill(8_000)
	require.False(t, w.evidence(poison).Isolated())
	require.LessOrEqual(t, w.poisonWaitMS(), 200)
	why, _ := scheduler.Explain(scheduler.Input{View: w.s.View(), Limits: scheduler.DefaultLimits()}, poison)
	require.Contains(t, why.Text, "strikes from crashed workers")
}

func TestCrash_ALongerRunClearsAShard(t *testing.T) {
	w := newCrashWorld(t, 1, 2)
	w.kill(400)
	for range 4 {
		w.kill(400, 20_000)
		require.Equal(t, 1, w.evidence(poison).Strikes)
		require.LessOrEqual(t, w.poisonWaitMS(), 200)
	}
}

func TestCrash_AnElectionClearsNoShard(t *testing.T) {
	w := newCrashWorld(t, 1, 2)
	w.killUntilIsolated(400)
	worker, _ := w.awaitPoison()
	w.scheduleFor(3_000)
	w.wait(2_000)
	w.elect()
	w.crash(worker.Incarnation)
	require.True(t, w.evidence(poison).Isolated())
}

func TestCrash_RunsThatElectionsHideClearNoShard(t *testing.T) {
	w := newCrashWorld(t, 2, 1)
	for range 3 {
		worker, _ := w.awaitPoison()
		w.scheduleFor(3_000)
		w.elect()
		w.crash(worker.Incarnation)
		w.process()
	}
	w.kill(3_000)
	require.Equal(t, 4, w.evidence(poison).Strikes)
}

func TestCrash_RetriesBackOffApartFromTheOthers(t *testing.T) {
	w := newCrashWorld(t, 8, 3)
	w.killUntilIsolated(400)
	for _, want := range []int{7_000, 7_000, 7_000, 28_000, 28_000} {
		require.InDelta(t, want, w.poisonWaitMS(), 400)
		require.Equal(t, []int{0}, w.kill(400))
	}
	w.must(&fsm.ResumeGroup{Name: "g", Shards: []string{"0"}})
	require.LessOrEqual(t, w.poisonWaitMS(), 200)
}

func TestCrash_OneThatVariesStaysIsolated(t *testing.T) {
	w := newCrashWorld(t, 8, 3)
	w.confirm()
	require.Equal(t, []int{0, 0, 0}, w.kill(4_000, 400, 400))
}

func TestCrash_ManyRepairedShardsRecoverTogether(t *testing.T) {
	w := newCrashWorld(t, 12, 2)
	for range 1_000 {
		w.scheduleFor(200)
		for n := range w.s.View().Workers("g") {
			if held := w.shardsOn(n.Incarnation); len(held) > 0 {
				w.must(&fsm.ReportExit{Node: n.Name, BootID: n.BootID, Exit: fsm.Exit{Incarnation: n.Incarnation}, Shard: fmt.Sprint(int(held[0]) - 1)})
				w.process()
			}
		}
	}
	require.Greater(t, len(slices.Collect(w.s.AbsentDispatchers(1))), 3)
	w.scheduleFor(37_000)
	require.Empty(t, slices.Collect(w.s.AbsentDispatchers(1)))
}

func TestCrash_RetriesThatCostOthersAreRare(t *testing.T) {
	for workers, want := range map[int]int{2: 360_000, 3: 90_000} {
		w := newCrashWorld(t, 8, workers)
		w.confirm()
		w.kill(slices.Repeat([]int{400}, 11)...) // six minutes of isolation
		w.stopNewest()
		require.InEpsilon(t, want, w.poisonWaitMS(), 0.05, "%d workers", workers)
	}
}

func TestCrash_AShardIsRetriedAlthoughNoWorkerCanBeEmptied(t *testing.T) {
	w := newCrashWorld(t, 8, 3)
	w.confirm()
	w.must(&fsm.UpdateGroup{Name: "g", MaxPerWorker: 5})
	w.stopNewest()
	require.InDelta(t, 88_000, w.poisonWaitMS(), 400)
}

func TestCrash_WorkersThatDieIdleClearTheShards(t *testing.T) {
	for _, together := range []bool{false, true} {
		w := newCrashWorld(t, 1, 1)
		w.killUntilIsolated(400)
		first, second := w.s.Meta().LastIncarnation, w.process()
		w.crash(first)
		if !together {
			w.scheduleFor(1_000)
		}
		w.crash(second)
		require.Equal(t, together, w.evidence(poison).Isolated())
	}
}

// A deploy beside an isolated shard, or after the loss of a machine, must get its share as usual.
func TestCrash_OnlyASeriesOfUnexplainedOnesMeansProbation(t *testing.T) {
	for name, trouble := range map[string]func(*world){
		"an isolated shard": func(w *world) {
			w.confirm()
			w.kill(slices.Repeat([]int{400}, 20)...)
		},
		"a lost machine": func(w *world) {
			first, second := w.process(), w.process()
			w.scheduleFor(60_000)
			w.crash(first)
			w.crash(second)
		},
	} {
		w := newCrashWorld(t, 12, 3)
		trouble(w)
		group, _ := w.s.Group("g")
		require.Zero(t, crashpolicy.Assess(w.s.View(), &group).ProbationMS(1_000_000), name)
	}
}

func TestCrash_ProbationNeedsAMuchOlderWorker(t *testing.T) {
	w := newGroupWorld(t, 8)
	for range 2 {
		unlucky := w.process()
		w.wait(60_000)
		w.crash(unlucky)
	}
	w.process()
	w.scheduleFor(1_000)
	second := w.process()
	w.scheduleFor(20_000)
	require.Len(t, w.shardsOn(second), 4)
}

func TestCrash_IsolatedShardsTakeTurns(t *testing.T) {
	w := newGroupWorld(t, 2)
	for range crashpolicy.Repeated {
		first, second := w.process(), w.process()
		w.scheduleFor(1_000)
		for _, inc := range []fsm.Incarnation{first, second} {
			n, _ := w.s.NodeOf(inc)
			w.must(&fsm.ReportExit{Node: n.Name, BootID: n.BootID, Exit: fsm.Exit{Incarnation: inc}})
		}
	}
	require.True(t, w.evidence(poison+1).Isolated())
	w.process()
	require.Equal(t, []int{0}, w.kill(2_000))
	w.scheduleFor(6_000)
	require.False(t, w.evidence(poison+1).Isolated())
}

func TestAWorkerWhoseRequestsFailSharesWithAnIdlePeerAtOnce(t *testing.T) {
	for _, failing := range []bool{false, true} {
		w := newGroupWorld(t, 4)
		owner, peer := w.process(), w.process()
		w.wait(60_000)
		w.scheduleWith(scheduler.Input{Usable: func(n fsm.Node) bool { return n.Incarnation == owner }})
		for range 10 {
			w.scheduleWith(scheduler.Input{Failing: func(inc fsm.Incarnation) bool { return failing && inc == owner }})
		}
		require.Equal(t, failing, len(w.shardsOn(peer)) > 0)
	}
}

func TestAFailingShardTriesANewWorkerNext(t *testing.T) {
	w := newGroupWorld(t, 12)
	first, second := w.process(), w.process()
	w.failOn(10_000, first, second)
	healthy := w.process()
	w.failOn(2_400, first, second)
	require.Len(t, w.shardsOn(healthy), 12)
}

func isGone(n fsm.Node) bool { return n.Status != fsm.NodeStatusLive }

func TestExplainSaysWhenAnIsolatedShardIsRetried(t *testing.T) {
	w := newCrashWorld(t, 8, 3)
	w.confirm()
	w.scheduleFor(10_000)
	e, _ := scheduler.Explain(scheduler.Input{View: w.s.View(), Limits: scheduler.DefaultLimits()}, poison)
	require.Contains(t, e.Text, "is retried in 18 s; fix the cause and run: weir group resume g 0")
	require.InDelta(t, 18_000, w.poisonWaitMS(), 400)
}
