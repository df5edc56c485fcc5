package leader

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// B23: dispatchers move off a node whose sinks hang in Close. Passing the deadline only marks the operators as stuck. The
// destination starts once the origin confirms the stop or its lease expires.
func TestField_B23_DeadlineDoesNotReassignWork(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		policy := fsm.DefaultPolicy()
		policy.OperatorDeadlineMS, policy.CancelStuck, policy.FenceStuck = 2_000, false, false
		require.Equal(t, fsm.Accepted, h.log.Do(&fsm.SetPolicy{Policy: policy}).Reason)
		h.feed("a", 6)
		n1 := h.join("n1")
		h.pass(5 * time.Second)
		require.Equal(t, 7, n1.holds(), "six spans and the trigger")
		n1.with(func() { n1.ignoreOrders = true })
		n2 := h.join("n2")
		h.pass(500 * time.Millisecond)
		var left []session.Pair
		for row := range h.log.View().Dispatchers() {
			if row.Phase == fsm.Running {
				h.log.Do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: row.ID, FromAny: true, To: "n2"})
			}
			left = append(left, session.Pair{Dispatcher: row.ID, Epoch: row.Epoch})
		}
		h.pass(30 * time.Second)
		stuck := 0
		for op := range h.log.View().Operators() {
			require.NotZero(t, op.StuckAt, "%+v", op)
			stuck++
		}
		require.Equal(t, 7, stuck)
		require.Empty(t, n2.ordered(), "a deadline must not reassign work")

		n1.sendReport(fsm.ReportStopped, left[0])
		h.pass(500 * time.Millisecond)
		require.Equal(t, 1, n2.holds(), "stopped dispatchers continue elsewhere")

		n2.forget()
		require.Equal(t, fsm.Accepted, h.log.Do(&fsm.FenceNode{Node: "n1", Why: "its sinks do not close"}).Reason)
		h.pass(2 * h.timing.Lease)
		require.Equal(t, 7, n2.holds())
		margin := h.leader.Counters().SmallestExpiryMargin
		require.GreaterOrEqual(t, margin, h.wait()-h.timing.Lease)
		require.Less(t, margin, h.timing.Lease)
		acks := n1.got(isAck)
		over := acks[len(acks)-1].at - h.timing.Tick + h.timing.Lease // the ack came at most a tick after its heartbeat
		for _, m := range n2.got(func(m received) bool { return isOrders(m) && len(m.Orders.Orders) > 0 }) {
			require.GreaterOrEqual(t, m.at, over, "the old owner's lease has not expired")
		}
	})
}

// B42: a leader and a node are in the minority of a partition. The leader receives heartbeats but cannot commit, so it
// extends no lease.
func TestField_B42_ALeaderWithoutAQuorumAcknowledgesNothing(t *testing.T) {
	hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	fail := func(context.Context) error { return errUnknown }
	for name, cut := range map[string]hooks{
		"proposals hang":                    {confirm: hang, delay: func(fsm.Proposal) time.Duration { return time.Hour }},
		"proposals have an unknown outcome": {confirm: fail, lose: func(fsm.Proposal) error { return errUnknown }},
		"proposals are rejected":            {confirm: fail, reject: func(fsm.Proposal) error { return errNotProposed }},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(h *harness) {
				n := h.join("n1")
				h.pass(time.Second)
				require.NotEmpty(h.t, n.got(isAck))
				h.log.hook(cut)
				h.pass(10 * time.Millisecond)
				n.forget()
				newcomer := h.join("n2")
				h.pass(3 * h.timing.Lease)
				require.Empty(h.t, n.got(isAck), "an ack without a quorum")
				require.Empty(h.t, newcomer.got(isAck), "an ack without a tick")
				require.NotEmpty(h.t, h.gaveUp(), "the leader steps down")
			})
		})
	}
}

// B44: a leader is paused and deposed, and on resuming sees every node as silent. Even if its expiries are forwarded to the
// new leader, they expect old ticks and have no effect. A node that reached only the old leader gets no lease.
func TestField_B44_StalledLeaderCannotExpireNodes(t *testing.T) {
	const nodes = 20
	inBubble(t, func(h *harness) {
		t := h.t
		var all []*fakeNode
		for i := range nodes {
			all = append(all, h.join(fsm.NodeName(fmt.Sprintf("n%02d", i))))
		}
		h.pass(time.Second)
		loyal := all[0]
		for _, n := range all[1:] {
			n.with(func() { n.noHeartbeats = true })
		}
		// The old leader's replica stops applying. Only its expiries are forwarded, under the current term.
		h.log.freeze()
		h.log.BeginTerm("s2")
		h.log.hook(hooks{restamp: true, reject: func(p fsm.Proposal) error {
			if _, expiry := p.Command.(*fsm.ExpireNode); expiry {
				return nil
			}
			return errNotProposed
		}})
		loyal.forget()
		bits := []byte{0xfe, 0xff, 0x0f} // all nodes but one renew with the new leader
		for range 3 * h.timing.Lease / h.timing.Tick {
			v := h.log.Do(&fsm.Tick{ElapsedMS: 100, Base: loyal.inc, Bits: bits})
			require.Equal(t, fsm.Accepted, v.Reason)
			require.Empty(t, v.RefusedNames, "a renewed lease was expired")
			h.pass(h.timing.Tick)
		}
		require.GreaterOrEqual(t, h.leader.Counters().ExpiriesRefused, uint64(nodes-1), "the old leader tried")
		require.Empty(t, loyal.got(isAck), "a lease is extended only by a committed tick")
		view := h.log.Log.View()
		for _, n := range all[1:] {
			row, _ := view.Node(n.name)
			require.Equal(t, fsm.NodeStatusLive, row.Status, "%s", n.name)
		}
		row, _ := view.Node(loyal.name)
		require.Equal(t, fsm.NodeStatusLive, row.Status, "no tick has named it since, but the new term has restarted its wait")
		h.log.thaw()
	})
}

// B46: in three consecutive terms the server is the leader but nothing commits. It steps down each time, and no timer left
// from those terms expires a node.
func TestField_B46_FailedTermLeavesNoTimers(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.feed("a", 3)
		n := h.join("n1")
		h.pass(time.Second)
		require.ErrorIs(t, h.depose(), errCanceled)
		for i := range 3 {
			h.log.hook(hooks{reject: func(fsm.Proposal) error { return errUnknown }})
			h.lead(h.log.BeginTerm("s1"))
			n.open()
			h.pass(h.timing.StepDownAfter() + 2*h.timing.Tick)
			require.GreaterOrEqual(t, len(h.gaveUp()), i+1, "a leader whose ticks do not commit steps down")
			require.ErrorIs(t, h.depose(), errCanceled)
			entries := len(h.log.Entries())
			h.log.hook(hooks{})
			h.pass(200 * time.Millisecond)
			require.Len(t, h.log.Entries(), entries, "a timer of an ended term has proposed something")
			require.Nil(t, h.leader.Leases(), "this server is not the leader")
		}
		last, _ := of[*fsm.ExpireNode](h.log)
		require.Empty(t, last)
		h.lead(h.log.BeginTerm("s1"))
		other := h.join("n2")
		h.pass(time.Second)
		require.NotEmpty(t, other.got(isAck), "the next leader leads")
	})
}
