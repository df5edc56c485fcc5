package dispatcher

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// These tests reproduce failures of similar systems on one node, against a fake cluster.

// The sink fails or hangs in Close. Only a new placement may write again.
func TestField_B24_AnErrorWhileClosingLiftsNoFence(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(tx(10, 1), tx(20, 1))
			var queued func() error // a handler inside the sink that may run at any time
			w.hook(stageWrite, func(_ context.Context, allow func() error) error {
				queued = allow
				return nil
			})
			release := make(chan struct{})
			w.hook(stageClose, func(context.Context, func() error) error {
				if hangs {
					<-release
				}
				return errors.New("connection reset")
			})
			r := newRig(t, w, nil)
			at := r.leader.order(startOrder(1, 50))
			pass(time.Second)
			r.leader.order(stopOrder(1, 50))
			pass(5 * time.Second)
			require.ErrorIs(t, queued(), errWorkerStopped, "the lease is valid, but the dispatcher has ended")
			r.leader.orderAt(at, startOrder(1, 50))
			r.leader.order(startOrder(1, 51)) // its next owner is this node again
			pass(time.Second)
			if hangs {
				require.Equal(t, justRunning, r.leader.kinds(1, 50), "the sink has not returned")
				require.Equal(t, ReasonClosing, r.leader.reported(1, 51)[0].Reason)
			} else {
				require.Equal(t, justRunning, r.leader.kinds(1, 51), "only a new placement may write again")
			}
			close(release)
			pass(time.Second)
			ended := r.leader.reported(1, 50)
			require.Equal(t, ranStopped, r.leader.kinds(1, 50))
			require.Contains(t, ended[1].Detail, "connection reset")
			require.ErrorIs(t, queued(), errWorkerStopped)
			require.NoError(t, r.stop())
		})
	}
}

// A dispatcher blocked at a barrier receives orders for other barriers, for other placements and from an older leader. It
// reports none of them as done.
func TestField_B32_StaleBarrierOrderIsNotReportedAsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(tx(10, 1), alter(20), tx(30, 1))
		r := newRig(t, w, nil)
		r.leader.reply = always(fsm.ReportCounted)
		old := r.leader.order(startOrder(1, 50))
		r.leader.order()
		pass(time.Second)
		require.Equal(t, []string{"waiting"}, steps(r.leader.takeBarrierReports()))
		late := session.Orders{Term: old.Term, Index: old.Index, Barriers: []fsm.BarrierOrder{passOrder(ddlAt(20), pairOf(1, 50))}}
		r.leader.send(session.FromLeader{Orders: &late})
		r.leader.orderBarriers(passOrder(ddlAt(10), pairOf(1, 50)), passOrder(ddlAt(20), pairOf(1, 49)), passOrder(ddlAt(20), pairOf(2, 50)))
		pass(time.Second)
		require.Empty(t, r.leader.takeBarrierReports(), "ignored orders are not reported")
		r.leader.orderBarriers(writeOrder(ddlAt(10), 3, pairOf(1, 50)), writeOrder(ddlAt(20), 4, pairOf(2, 50)))
		pass(time.Second)
		require.Equal(t, []string{"not begun", "not begun"}, steps(r.leader.takeBarrierReports()), "both write orders are declined")
		require.Equal(t, WaitStateWaiting, r.waitState(1).Standing)
		require.Empty(t, w.events())
		require.Equal(t, 1, rowsOf(w.writes()), "nothing beyond the event is written")

		r.leader.orderBarriers(passOrder(ddlAt(20), pairOf(1, 50)))
		pass(2 * time.Second)
		require.Equal(t, 2, rowsOf(w.writes()), "the matching order is applied")
		require.NoError(t, r.stop())
	})
}

