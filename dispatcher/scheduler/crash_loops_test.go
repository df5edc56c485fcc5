package scheduler_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/scheduler"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/crashpolicy"
)

// From the outside, a release that crashes everywhere looks like several poison shards. These tests pull in opposite directions.

// crashLoop lets workers exit when dies says so, and replaces each after a second. It returns for how long some shard was isolated.
func (w *world) crashLoop(forMS uint64, dies func(n fsm.Node, nowMS uint64) bool) (isolatedMS int) {
	return w.supervise(forMS, 1_000, dies)
}

// supervise is crashLoop with a given delay of the restarts. No two workers register between the same two plans.
func (w *world) supervise(forMS, delayMS uint64, dies func(n fsm.Node, nowMS uint64) bool) (isolatedMS int) {
	var restarts []uint64
	for end := w.s.Meta().TimeMS + forMS; w.s.Meta().TimeMS < end || len(restarts) > 0; w.scheduleFor(200) {
		view, nowMS := w.s.View(), w.s.Meta().TimeMS
		for n := range view.Workers("g") {
			if !isGone(n) && nowMS < end && dies(n, nowMS) {
				w.must(&fsm.ReportExit{Node: n.Name, BootID: n.BootID, Exit: fsm.Exit{Incarnation: n.Incarnation}})
				restarts = append(restarts, nowMS+delayMS)
			}
		}
		if len(restarts) > 0 && restarts[0] <= nowMS {
			restarts = restarts[1:]
			w.process()
		}
		group, _ := view.Group("g")
		if slices.ContainsFunc(crashpolicy.Assess(view, &group).MayBeIsolated(), func(id fsm.DispatcherID) bool { return w.evidence(id).Isolated() }) {
			isolatedMS += 200
		}
	}
	return isolatedMS
}

// deployCrashing replaces the workers of a new group with ones that crash at the given ages.
func deployCrashing(t *testing.T, workers int, lifeMS func() uint64) (w *world, dies func(fsm.Node, uint64) bool) {
	w = newGroupWorld(t, 9)
	for range workers {
		w.process()
	}
	w.scheduleFor(20_000)
	beganMS, lives := w.s.Meta().TimeMS, map[fsm.Incarnation]uint64{}
	dies = func(n fsm.Node, nowMS uint64) bool {
		if lives[n.Incarnation] == 0 {
			lives[n.Incarnation] = lifeMS()
		}
		return n.RegisteredMS >= beganMS && nowMS-n.RegisteredMS >= lives[n.Incarnation]
	}
	for n := range w.s.View().Workers("g") {
		w.must(&fsm.Goodbye{Node: n.Name, Incarnation: n.Incarnation})
		w.crashLoop(1_000, dies)
		w.process()
		w.crashLoop(4_000, dies)
	}
	return w, dies
}

func TestCrash_AReleaseThatCrashesEverywhereKeepsNoShardIsolated(t *testing.T) {
	for _, workers := range []int{2, 3} {
		for _, lifeMS := range []uint64{8_000, 10_000, 20_000} {
			w, dies := deployCrashing(t, workers, func() uint64 { return lifeMS })
			require.LessOrEqual(t, w.crashLoop(80_000, dies), 15_000, "only an isolation can show that the shard is not the cause")
			require.Zero(t, w.crashLoop(80_000, dies), "%d workers, %d ms", workers, lifeMS)
		}
	}
}

func TestCrash_AReleaseThatCrashesAtRandomAgesStarvesNoShard(t *testing.T) {
	for _, workers := range []int{2, 3} {
		random := rand.New(rand.NewPCG(1, 1))
		w, dies := deployCrashing(t, workers, func() uint64 { return 5_000 + random.Uint64N(10_000) })
		worked, isolatedMS := w.workDuring(400_000, 1_000, dies)
		require.Positive(t, isolatedMS, "such crashes look like those of several poison shards")
		require.GreaterOrEqual(t, 100*slices.Min(worked)/slices.Max(worked), 80, "%d workers", workers)
	}
}

