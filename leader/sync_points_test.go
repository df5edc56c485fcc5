package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// lateFeed is a changefeed with sync points in which one dispatcher is behind the others.
type lateFeed struct {
	*harness
	feed   fsm.Changefeed
	node   *fakeNode
	late   fsm.Pair
	others []fsm.Pair
}

func newLateFeed(h *harness) *lateFeed {
	h.log.hook(noScheduler())
	f := &lateFeed{harness: h, node: h.join("n1")}
	h.pass(time.Second)
	f.feed = h.syncFeed(2)
	pairs := h.runAll(f.feed, f.node)
	f.late, f.others = pairs[0], pairs[1:]
	return f
}

func (f *lateFeed) lateReports(p session.Progress) {
	p.Dispatcher, p.Epoch = f.late.Dispatcher, f.late.Epoch
	f.node.with(func() { f.node.progress = []session.Progress{p} })
}

func (f *lateFeed) send(ts uint64, what fsm.BarrierReportKind, pairs ...fsm.Pair) {
	report := barrierReport(syncPoint(f.feed, ts), what, pairs...)
	report.Earlier = fsm.At(ts - 10)
	f.node.sendBarrierReports(report)
	f.pass(20 * time.Millisecond)
}

func (f *lateFeed) isSkipped(ts uint64) bool {
	b, open := f.log.View().Barrier(syncPoint(f.feed, ts))
	require.True(f.t, open)
	return b.Result == fsm.BarrierSkipped
}

func TestOnlyLongWorkSkipsASyncPoint(t *testing.T) {
	for name, c := range map[string]struct {
		progress session.Progress
		skipped  bool
	}{
		"copy":                  {session.Progress{Copying: true}, true},
		"stalled schema change": {session.Progress{StallReason: session.ReasonBarrierStalled}, true},
		"stalled write":         {session.Progress{StallReason: "SINK_STALLED"}, false},
		"locked rows":           {session.Progress{StallReason: reasonSinkBusy}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(h *harness) {
				f := newLateFeed(h)
				f.lateReports(c.progress)
				f.send(10, fsm.BarrierReportWaiting, f.others...)
				h.pass(1500 * time.Millisecond)
				require.False(h.t, f.isSkipped(10), "a short copy keeps its sync point")
				h.pass(2 * time.Second)
				require.Equal(h.t, c.skipped, f.isSkipped(10))
			})
		})
	}
}

func TestSyncPointsAreSkippedUntilACopiedTableHasCaughtUp(t *testing.T) {
	inBubble(t, func(h *harness) {
		f := newLateFeed(h)
		f.lateReports(session.Progress{Copying: true})
		f.send(10, fsm.BarrierReportWaiting, f.others...)
		h.pass(4 * time.Second)
		f.send(10, fsm.BarrierReportPassed, f.others...)

		f.lateReports(session.Progress{})
		f.send(20, fsm.BarrierReportWaiting, f.others...)
		h.pass(skipEvery)
		require.True(h.t, f.isSkipped(20))
		f.send(20, fsm.BarrierReportPassed, f.others...)
		f.send(30, fsm.BarrierReportWaiting, f.others...)
		require.True(h.t, f.isSkipped(30), "a backlog of sync points is skipped quickly")
		f.send(30, fsm.BarrierReportPassed, f.others...)

		for _, ts := range []uint64{10, 20, 30} {
			f.send(ts, fsm.BarrierReportPassed, f.late)
		}
		f.send(40, fsm.BarrierReportWaiting, f.others...)
		h.pass(5 * time.Second)
		require.False(h.t, f.isSkipped(40))
	})
}

func TestASchemaChangeThatWaitsForALockSkipsASyncPoint(t *testing.T) {
	inBubble(t, func(h *harness) {
		f := newLateFeed(h)
		spans := []fsm.Pair{f.late, f.others[0]}
		key := syncPoint(f.feed, 5)
		key.At.Stage = fsm.StageDDL
		change := barrierReport(key, fsm.BarrierReportWaiting, spans...)
		change.Spec = fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Schema: "public", Name: "t"}}}
		f.node.sendBarrierReports(change)
		f.node.sendBarrierReports(barrierReport(syncPoint(f.feed, 10), fsm.BarrierReportWaiting, f.others[1:]...))
		h.pass(3500 * time.Millisecond)
		require.False(h.t, f.isSkipped(10))

		b, _ := h.log.View().Barrier(key)
		require.Equal(h.t, fsm.BarrierInWriting, b.Status)
		f.late = fsm.Pair{Dispatcher: b.Writer, Epoch: b.WriterEpoch}
		f.lateReports(session.Progress{StallReason: reasonSinkBusy})
		h.pass(2 * time.Second)
		require.True(h.t, f.isSkipped(10))
	})
}
