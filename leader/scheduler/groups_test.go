package scheduler_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

func newGroupWorld(t *testing.T, shards uint32) *world {
	w := newWorld(t)
	w.must(&fsm.CreateGroup{Name: "g", Count: shards})
	return w
}

func (w *world) worker(group, name string) fsm.Incarnation {
	return w.must(&fsm.RegisterNode{
		Node: fsm.WorkerName(group, name), Group: group, LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1,
	}).Facts.Incarnation
}

// scheduleFor runs five plans a second. Apply must admit every proposal, and nodes obey at once.
func (w *world) scheduleFor(ms int) {
	for ; ms > 0; ms -= 200 {
		w.scheduleWith(scheduler.Input{})
	}
}

func (w *world) scheduleWith(in scheduler.Input) {
	for _, p := range w.place(in).Proposals {
		w.mustPropose(p)
	}
	for range 2 { // the stops, and then the starts
		for n := range w.s.View().Nodes() {
			if !isGone(n) {
				w.applyOrders(n.Incarnation)
			}
		}
	}
	w.wait(200)
}

func (w *world) endShard(id fsm.DispatcherID, reason string, fatal bool) {
	row, _ := w.s.Dispatcher(id)
	n, _ := w.s.NodeOf(row.Incarnation)
	w.must(&fsm.ReportPlacements{Node: n.Name, Incarnation: n.Incarnation, Reports: []fsm.PlacementReport{{
		Dispatcher: id, Epoch: row.Epoch, What: fsm.ReportStopped, Reason: reason, Fatal: fatal,
	}}})
}

func TestShardsAndTablesGoToTheirOwnNodes(t *testing.T) {
	w := newGroupWorld(t, 2)
	w.feed("f", 1)
	w.node("agent")
	w.worker("other", "a")
	require.Equal(t, []string{"3->agent"}, shown(w.place(scheduler.Input{})))
	w.worker("g", "a")
	require.Equal(t, []string{"3->agent", "1->g/a", "2->g/a"}, shown(w.place(scheduler.Input{})))
}

func TestAParkedShardWaitsAndALapsedOneDoesNot(t *testing.T) {
	w := newGroupWorld(t, 2)
	w.worker("g", "a")
	w.scheduleFor(200)
	w.endShard(2, fsm.EndedByLapse, false)
	require.Empty(t, allSuspects(w.s.View()))
	require.Equal(t, []string{"2->g/a"}, shown(w.place(scheduler.Input{})))

	w.endShard(1, "BROKEN", true)
	w.scheduleFor(5_000)
	why, _ := scheduler.Explain(scheduler.Input{View: w.s.View(), Limits: scheduler.DefaultLimits()}, 1)
	require.Equal(t, "parked", why.Code)
	w.must(&fsm.ResumeGroup{Name: "g", Shards: []string{"0"}})
	require.Equal(t, []string{"1->g/a"}, shown(w.place(scheduler.Input{})))
}

func TestAShardOfAPausedGroupSaysHowToResume(t *testing.T) {
	w := newGroupWorld(t, 1)
	w.must(&fsm.PauseGroup{Name: "g"})
	why, _ := scheduler.Explain(scheduler.Input{View: w.s.View(), Limits: scheduler.DefaultLimits()}, 1)
	require.Equal(t, "its group is paused; end the pause with: weir group resume g", why.Text)
}

func TestTheFirstWorkerOfAGroupSharesItsShardsWithinSeconds(t *testing.T) {
	w := newGroupWorld(t, 1_000)
	workers := []fsm.Incarnation{w.worker("g", "first")}
	w.scheduleFor(1_000)
	for i := range 9 {
		workers = append(workers, w.worker("g", fmt.Sprint(i)))
	}
	w.scheduleFor(5_000) // with only five plans a second
	for _, inc := range workers {
		require.InDelta(t, 100, w.s.Load(inc).Set, 10)
	}
}

// A worker reports a shard as running before its handler has reached the database.
func TestAWorkerWhoseHandlersFailLateInterruptsOneShard(t *testing.T) {
	w := newGroupWorld(t, 64)
	w.worker("g", "good")
	w.scheduleFor(1_000)
	broken := w.worker("g", "broken")
	interrupted := 0
	for range 20 {
		w.scheduleFor(1_400)
		for row := range w.s.View().DispatchersOn(broken) {
			w.endShard(row.ID, "WRONG_PASSWORD", false)
			interrupted++
		}
	}
	require.Equal(t, 1, interrupted)
}

func TestAGroupThatKeepsLosingWorkersDoesNotPauseOtherBalancing(t *testing.T) {
	w := newGroupWorld(t, 1)
	w.feed("f", 8)
	w.node("n1")
	w.scheduleFor(200)
	w.wait(200_000)
	var late fsm.Incarnation
	for i := range 6 {
		if i == 1 {
			late = w.node("n2")
		}
		inc := w.worker("g", fmt.Sprint(i))
		w.scheduleFor(3_000)
		w.must(&fsm.Goodbye{Node: fsm.WorkerName("g", fmt.Sprint(i)), Incarnation: inc})
	}
	require.EqualValues(t, 4, w.s.Load(late).Set)
}