// workDuring runs a crash loop, and returns for how many milliseconds each of nine shards had a worker.
func (w *world) workDuring(ms, delayMS uint64, dies func(fsm.Node, uint64) bool) (workedMS []int, isolatedMS int) {
	workedMS = make([]int, 9)
	isolatedMS = w.supervise(ms, delayMS, func(n fsm.Node, nowMS uint64) bool {
		for _, id := range w.shardsOn(n.Incarnation) {
			workedMS[id-1] += 200
		}
		return dies(n, nowMS)
	})
	return workedMS, isolatedMS
}

func TestCrash_AReleaseThatCrashesPromptlyStarvesNoShard(t *testing.T) {
	w, dies := deployCrashing(t, 2, func() uint64 { return 4_000 })
	workedMS, _ := w.workDuring(300_000, 1_000, dies)
	require.GreaterOrEqual(t, slices.Min(workedMS), 300_000*3/4)
}

func TestCrash_AReleaseOnTheOnlyWorkerCostsEachShardOneRun(t *testing.T) {
	for delayMS, runs := range map[uint64]int{1_000: 30, 11_000: 20 - 1} { // after prompt restarts, no shard waits
		w, dies := deployCrashing(t, 1, func() uint64 { return 19_000 })
		workedMS, isolatedMS := w.workDuring(600_000, delayMS, dies)
		require.Zero(t, isolatedMS)
		require.InDelta(t, runs*19_000, slices.Min(workedMS), 5_000)
	}
}

func TestCrash_ASlowOneIsFoundWhileOnlyOneWorkerIsUpAtATime(t *testing.T) {
	for shards, doublings := range map[uint32]int{2: 1, 8: 3, 64: 6} {
		w := newCrashWorld(t, shards, 2)
		var harmful int
		w.supervise(800_000, 40_000, w.poisoned([]fsm.DispatcherID{poison}, 10_000, &harmful))
		require.True(t, w.evidence(poison).Isolated(), "%d shards", shards)
		require.LessOrEqual(t, harmful, 11+2*doublings, "%d shards", shards)
	}
}

// killWithBackoff lets the shard kill the only worker after 10 s, which then takes as long to return.
func (w *world) killWithBackoff(times int) {
	for range times {
		worker, _ := w.awaitPoison()
		w.scheduleFor(10_000)
		w.crash(worker.Incarnation)
		w.wait(10_000)
		w.process()
	}
}

func TestCrash_AShardIsHeldBackUntilTheOthersAreClearedOrASecondWorkerIsUp(t *testing.T) {
	for waitMS, end := range map[int]func(*world){
		22_000: func(*world) {},
		1_000:  func(w *world) { w.process() },
		800:    func(w *world) { w.must(&fsm.ResumeGroup{Name: "g"}) },
	} {
		w := newCrashWorld(t, 8, 1)
		w.killWithBackoff(7)
		w.scheduleFor(2_000)
		held := slices.Collect(w.s.AbsentDispatchers(1))
		require.Len(t, held, 4)
		why, _ := scheduler.Explain(scheduler.Input{View: w.s.View(), Limits: scheduler.DefaultLimits()}, held[0].ID)
		require.Contains(t, why.Text, "whether the only worker crashes without it")
		end(w)
		w.scheduleFor(waitMS)
		require.Empty(t, slices.Collect(w.s.AbsentDispatchers(1)))
	}
}

func TestCrash_TwoSlowOnesOnTwoWorkersAreBothFound(t *testing.T) {
	for _, ids := range [][]fsm.DispatcherID{{1, 2}, {4, 7}, {3, 6}} {
		w := newCrashWorld(t, 9, 2)
		var harmful int
		w.crashLoop(800_000, w.poisoned(ids, 10_000, &harmful))
		require.LessOrEqual(t, harmful, 60, ids)
		for id := poison; id <= 9; id++ {
			require.Equal(t, slices.Contains(ids, id), w.evidence(id).Isolated(), ids)
		}
	}
}

