package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// createGroup creates the group g.
func (h *harness) createGroup(count uint32) {
	require.True(h.t, h.log.Do(&fsm.CreateGroup{Name: "g", Count: count}).OK())
}

func (h *harness) joinWorker(name string) *fakeNode {
	n := h.registerAs(fsm.RegisterNode{Node: fsm.WorkerName("g", name), Group: "g"})
	n.open()
	return n
}

func TestShardsAreHandedOverBeforeTheSchedulersNextPeriod(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.createGroup(8)
		first := h.joinWorker("a")
		h.pass(2 * planEvery)
		require.Equal(t, 8, first.holds())
		second := h.joinWorker("b")
		h.pass(5*time.Second + planEvery/8)
		require.Equal(t, 4, second.holds())
		first.shutDown()
		h.pass(planEvery / 4)
		require.Equal(t, 8, second.holds())
	})
}

func TestADrainOrAResizeDoesNotWaitForTheSchedulersPeriods(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.createGroup(120)
		var workers []*fakeNode
		for _, name := range []string{"a", "b"} {
			workers = append(workers, h.registerAs(fsm.RegisterNode{Node: fsm.WorkerName("g", name), Group: "g", Resizable: true}))
			workers[len(workers)-1].works = true
			workers[len(workers)-1].open()
		}
		h.pass(5*planEvery + planEvery/8)
		require.InDelta(t, 60, workers[1].holds(), 6, "its heartbeat has spared it the 2 s of a probe")

		require.True(t, h.log.Do(&fsm.StartDrain{Node: "g/a"}).OK())
		h.pass(planEvery / 4)
		require.Equal(t, 120, workers[1].holds(), "after five rounds of moves")
		h.pass(h.timing.Heartbeat)
		require.NotZero(t, workers[0].row().DrainedAt)

		require.True(t, h.log.Do(&fsm.ResizeGroup{Name: "g", Count: 240}).OK())
		h.pass(planEvery / 4)
		require.Equal(t, 240, workers[1].holds())
	})
}

func TestAWorkersSchemesKeepNoChangefeedFromOtherNodes(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.createGroup(1)
		worker := h.registerAs(fsm.RegisterNode{Node: "g/a", Group: "g"})
		worker.schemes = session.NewSchemes([]string{"wal2json"}, []string{"mysql"})
		worker.open()
		custom := h.join("custom")
		h.pass(time.Second)
		h.splitFeed("mysql://x")
		h.pass(time.Second)
		require.Equal(t, 1, worker.holds())
		require.Equal(t, 9, custom.holds())
	})
}

func TestEndedWorkersAreRemovedUnlessAUserReliesOnThem(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.createGroup(1)
		for _, n := range []*fakeNode{h.join("agent"), h.joinWorker("drained"), h.joinWorker("pinned"), h.joinWorker("plain")} {
			n.shutDown()
		}
		require.True(t, h.log.Do(&fsm.StartDrain{Node: "g/drained"}).OK())
		require.True(t, h.log.Do(&fsm.PinDispatcher{Dispatcher: 1, Node: "g/pinned"}).OK())
		listed := func() (names []fsm.NodeName) {
			for n := range h.log.View().Nodes() {
				names = append(names, n.Name)
			}
			return names
		}
		h.pass(9 * time.Minute)
		require.Len(t, listed(), 4)
		h.pass(3 * time.Minute)
		require.Equal(t, []fsm.NodeName{"agent", "g/drained", "g/pinned"}, listed())
	})
}

func TestAllSilentNodesExpireAfterOneLease(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.createGroup(24)
		var lost []*fakeNode
		for i := range 12 {
			lost = append(lost, h.joinWorker(fmt.Sprint("w", i)), h.join(fsm.NodeName(fmt.Sprint("agent", i))))
		}
		survivor := h.joinWorker("survivor")
		h.pass(time.Second)
		for _, n := range lost {
			n.p.cut()
		}
		h.pass(h.wait() + 2*h.timing.Tick)
		for _, n := range lost {
			require.Equal(h.t, fsm.NodeStatusExpired, n.row().Status, n.row().Name)
		}
		h.pass(time.Second)
		require.Equal(h.t, 24, survivor.holds())
	})
}

func TestBalancingSparesTheShardsThatReportALongWrite(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.createGroup(8)
		first := h.joinWorker("a")
		h.pass(time.Second)
		var long []session.Progress
		for id := fsm.DispatcherID(1); id <= 4; id++ {
			long = append(long, session.Progress{Dispatcher: id, Epoch: h.dispatcher(id).Epoch, LagMS: -1, LongWrite: true})
		}
		first.with(func() { first.progress = long })
		h.pass(time.Second)
		first.with(func() { first.progress = nil }) // a worker reports only changes
		h.pass(2 * demandStale)
		second := h.joinWorker("b")
		h.pass(30 * time.Second)
		require.Equal(t, 4, second.holds())
		for _, p := range long {
			require.Equal(t, p.Epoch, h.dispatcher(p.Dispatcher).Epoch)
		}
	})
}
