package scheduler_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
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

// Such a release gets healthy shards isolated, which the manual states as a limit.
func TestCrash_AReleaseThatCrashesEverywhereStarvesNoShard(t *testing.T) {
	for _, workers := range []int{2, 3} {
		for lifeMS, percent := range map[uint64]int{4_000: 40, 8_000: 60, 20_000: 90} {
			w, dies := deployCrashing(t, workers, func() uint64 { return lifeMS })
			workedMS, _ := w.workDuring(300_000, 1_000, dies)
			require.GreaterOrEqual(t, slices.Min(workedMS), 300_000*percent/100, "%d workers, %d ms", workers, lifeMS)
			w.scheduleFor(45_000) // after the rollback
			require.Zero(t, w.crashLoop(1_000, func(fsm.Node, uint64) bool { return false }), "%d workers, %d ms", workers, lifeMS)
		}
	}
}

func TestCrash_AReleaseThatCrashesAtRandomAgesStarvesNoShard(t *testing.T) {
	for _, workers := range []int{2, 3} {
		random := rand.New(rand.NewPCG(1, 1))
		w, dies := deployCrashing(t, workers, func() uint64 { return 5_000 + random.Uint64N(10_000) })
		worked, _ := w.workDuring(400_000, 1_000, dies)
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

func TestCrash_AReleaseOnTheOnlyWorkerDelaysNoShard(t *testing.T) {
	for delayMS, runs := range map[uint64]int{1_000: 30, 11_000: 20} {
		w, dies := deployCrashing(t, 1, func() uint64 { return 19_000 })
		workedMS, isolatedMS := w.workDuring(600_000, delayMS, dies)
		require.Zero(t, isolatedMS)
		require.InDelta(t, runs*19_000, slices.Min(workedMS), 5_000)
	}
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

// crashSizes runs a crash loop, and returns how many shards each crash has stopped.
func (w *world) crashSizes(forMS uint64, dies func(fsm.Node, uint64) bool) (sizes []int) {
	w.crashLoop(forMS, func(n fsm.Node, nowMS uint64) bool {
		died := dies(n, nowMS)
		if died {
			sizes = append(sizes, len(w.shardsOn(n.Incarnation)))
		}
		return died
	})
	return sizes
}

// Its crashes put the restarted workers on probation, which must not gather all shards on the one that is left.
func TestCrash_ASlowOneEndsUpAlone(t *testing.T) {
	for culprit, fuseMS := range map[fsm.DispatcherID]uint64{1: 30_000, 7: 12_000, 24: 30_000} {
		w := newGroupWorld(t, 24)
		for range 3 {
			w.process()
		}
		sizes := w.crashSizes(14*fuseMS, w.poisoned([]fsm.DispatcherID{culprit}, fuseMS, new(int)))
		require.Equal(t, 1, slices.Max(sizes[6:]), "shard %d: %v", culprit, sizes)
		// To tell the last two suspects apart while one worker restarts, one of them has to join all the other shards.
		large := slices.DeleteFunc(slices.Clone(sizes), func(shards int) bool { return shards <= 16 })
		require.LessOrEqual(t, len(large), 1, "shard %d: %v", culprit, sizes)
	}
}

// With two bad workers, healthy shards have three strikes before the probation begins. They must still go to the previous release.
func TestCrash_AStalledDeployOfABadReleaseKeepsNoShard(t *testing.T) {
	for _, lifeMS := range []uint64{20_000, 45_000} {
		w := newCrashWorld(t, 24, 3)
		beganMS := w.s.Meta().TimeMS
		dies := func(n fsm.Node, nowMS uint64) bool {
			return n.RegisteredMS >= beganMS && nowMS-n.RegisteredMS >= lifeMS
		}
		for _, old := range slices.Collect(w.s.View().Workers("g"))[:2] {
			w.process()
			w.must(&fsm.Goodbye{Node: old.Name, Incarnation: old.Incarnation})
			w.crashLoop(lifeMS/2, dies)
		}
		sizes := w.crashSizes(6*lifeMS, dies)
		require.Zero(t, slices.Max(sizes[4:]), "%d ms: %v", lifeMS, sizes)
	}
}

// The shards get their first strike from an old worker, which is lost with its machine while a bad release runs on the other one.
func TestCrash_OneLostMachineKeepsNoShardWithABadRelease(t *testing.T) {
	const lifeMS = 20_000
	w := newCrashWorld(t, 5, 1)
	var repaired fsm.Incarnation
	dies := func(n fsm.Node, nowMS uint64) bool {
		return n.Incarnation != repaired && nowMS-n.RegisteredMS >= lifeMS
	}
	require.GreaterOrEqual(t, len(w.crashSizes(4*lifeMS, dies)), 4)
	repaired = w.process()
	w.supervise(6*lifeMS, 0, dies) // the bad worker is back before its shards are placed
	require.Len(t, w.shardsOn(repaired), 5)
}