func TestCrash_ARepairedSlowOneDoesNotKeepDyingWithAnother(t *testing.T) {
	w := newCrashWorld(t, 2, 2)
	w.poisonedFor(300_000, 2, 20_000)
	for n := range w.s.View().Workers("g") {
		if !isGone(n) {
			w.must(&fsm.Goodbye{Node: n.Name, Incarnation: n.Incarnation})
		}
	}
	w.wait(30_000) // both are due
	w.process()
	require.True(t, w.evidence(poison+1).Isolated())
	require.Equal(t, 1, w.poisonedFor(150_000, 1, 20_000), "once it is cleared, the other is retried on the only worker")
	require.False(t, w.evidence(poison+1).Isolated())
}

func TestCrash_ASlowOneStopsWaitingOnceTheOnlyWorkerCrashesWithoutIt(t *testing.T) {
	w := newCrashWorld(t, 2, 1)
	w.killWithBackoff(12)
	require.True(t, w.evidence(poison).Isolated())
	w.scheduleFor(10_000)
	w.crash(w.s.Meta().LastIncarnation)
	w.process()
	require.LessOrEqual(t, w.poisonWaitMS(), 200)
}

// poisonedFor lets the first shards kill their workers after a run of fuseMS. It returns how many crashes had healthy shards too.
func (w *world) poisonedFor(ms uint64, last fsm.DispatcherID, fuseMS uint64) (harmful int) {
	w.crashLoop(ms, w.poisoned([]fsm.DispatcherID{1, 2, 3}[:last], fuseMS, &harmful))
	return harmful
}

func (w *world) poisoned(ids []fsm.DispatcherID, fuseMS uint64, harmful *int) func(fsm.Node, uint64) bool {
	return func(n fsm.Node, nowMS uint64) bool {
		dies := slices.ContainsFunc(slices.Collect(w.s.DispatchersOn(n.Incarnation)), func(row fsm.Dispatcher) bool {
			return slices.Contains(ids, row.ID) && row.Phase == fsm.Running && nowMS-row.PhaseMS >= fuseMS
		})
		if dies && slices.ContainsFunc(w.shardsOn(n.Incarnation), func(id fsm.DispatcherID) bool { return !slices.Contains(ids, id) }) {
			*harmful++
		}
		return dies
	}
}

func TestCrash_SeveralPoisonShardsAreNotTakenForARelease(t *testing.T) {
	w := newCrashWorld(t, 9, 3)
	w.poisonedFor(60_000, 3, 2_000)
	require.Zero(t, w.poisonedFor(100_000, 3, 2_000))
}

func TestCrash_ShardsThatAlwaysRestartTogetherAreMovedApart(t *testing.T) {
	for workers, last := range map[int]fsm.DispatcherID{2: 1, 3: 2} {
		w := newCrashWorld(t, 9, workers)
		w.poisonedFor(240_000, last, 12_000)
		require.Zero(t, w.poisonedFor(100_000, last, 12_000), "%d workers", workers)
	}
}

func TestCrash_AnotherLossDoesNotShortenAnIsolation(t *testing.T) {
	w := newCrashWorld(t, 8, 3)
	w.killUntilIsolated(14_000)
	w.crash(slices.MinFunc(slices.DeleteFunc(slices.Collect(w.s.View().Workers("g")), isGone), byAge).Incarnation)
	w.process()
	w.kill(5_200, 5_200, 14_000)
	require.True(t, w.evidence(poison).Isolated())
	w.awaitPoison()
	why, _ := scheduler.Explain(scheduler.Input{View: w.s.View(), Limits: scheduler.DefaultLimits()}, poison)
	require.Contains(t, why.Text, "strikes from crashed workers")
}

func TestCrash_ASlowShardDoesNotWaitWhileOtherWorkersCrashToo(t *testing.T) {
	for othersCrash, want := range map[bool]int{false: 7_000, true: 0} {
		w := newCrashWorld(t, 1, 2)
		w.killUntilIsolated(10_000)
		w.awaitPoison()
		if othersCrash {
			w.crash(w.process())
		}
		w.kill(10_000)
		require.True(t, w.evidence(poison).Isolated())
		require.InDelta(t, want, w.poisonWaitMS(), 400)
	}
}
