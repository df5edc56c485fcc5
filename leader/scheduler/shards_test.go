package scheduler_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

func (w *world) workerOn(host, name string) fsm.Incarnation {
	return w.must(&fsm.RegisterNode{
		Node: fsm.WorkerName("g", name), Group: "g", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1,
		Declared: fsm.NodeSettings{Labels: fsm.Labels("host=" + host)},
	}).Facts.Incarnation
}

func (w *world) shardsOn(inc fsm.Incarnation) (ids []fsm.DispatcherID) {
	for row := range w.s.DispatchersOn(inc) {
		ids = append(ids, row.ID)
	}
	return ids
}

// crash lets a worker be silent for its lease, while the others are scheduled, and then expires it.
func (w *world) crash(inc fsm.Incarnation) {
	for range 10 {
		w.scheduleWith(scheduler.Input{Usable: func(n fsm.Node) bool { return n.Incarnation != inc }})
	}
	n, _ := w.s.NodeOf(inc)
	w.must(&fsm.ExpireNode{Node: n.Name, Incarnation: inc, ExpectTick: n.LastTick})
}

// failOn fails every shard that the workers start, for the given time, and returns the number of failures.
func (w *world) failOn(ms int, workers ...fsm.Incarnation) (failures int) {
	for ; ms > 0; ms -= 200 {
		for _, inc := range workers {
			for _, id := range w.shardsOn(inc) {
				w.endShard(id, "BROKEN", false)
				failures++
			}
		}
		w.scheduleFor(200)
	}
	return failures
}

func (w *world) explain(id fsm.DispatcherID) string {
	why, _ := scheduler.Explain(scheduler.Input{View: w.s.View(), Limits: scheduler.DefaultLimits()}, id)
	return why.Code
}

func TestARareErrorRestartsItsShardAtOnceAndBlamesNoWorker(t *testing.T) {
	w := newGroupWorld(t, 6)
	w.worker("g", "a")
	w.worker("g", "b")
	for i := range 100 {
		w.scheduleFor(400)
		id := fsm.DispatcherID(1 + i%6)
		row, _ := w.s.Dispatcher(id)
		n, _ := w.s.NodeOf(row.Incarnation)
		w.endShard(id, "DEADLOCK", false)
		require.NotEmpty(t, w.place(scheduler.Input{}).Proposals)
		require.Empty(t, allSuspects(w.s.View()))
		require.InDelta(t, 2, w.s.Load(n.Incarnation).Set, 1)
	}
}

func TestAnOutageEndsWithinSecondsAndLeavesTheGroupBalanced(t *testing.T) {
	w := newGroupWorld(t, 30)
	workers := []fsm.Incarnation{w.worker("g", "a"), w.worker("g", "b"), w.worker("g", "c")}
	w.scheduleFor(40_000)
	require.Less(t, w.failOn(120_000, workers...), 30*70, "the retries back off")
	require.Empty(t, allSuspects(w.s.View()))
	w.scheduleFor(2_200)
	total := 0
	for _, inc := range workers {
		require.InDelta(t, 10, w.s.Load(inc).Set, 2)
		total += int(w.s.Load(inc).Set)
	}
	require.Equal(t, 30, total)
}

func TestTheRetriesOfALargeGroupAreSpreadOutOnlyDuringItsOutage(t *testing.T) {
	w := newGroupWorld(t, 2_000)
	workers := []fsm.Incarnation{w.worker("g", "a"), w.worker("g", "b"), w.worker("g", "c"), w.worker("g", "d")}
	w.scheduleFor(2_000)
	w.failOn(10_000, workers...)
	require.Less(t, w.failOn(12_000, workers...), 12*400, "without the spread, all 2,000 are retried every 2 s")
	w.scheduleFor(4_000)
	require.Empty(t, slices.Collect(w.s.AbsentDispatchers(1)))
}

func TestAShardThatFailsAfterAMoveGoesBack(t *testing.T) {
	w := newGroupWorld(t, 4)
	origin := w.worker("g", "origin")
	w.scheduleFor(40_000)
	require.Equal(t, 1, w.failOn(20_000, w.worker("g", "broken")))
	require.Len(t, w.shardsOn(origin), 4)
}

func TestABrokenShardMakesNoWorkerSuspect(t *testing.T) {
	w := newGroupWorld(t, 9)
	for _, name := range []string{"a", "b", "c"} {
		w.worker("g", name)
	}
	w.must(&fsm.PinDispatcher{Dispatcher: 1, Node: "g/a"}) // at first, all its failures are on one worker
	for i := range 700 {
		if i == 100 {
			w.must(&fsm.PinDispatcher{Dispatcher: 1})
		}
		w.scheduleFor(200)
		if row, _ := w.s.Dispatcher(1); row.Phase == fsm.Running {
			w.endShard(1, "BAD_ROW", false)
		}
		require.Empty(t, allSuspects(w.s.View()))
	}
}