// A node is partitioned from every server while a batch hangs in its sink. Neither closing the gate nor handling messages
// from a half-open connection waits for the batch.
func TestField_B41_TheWritePathClosesAtTheDeadlineWhateverHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(tx(10, 1), tx(20, 1), tx(30, 1))
		w.hook(stageWrite, func(_ context.Context, allow func() error) error {
			if err := allow(); err != nil {
				return err
			}
			if w.count(stageWrite) == 2 {
				time.Sleep(20 * time.Second) // ignores its context
			}
			return nil
		})
		r := newRig(t, w, func(c *Config) { c.Limits.BatchRows, c.Limits.CloseBound = 1, time.Minute })
		r.leader.order(startOrder(1, 50))
		pass(300 * time.Millisecond)
		require.Equal(t, 2, w.count(stageWrite), "the second batch hangs")
		// One-way partition from the node to the servers.
		r.leader.set(func() {
			r.leader.acks, r.leader.ackReports, r.leader.openErr = false, false, errors.New("no route to host")
		})
		half := r.node.runtime.Current()
		deadline := r.leader.leaseEnd()
		synctest.Sleep(time.Until(deadline) - time.Nanosecond)
		require.NoError(t, half.Gate.Allow(0))
		synctest.Sleep(time.Nanosecond)
		require.ErrorIs(t, half.Gate.Allow(0), fence.ErrLapsed, "the gate closes at its deadline without waiting")
		half.ApplyOrders(session.Orders{Term: 3, Index: 1 << 30, Orders: []fsm.Order{startOrder(2, 60)}})
		pass(30 * time.Second)
		require.Equal(t, 1, w.count(stageSinkOpen), "no call starts while the gate is closed")
		for _, e := range w.writes() {
			require.True(t, e.at.Before(deadline), "a write took effect %v after the deadline", e.at.Sub(deadline))
		}
		require.Len(t, w.writes(), 1)

		r.leader.set(func() { // the partition heals after the incarnation has expired
			r.leader.incarnation++
			r.leader.acks, r.leader.ackReports, r.leader.openErr = true, true, nil
		})
		pass(3 * time.Second)
		require.Empty(t, r.node.Status().Dispatchers, "clean-up follows, and the new incarnation owns nothing")
		require.NoError(t, r.stop())
	})
}

// suspending is the clock of a machine that can suspend: CLOCK_BOOTTIME advances meanwhile, CLOCK_MONOTONIC_RAW does not.
type suspending struct {
	clock.Clock
	slept atomic.Int64
}

func (*suspending) Class() clock.Class { return clock.BootRaw }

func (s *suspending) Now() clock.Reading {
	r := s.Clock.Now()
	r.Boot += time.Duration(s.slept.Load())
	return r
}

// A machine suspends for ten minutes with a batch ready. No timer fires, yet the first write afterwards is rejected. A wall
// clock jump has no effect.
func TestField_B48_TheFirstWriteAfterASuspendIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(tx(10, 1), tx(20, 1), tx(30, 1))
		var machine *suspending
		var wall atomic.Int64
		w.hook(stageWrite, func(context.Context, func() error) error {
			if w.count(stageWrite) == 2 {
				machine.slept.Add(int64(10 * time.Minute))
			}
			return nil
		})
		r := newRig(t, w, func(c *Config) {
			machine = &suspending{Clock: c.Clock}
			c.Clock, c.Limits.BatchRows, c.Wall = machine, 1, wall.Load
		})
		r.leader.order(startOrder(1, 50))
		pass(50 * time.Millisecond)
		calls := r.ledger.calls()
		require.Equal(t, CallRefused, calls[len(calls)-1].Outcome, "the batch that was ready")
		require.Len(t, w.writes(), 1)

		pass(2 * time.Second)
		require.Equal(t, []uint64{10, 20, 30}, resumes(w.writes()), "the ack of a later heartbeat resumes writes")
		require.Greater(t, w.writes()[1].token.Claim, w.writes()[0].token.Claim, "under a new claim")
		before := r.node.Status().Lease
		for _, jump := range []time.Duration{time.Hour, -2 * time.Hour} {
			wall.Add(jump.Milliseconds())
			pass(time.Second)
			now := r.node.Status().Lease
			require.Equal(t, fence.Open, now.State)
			require.Equal(t, before.Opening, now.Opening, "a jump of the wall clock by %v closed the gate", jump)
		}
		require.NoError(t, r.stop())
	})
}

