package leader

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
)

func TestTheLeaderWaitsLongerForACommitIfAllLeasesAreLong(t *testing.T) {
	workers := func(n int, lease time.Duration) []fence.Node { return slices.Repeat([]fence.Node{{Lease: lease}}, n) }
	r := &leaderTerm{cfg: &Config{Timing: fence.DefaultTiming()}}
	for _, c := range []struct {
		nodes []fence.Node
		want  time.Duration
	}{
		{nil, time.Second},
		{workers(1000, 9*time.Second), 3 * time.Second},
		{workers(1000, 30*time.Second), stuckAfter / 3},
		{append(workers(1000, 9*time.Second), fence.Node{Lease: 2 * time.Second}), time.Second},
		{workers(1, 9*time.Second), 3 * time.Second},
	} {
		r.noteLeases(c.nodes)
		require.Equal(t, c.want, r.commitTimeout())
	}
}

func TestABulkEntryDoesNotMakeTheLeaderStepDown(t *testing.T) {
	var bulkEnds time.Time
	inBubble(t, func(h *harness) {
		h.createGroup(1)
		n := h.join("n1")
		h.pass(time.Second)
		h.log.hook(hooks{delay: func(fsm.Proposal) time.Duration { return time.Hour }})
		h.pass(15 * time.Second)
		n.forget()
		h.pass(time.Second)
		require.NotEmpty(h.t, n.got(isAck))
		require.Empty(h.t, h.gaveUp())
		h.pass(10 * time.Second)
		require.NotEmpty(h.t, h.gaveUp(), "ticks are still not applied after the entry")
	}, func(c *Config) {
		bulkEnds = time.Now().Add(20 * time.Second)
		c.SinceBulk = func() time.Duration { return max(time.Since(bulkEnds), 0) }
	})
}

func TestAWorkerOfALargeFleetStaysInItsWave(t *testing.T) {
	const ms, wave = time.Millisecond, 7 * wavePeriod
	for _, c := range []struct{ fleet, lease, want time.Duration }{
		{1001 * ms, 10_000 * ms, 1200 * ms},
		{2000 * ms, 10_000 * ms, 2000 * ms},
		{20_000 * ms, 10_000 * ms, 3200 * ms},
		{20_000 * ms, 30_000 * ms, 10_000 * ms},
	} {
		for _, arrival := range []time.Duration{wave - ms, wave + 300*ms} {
			for _, age := range []time.Duration{50 * ms, 700 * ms} {
				pace := fleetPace{period: c.fleet, position: arrival + age}.of(c.lease, age)
				require.Equal(t, c.want, pace.period)
				require.Equal(t, wave+c.want, arrival+age+pace.next)
			}
		}
	}
}

// addSilentWorkers registers workers with the default lease, which never connect.
func (h *harness) addSilentWorkers(count int) (last *fakeNode) {
	own := h.timing.Lease
	h.timing.Lease = 10 * time.Second
	for i := range count {
		last = h.registerAs(fsm.RegisterNode{Node: fsm.WorkerName("g", fmt.Sprint("w", i)), Group: "g"})
	}
	h.timing.Lease = own
	return last
}

func TestSkippedScansDelayNoExpiry(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.createGroup(1)
		worker := h.addSilentWorkers(manyNodes)
		h.pass(time.Second)
		newcomer := h.register("agent")
		h.pass(h.wait() + 2*h.timing.Tick)
		require.Equal(h.t, fsm.NodeStatusExpired, newcomer.row().Status)
		require.Equal(h.t, fsm.NodeStatusLive, worker.row().Status)
		h.pass(worker.lease + 500*time.Millisecond - h.now())
		require.Equal(h.t, fsm.NodeStatusExpired, worker.row().Status)
	})
}

func TestANewLeaderAllowsForTheLongerPeriodOfALargeFleet(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.createGroup(1)
		row := h.addSilentWorkers(2 * heartbeatsPerSecond).row()
		h.pass(idleTick)
		require.ErrorIs(h.t, h.depose(), errCanceled)
		h.lead(h.log.BeginTerm("s1"))
		for _, silent := range []bool{false, true} {
			h.pass(3 * time.Second)
			contact, _ := h.leader.Contact(h.log.View(), &row)
			require.Equal(h.t, silent, contact.Silent)
		}
	})
}

func TestAFailsafeWorkerIsSparedWhileOthersAreStillFindingTheLeader(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.createGroup(3)
		register := func(name string) *fakeNode {
			n := h.registerAs(fsm.RegisterNode{Node: fsm.WorkerName("g", name), Group: "g", FailsafeMS: 600_000})
			n.acked = 1 // by an earlier leader, whose lease still lasts
			return n
		}
		first, second, last := register("a"), register("b"), register("c")
		first.open()
		h.pass(last.lease * 3 / 4)
		second.open()
		h.pass(last.lease * 3 / 4)
		require.Equal(t, fsm.NodeStatusLive, last.row().Status)
		h.pass(last.lease / 2)
		require.NotEqual(t, fsm.NodeStatusLive, last.row().Status)
	})
}
