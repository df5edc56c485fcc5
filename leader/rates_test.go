package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// writer simulates a placement whose source produces 1,000 rows per second, and whose node may write fewer.
type writer struct {
	h        *harness
	node     *fakeNode
	progress session.Progress
}

func newWriter(h *harness, n *fakeNode, p session.Pair) *writer {
	return &writer{h: h, node: n, progress: session.Progress{Dispatcher: p.Dispatcher, Epoch: p.Epoch}}
}

// write runs for some seconds at a speed in rows per second. Each row covers one millisecond of the source's time.
func (w *writer) write(seconds int, speed int64) {
	for range seconds {
		rows := min(speed, w.progress.LagMS+1_000)
		w.progress.Rows += uint64(rows)
		w.progress.Position.TS += uint64(rows)
		w.progress.LagMS += 1_000 - rows
		w.node.with(func() { w.node.progress = []session.Progress{w.progress} })
		w.h.pass(time.Second)
	}
}

func (h *harness) loads() *loads { return h.leader.current().loads(h.log.View(), h.clk.Now()) }

func withWriter(t *testing.T, test func(*harness, *writer)) {
	t.Helper()
	inBubble(t, func(h *harness) {
		h.log.hook(noScheduler())
		n := h.join("n1")
		h.feed("a", 1)
		h.pass(time.Second)
		test(h, newWriter(h, n, h.place(1, "n1")))
	})
}

func TestASlowNodeDoesNotLookIdle(t *testing.T) {
	withWriter(t, func(h *harness, w *writer) {
		t := h.t
		w.write(40, 400)
		rate, _ := h.loads().Node(w.node.inc)
		require.InDelta(t, 1_000, rate, 150)
		require.InDelta(t, 1, h.loads().speed(w.node.inc), 0, "a burst does not make a node slow")
		w.write(40, 400)
		require.InDelta(t, 0.4, h.loads().speed(w.node.inc), 0.1)

		w.write(12, 5_000)
		rate, _ = h.loads().Node(w.node.inc)
		require.InDelta(t, 1_000, rate, 150, "catching up is no extra demand")
		require.Less(t, h.loads().speed(w.node.inc), 0.6, "the node must not get its work back at once")
	})
}

func TestADispatcherKeepsItsRateOnItsNextNode(t *testing.T) {
	withWriter(t, func(h *harness, w *writer) {
		t := h.t
		other := h.join("n2")
		w.write(12, 1_000)
		require.True(t, h.log.Do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, FromAny: true, To: "n2"}).OK())
		h.pass(500 * time.Millisecond)
		rate, _ := h.loads().Node(other.inc)
		require.InDelta(t, 1_000, rate, 150)
		rate, _ = h.loads().Node(w.node.inc)
		require.Zero(t, rate)
	})
}

func TestTheRatesOfDispatchersAddUpToThatOfTheirNode(t *testing.T) {
	withWriter(t, func(h *harness, w *writer) {
		w.write(12, 1_000)
		for range 20 { // the source has become idle, so the rate fades
			h.pass(500 * time.Millisecond)
			loads := h.loads()
			total, _ := loads.Node(w.node.inc)
			rate, _ := loads.Rate(h.dispatcher(1))
			require.NotZero(h.t, total)
			require.Equal(h.t, total, rate)
		}
	})
}

func TestALongTransactionIsNoticed(t *testing.T) {
	withWriter(t, func(h *harness, w *writer) {
		t := h.t
		w.write(10, 500)
		require.False(t, h.loads().inLongWrite(h.dispatcher(1)), "it lags, but commits")
		w.write(6, 0)
		require.True(t, h.loads().inLongWrite(h.dispatcher(1)))
	})
}

func TestAShardsLagIsNoSampleOfItsLoad(t *testing.T) {
	withWriter(t, func(h *harness, w *writer) {
		reportOnlyLag := func(d time.Duration) {
			w.progress.ShardLagMS++
			w.node.with(func() { w.node.progress = []session.Progress{w.progress} })
			h.pass(d)
			stored, _ := h.leader.Progress(1)
			require.Equal(h.t, w.progress.ShardLagMS, stored.ShardLagMS)
			_, metered := h.loads().meter(h.dispatcher(1))
			require.False(h.t, metered, "an idle shard needs no meter")
		}
		w.progress.HasShardLag = true
		reportOnlyLag(time.Second)
		w.write(12, 1_000)
		rate, _ := h.loads().Node(w.node.inc)
		require.InDelta(h.t, 1_000, rate, 150)
		reportOnlyLag(demandStale + 2*rateWindow)
	})
}

func TestOnlyABlockedShardHasNoLoad(t *testing.T) {
	for reason, want := range map[string]int{
		session.ReasonLagging: 1_000, session.ReasonLagUnknown: 1_000, session.ReasonErrorsCaught: 1_000, "SHARD_TX_FAILING": 0,
	} {
		withWriter(t, func(h *harness, w *writer) {
			w.progress.StallReason, w.progress.HasShardLag = reason, reason == session.ReasonLagging
			w.write(12, 1_000)
			rate, _ := h.loads().Node(w.node.inc)
			require.InDelta(h.t, want, rate, 150, reason)
		})
	}
}
