package leader

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// joinFailsafeWorkers also adds a worker that it does not return, which could take the others' shards.
func (h *harness) joinFailsafeWorkers(count int) (workers []*fakeNode) {
	h.createGroup(1)
	for i := range count + 1 {
		n := h.registerAs(fsm.RegisterNode{Node: fsm.WorkerName("g", fmt.Sprint("w", i)), Group: "g", FailsafeMS: 600_000})
		n.open()
		workers = append(workers, n)
	}
	h.pass(2 * h.timing.Lease)
	return workers[1:]
}

// delayHeartbeats disconnects workers for most of their lease.
func (h *harness) delayHeartbeats(workers []*fakeNode) {
	for _, n := range workers {
		n.p.cut()
	}
	h.pass(h.timing.Lease * 3 / 5)
	for _, n := range workers {
		n.open()
	}
	h.pass(h.timing.Tick)
}

func TestAFailsafeWorkerIsSparedOnlyWhileManyOthersAreLate(t *testing.T) {
	for name, c := range map[string]struct {
		silent, late  int
		lasts, spared time.Duration
	}{
		"a few bad links":     {silent: 1, late: minLate - 1, lasts: time.Hour},
		"many deaths":         {silent: 2 * minLate},
		"an overload":         {silent: 1, late: minLate, lasts: 20 * time.Second, spared: 20 * time.Second},
		"an endless overload": {silent: 1, late: minLate, lasts: time.Hour, spared: maxReturnWait},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(h *harness) {
				workers := h.joinFailsafeWorkers(c.silent + c.late)
				for _, n := range workers[:c.silent] {
					n.p.cut()
				}
				began, late := h.now(), workers[c.silent:]
				for !ended(workers[0].row().Status) {
					require.Less(h.t, h.now()-began, c.spared+2*h.timing.Lease-h.timing.Heartbeat)
					if h.now()-began > c.lasts {
						late = nil
					}
					h.delayHeartbeats(late)
				}
				require.Greater(h.t, h.now()-began, c.spared)
			})
		})
	}
}

func TestAFailsafeWorkerIsNotBlamedForMissingItsAcksInAnOverload(t *testing.T) {
	inBubble(t, func(h *harness) {
		workers := h.joinFailsafeWorkers(1 + minLate)
		began, lapsed := h.now(), workers[0]
		lapsed.with(func() { lapsed.gateClosed = true })
		for !ended(lapsed.row().Status) {
			require.Less(h.t, h.now()-began, maxReturnWait+4*h.timing.Lease)
			h.delayHeartbeats(workers[1:])
		}
		require.Greater(h.t, h.now()-began, maxReturnWait)
	})
}

func TestAFailsafeWorkerHasALeaseToReturnToALeaderThatHasTurnedItAway(t *testing.T) {
	var lost atomic.Bool
	inBubble(t, func(h *harness) {
		workers := h.joinFailsafeWorkers(2)
		lost.Store(true)
		h.pass(h.timing.Lease / 2)
		lost.Store(false)
		workers[0].open()
		h.pass(h.timing.Lease - 2*h.timing.Tick)
		require.Equal(h.t, fsm.NodeStatusLive, workers[1].row().Status)
		h.pass(4 * h.timing.Tick)
		require.True(h.t, ended(workers[1].row().Status))
	}, withQuorum(&lost))
}