func TestASuspectStaysOneUnderANewName(t *testing.T) {
	w := newGroupWorld(t, 12)
	good, broken := w.workerOn("x", "good"), w.workerOn("y", "first")
	w.scheduleFor(40_000)
	w.failOn(5_000, broken)
	require.EqualValues(t, 12, w.s.Load(good).Set)
	w.must(&fsm.Goodbye{Node: "g/first", Incarnation: broken})
	successor, unrelated := w.workerOn("y", "second"), w.workerOn("z", "third")
	suspects := allSuspects(w.s.View())
	require.Len(t, suspects, 1)
	require.EqualValues(t, "g/second", suspects[0].Node)
	require.LessOrEqual(t, w.failOn(60_000, successor), 2, "only probes go there")
	require.EqualValues(t, 6, w.s.Load(unrelated).Set)

	w.scheduleFor(90_000) // it has been repaired
	require.Empty(t, allSuspects(w.s.View()))
	require.EqualValues(t, 4, w.s.Load(successor).Set)
}

func TestOneLongRunDoesNotDelayTheProbeOfASuspect(t *testing.T) {
	w := newGroupWorld(t, 12)
	w.worker("g", "good")
	unlucky := w.worker("g", "unlucky")
	w.scheduleFor(3_000)
	held := w.shardsOn(unlucky)
	for range 3 {
		for _, id := range held[1:] {
			if slices.Contains(w.shardsOn(unlucky), id) {
				w.endShard(id, "BROKEN", false)
			}
		}
		w.scheduleFor(200)
	}
	w.scheduleFor(9_000)
	w.failOn(1_000, unlucky)
	require.Len(t, allSuspects(w.s.View()), 1)
	w.scheduleFor(62_000)
	require.NotEmpty(t, w.shardsOn(unlucky))
}

func TestNewWorkersMustOutliveThoseThatKeepCrashing(t *testing.T) {
	w := newGroupWorld(t, 8)
	w.worker("g", "old")
	w.scheduleFor(100_000)
	for i := range 5 {
		release := w.worker("g", fmt.Sprint("bad", i))
		w.scheduleFor(15_000)
		if i >= 2 {
			require.Empty(t, w.shardsOn(release))
		}
		w.crash(release)
	}
	fixed := w.worker("g", "fixed")
	w.scheduleFor(35_000)
	require.Len(t, w.shardsOn(fixed), 4)
}

func TestShardsThatFailOnTheOldWorkersTryOneOnProbation(t *testing.T) {
	w := newGroupWorld(t, 4)
	old := w.worker("g", "old")
	w.scheduleFor(100_000)
	for i := range 2 {
		unlucky := w.worker("g", fmt.Sprint(i))
		w.scheduleFor(50_000)
		w.crash(unlucky)
	}
	healthy := w.worker("g", "healthy")
	w.scheduleFor(15_000)
	require.Empty(t, w.shardsOn(healthy))
	w.failOn(5_000, old)
	require.Len(t, w.shardsOn(healthy), 4)
}

func TestAShardThatKillsItsWorkersIsFoundAndKeptApart(t *testing.T) {
	for _, workers := range []int{1, 2, 5} {
		t.Run(fmt.Sprint(workers, " workers"), func(t *testing.T) {
			const poison = 7
			w := newGroupWorld(t, 64)
			for i := range workers {
				w.worker("g", fmt.Sprint(i))
			}
			var victims []int
			for range 1_200 {
				w.scheduleFor(200)
				row, _ := w.s.Dispatcher(poison)
				if row.Phase != fsm.Running {
					continue
				}
				victims = append(victims, len(w.shardsOn(row.Incarnation))-1)
				w.crash(row.Incarnation)
				w.worker("g", fmt.Sprint("restart", len(victims)))
			}
			require.True(t, w.evidence(poison).Isolated())
			if workers == 1 {
				require.Equal(t, "isolated", w.explain(poison))
				require.LessOrEqual(t, len(victims), 10, "with no worker to spare, the retries become rare")
				return
			}
			require.Greater(t, len(victims), 10)
			require.Zero(t, slices.Max(victims[6:]), "healthy shards in each crash: %v", victims)

			w.scheduleFor(150_000) // it has been repaired
			for n := range w.s.Workers("g") {
				if n.Status == fsm.NodeStatusLive {
					require.InDelta(t, 64/workers, w.s.Load(n.Incarnation).Set, 3)
				}
			}
		})
	}
}

