package dispatcher

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
)

func TestPausesAndEndsOfLeasesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, newWorld(tx(10, 1)), nil)
		r.leader.order(startOrder(1, 50), startOrder(2, 51))
		pass(time.Second)
		require.Equal(t, GateCounters{Opened: 1}, r.node.Status().Gates)

		r.leader.set(func() { r.leader.acks = false })
		pass(3 * time.Second)
		r.leader.set(func() { r.leader.acks = true })
		pass(time.Second)
		require.Equal(t, GateCounters{Opened: 2, Lapsed: 1}, r.node.Status().Gates, "the leader is the same")

		r.leader.set(func() { r.leader.acks = false })
		pass(3 * time.Second)
		r.leader.set(func() { r.leader.acks, r.leader.term = true, 4 })
		pass(time.Second)
		require.Equal(t, GateCounters{Opened: 3, Lapsed: 2, PausedByLeaderChange: 2}, r.node.Status().Gates)
		r.leader.set(func() { r.leader.term = 5 })
		pass(time.Second)
		require.EqualValues(t, 2, r.node.Status().Gates.PausedByLeaderChange, "this one came in time")

		r.leader.fence()
		pass(time.Second)
		require.Equal(t, map[fence.Reason]uint64{fence.ReasonExpired: 1}, r.node.Status().Gates.Fenced)
		require.NoError(t, r.stop())
		require.Equal(t, map[fence.Reason]uint64{fence.ReasonExpired: 1, fence.ReasonShutdown: 1}, r.node.Status().Gates.Fenced)
	})
}

// An in-doubt call returns after the lease has lapsed, or after it has been renewed.
func TestSlackMeasuresTheLeaseRemainingAtAWrite(t *testing.T) {
	for _, renewed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(tx(10, 1), tx(20, 1))
			w.props = SinkProperties{MaxWriteMS: 500}
			w.hook(stageWrite, func(_ context.Context, allow func() error) error {
				if w.count(stageWrite) != 2 {
					return nil
				}
				if err := allow(); err != nil {
					return err
				}
				time.Sleep(4 * time.Second) // far beyond the maximum write time
				return errors.New("the connection broke")
			})
			r := newRig(t, w, func(c *Config) { c.Limits.BatchRows = 1 })
			require.Equal(t, WriteSlack{}, r.node.Status().Slack)
			o := startOrder(1, 50)
			o.Work.SinkFenced, o.Work.SinkMaxWriteMS = false, 500
			r.leader.order(o)
			pass(50 * time.Millisecond)
			slack := r.node.Status().Slack
			require.True(t, slack.Unfenced.Known)
			require.InDelta(t, testLease.Seconds(), slack.Unfenced.Least.Seconds(), 0.3)
			require.Zero(t, slack.Unfenced.Late)
			require.Zero(t, slack.Fenced)

			r.leader.set(func() { r.leader.acks = false })
			if renewed {
				pass(3 * time.Second)
				r.leader.set(func() { r.leader.acks = true })
			}
			pass(5 * time.Second)
			late := r.node.Status().Slack.Unfenced
			require.EqualValues(t, 1, late.Late)
			require.Equal(t, !renewed, late.Least < 0, "%v", late.Least)
			r.leader.set(func() { r.leader.acks = true })
			pass(2 * time.Second)
			require.Equal(t, []fsm.ReportKind{fsm.ReportRunning}, r.leader.kinds(1, 50))
			require.NoError(t, r.stop())
		})
	}
}