// A node is paused with a pending batch. Its dispatcher is reassigned to a node that writes more and crashes. When the first
// node gets the dispatcher back, it resumes from the sink's position and discards the old batch.
func TestField_B51_ResumedNodeStartsFromTheSinksPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(tx(100, 1), tx(300, 1), tx(400, 1), tx(500, 1), tx(600, 1))
		asleep := make(chan struct{})
		w.hook(stageWrite, func(context.Context, func() error) error {
			if w.count(stageWrite) == 2 {
				<-asleep
			}
			return nil
		})
		r := newRig(t, w, func(c *Config) { c.Limits.BatchRows = 1 })
		r.leader.order(startOrder(1, 50))
		pass(time.Second)
		require.Equal(t, []uint64{100}, resumes(w.writes()), "the batch at 300 is pending")

		r.leader.fence()
		w.mu.Lock()
		w.rows[spanOf(1)] = effect{token: Token{51, 1}, resume: rowsAt(500)} // written by the crashed node
		w.mu.Unlock()
		r.clock.Shift(4 * testLease)
		close(asleep)
		pass(3 * time.Second)
		again := startOrder(1, 52)
		again.Work.Start = rowsAt(400) // the state machine's position
		r.leader.order(again)
		pass(2 * time.Second)
		require.Equal(t, []uint64{100, 600}, resumes(w.writes()))
		require.Equal(t, Token{52, 1}, w.writes()[1].token)
		require.NoError(t, r.stop())
	})
}

// blackHole is a stream whose Send and Recv hang without an error once it is partitioned.
type blackHole struct {
	session.NodeStream
	cut, closed chan struct{}
}

func (b *blackHole) Send(m session.FromNode) error {
	select {
	case <-b.cut:
		<-b.closed
		return errBroken
	default:
		return b.NodeStream.Send(m)
	}
}

func (b *blackHole) Close() {
	close(b.closed)
	b.NodeStream.Close()
}

// holed makes the first session a black hole, and then hangs calls to the old leader until they time out.
type holed struct {
	*fakeLeader
	cut   chan struct{}
	opens atomic.Int32
	hangs int32 // openings that hang after the first one
}

func (h *holed) Open(ctx context.Context, hello session.Hello) (session.NodeStream, error) {
	n := h.opens.Add(1)
	if n > 1 && n <= 1+h.hangs {
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	s, err := h.fakeLeader.Open(ctx, hello)
	if n == 1 && err == nil {
		return &blackHole{s, h.cut, make(chan struct{})}, nil
	}
	return s, err
}

// The connection to the leader becomes a black hole during a heartbeat, and the next call hangs too. Every call times out,
// so the node finds the new leader within its lease and never pauses. Without a leader, the gate closes on time while a call
// still hangs.
func TestField_B53_HungCallBlocksNeitherTheGateNorLeaderDiscovery(t *testing.T) {
	for _, hangs := range []int32{1, 1000} {
		synctest.Test(t, func(t *testing.T) {
			h := &holed{cut: make(chan struct{}), hangs: hangs}
			r := newRig(t, newWorld(tx(10, 1)), func(c *Config) {
				h.fakeLeader = c.Dialer.(*fakeLeader)
				c.Dialer = h
			})
			r.leader.order(startOrder(1, 50))
			pass(time.Second + 50*time.Millisecond)
			opening := r.node.Status().Lease.Opening
			close(h.cut)
			end := r.leader.leaseEnd()
			synctest.Sleep(time.Until(end))
			if hangs == 1 {
				require.Equal(t, fence.Open, r.node.Status().Lease.State, "the new leader was found in time")
				require.Equal(t, opening, r.node.Status().Lease.Opening, "and nothing paused")
				require.EqualValues(t, 3, h.opens.Load())
			} else {
				require.Equal(t, fence.Closed, r.node.Status().Lease.State)
				require.Greater(t, h.opens.Load(), int32(2), "every call times out")
				last := r.ledger.edges[len(r.ledger.edges)-1]
				require.Equal(t, fence.EdgeClosed, last.Kind)
				require.Equal(t, last.Deadline, last.At, "the timer is the gate's own")
				h.opens.Store(2000) // the leader is back
				pass(2 * time.Second)
				require.Equal(t, fence.Open, r.node.Status().Lease.State)
			}
			require.NoError(t, r.stop())
		})
	}
}
