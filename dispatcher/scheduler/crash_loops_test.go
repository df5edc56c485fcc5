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
	var restarts []uint64
	for end := w.s.Meta().TimeMS + forMS; w.s.Meta().TimeMS < end || len(restarts) > 0; w.scheduleFor(200) {
		view, nowMS := w.s.View(), w.s.Meta().TimeMS
		for n := range view.Workers("g") {
			if !isGone(n) && dies(n, nowMS) {
				w.must(&fsm.ReportExit{Node: n.Name, BootID: n.BootID, Exit: fsm.Exit{Incarnation: n.Incarnation}})
				restarts = append(restarts, nowMS+1_000)
			}
		}
		for ; len(restarts) > 0 && restarts[0] <= nowMS; restarts = restarts[1:] {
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
		worked := make([]int, 9)
		isolatedMS := w.crashLoop(400_000, func(n fsm.Node, nowMS uint64) bool {
			for _, id := range w.shardsOn(n.Incarnation) {
				worked[id-1]++
			}
			return dies(n, nowMS)
		})
		require.Positive(t, isolatedMS, "such crashes look like those of several poison shards")
		require.GreaterOrEqual(t, 100*slices.Min(worked)/slices.Max(worked), 80, "%d workers", workers)
	}
}

// poisonedFor lets the first shards kill their workers after a run of fuseMS. It returns how many crashes had healthy shards too.
func (w *world) poisonedFor(ms uint64, last fsm.DispatcherID, fuseMS uint64) (harmful int) {
	w.crashLoop(ms, func(n fsm.Node, nowMS uint64) bool {
		dies := slices.ContainsFunc(slices.Collect(w.s.DispatchersOn(n.Incarnation)), func(row fsm.Dispatcher) bool {
			return row.ID <= last && row.Phase == fsm.Running && nowMS-row.PhaseMS >= fuseMS
		})
		if dies && slices.Max(w.shardsOn(n.Incarnation)) > last {
			harmful++
		}
		return dies
	})
	return harmful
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