// isolate loses a shard with three workers, each of which runs nothing else.
func (w *world) isolate(id fsm.DispatcherID) {
	for i := range fsm.RepeatedCrashes {
		name := fmt.Sprint("victim", i)
		inc := w.worker("g", name)
		w.must(&fsm.PinDispatcher{Dispatcher: id, Node: fsm.WorkerName("g", name)})
		w.scheduleFor(400)
		require.Contains(w.t, w.shardsOn(inc), id)
		w.crash(inc)
	}
	w.must(&fsm.PinDispatcher{Dispatcher: id})
	require.True(w.t, w.evidence(id).Isolated())
}

// A worker that fails every shard is soon the emptiest, and the repeated failures of one shard do not make it suspect.
func TestAnIsolatedShardLeavesAWorkerOnWhichItKeepsFailing(t *testing.T) {
	const healthy = 1
	w := newGroupWorld(t, 4)
	w.worker("g", "a")
	w.worker("g", "b")
	w.scheduleFor(100_000)
	w.isolate(healthy)
	broken := w.worker("g", "broken")
	w.failOn(15_000, broken)
	row, _ := w.s.Dispatcher(healthy)
	require.Equal(t, fsm.Running, row.Phase)
	require.NotEqual(t, broken, row.Incarnation)
}

func TestASuspectGoesToAnOldWorkerWhenYoungOnesCrashWithoutIt(t *testing.T) {
	const healthy = 1
	w := newGroupWorld(t, 4)
	old := w.worker("g", "old")
	w.scheduleFor(100_000)
	w.isolate(healthy)
	for range 2 {
		idle := w.worker("g", "idle")
		w.scheduleFor(400)
		w.crash(idle)
	}
	w.worker("g", "young")
	w.scheduleFor(400)
	require.Len(t, w.shardsOn(old), 4)
}

func TestSurvivorsTakeNoMoreThanTheLimit(t *testing.T) {
	w := newGroupWorld(t, 8)
	w.must(&fsm.UpdateGroup{Name: "g", MaxPerWorker: 5})
	survivor, lost := w.worker("g", "a"), w.worker("g", "b")
	w.scheduleFor(1_000)
	w.crash(lost)
	w.scheduleFor(1_000)
	require.Len(t, w.shardsOn(survivor), 5)
	require.Equal(t, "all-full", w.explain(slices.Collect(w.s.AbsentDispatchers(1))[0].ID))

	w.must(&fsm.UpdateGroup{Name: "g", MaxPerWorker: 4})
	w.must(&fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: "balance_off", Value: 1}}})
	w.worker("g", "c")
	w.scheduleFor(5_000)
	require.Len(t, w.shardsOn(survivor), 4)
}

func TestAGroupWithMuchToPlaceDoesNotDelayAnother(t *testing.T) {
	w := newGroupWorld(t, 10_000)
	w.must(&fsm.CreateGroup{Name: "small", Count: 2})
	w.worker("small", "a")
	for i := range 8 {
		w.worker("g", fmt.Sprint(i))
	}
	plan := shown(w.place(scheduler.Input{}))
	require.Len(t, plan, scheduler.DefaultLimits().Round)
	require.Equal(t, []string{"10001->small/a", "10002->small/a"}, plan[:2])
}

func TestSingletonsSpreadOverHostsThatJoinLaterAndThenStay(t *testing.T) {
	w := newGroupWorld(t, 1)
	byHost := func() map[string]int {
		counts := map[string]int{}
		for n := range w.s.Nodes() {
			counts[string(n.Name[len(n.Name)-1:])] += int(w.s.Load(n.Incarnation).Set)
		}
		return counts
	}
	for i := range 12 {
		w.must(&fsm.CreateGroup{Name: fmt.Sprint("job", i), Count: 1})
	}
	for _, host := range []string{"a", "b", "c"} {
		for i := range 12 {
			w.worker(fmt.Sprint("job", i), host)
		}
		w.scheduleFor(60_000)
	}
	require.Equal(t, map[string]int{"a": 4, "b": 4, "c": 4}, byHost())
	epoch := w.s.Meta().LastEpoch
	w.scheduleFor(60_000)
	require.Equal(t, epoch, w.s.Meta().LastEpoch)
}

// A worker is usable only once its session is open, which can be after another one has been given every shard.
func TestAWorkerThatRegisteredBeforeThePlacementsGetsItsShareAtOnce(t *testing.T) {
	w := newGroupWorld(t, 8)
	w.worker("g", "a")
	late := w.worker("g", "b")
	w.scheduleWith(scheduler.Input{Usable: func(n fsm.Node) bool { return n.Incarnation != late }})
	w.scheduleFor(4_000)
	require.Len(t, w.shardsOn(late), 4)
}
