package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func (c *cluster) raiseToLevel4() {
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level4})
	c.ok(&fsm.SetFeatureLevel{Level: fsm.Level4})
}

// nextWork returns the start order of the dispatcher's next placement, which then stops at ts.
func (c *cluster) nextWork(d fsm.DispatcherID, ts uint64) fsm.Work {
	c.t.Helper()
	c.add(d, "n1")
	work := c.orders("n1")[0].Work
	c.ownerReports(fsm.ReportRunning, d, 0)
	c.ownerReports(fsm.ReportStopped, d, ts)
	return work
}

func (c *cluster) requireWrittenFrom(ts uint64, work fsm.Work) {
	c.t.Helper()
	require.True(c.t, work.Written)
	require.Equal(c.t, fsm.At(ts), work.Origin)
}

func (c *cluster) originOfA() fsm.Position {
	t, _ := c.s.Table(c.row(1).Table)
	return t.Origin
}

func TestANewTableBeginsAtItsStart(t *testing.T) {
	c := newCluster(t, 1)
	c.raiseToLevel4()
	c.ok(&fsm.AddTables{Changefeed: "shop", Tables: []fsm.TableSpec{{Schema: "public", Name: "b"}}, Start: fsm.At(50)})
	c.restart()
	require.False(t, c.nextWork(3, 60).Written)
	c.requireWrittenFrom(50, c.nextWork(3, 70))
}

func TestStartOrdersSayWhatTheSinkMustHave(t *testing.T) {
	c := newCluster(t, 2)
	c.raiseToLevel4()
	require.False(t, c.nextWork(1, 10).Written)
	require.False(t, c.nextWork(1, 20).Written, "a placement that made no progress has written nothing")
	c.restart()
	c.requireWrittenFrom(10, c.nextWork(1, 30))

	c.runs(1, "n1")
	split := c.split(1, c.row(1).Span.Cut([]string{"0000005"}))
	c.ownerReports(fsm.ReportStopped, 1, 40)
	children := c.made(split.Facts.Operator)
	c.requireWrittenFrom(10, c.nextWork(children[1], 50))
	merged := c.made(c.merge(children...).Facts.Operator)[0]
	c.requireWrittenFrom(10, c.nextWork(merged, 60))
	merged = c.made(c.merge(merged, 2).Facts.Operator)[0]
	require.False(t, c.nextWork(merged, 70).Written, "one half of the span has never been written")

	c.ok(&fsm.PauseChangefeed{Name: "shop"})
	c.ok(&fsm.ResumeChangefeed{Name: "shop", HasFrom: true, From: fsm.At(5), Force: true})
	require.False(t, c.nextWork(merged, 8).Written, "a new run ignores the sink's positions")
	c.requireWrittenFrom(5, c.nextWork(merged, 9))
}

func TestOriginsBeginWithLevel4(t *testing.T) {
	c := newCluster(t, 1)
	c.nextWork(1, 20)
	require.False(t, c.nextWork(1, 30).Written)
	require.Zero(t, c.originOfA(), "servers of release 0.2.0 must compute the same state")
	c.raiseToLevel4()
	require.False(t, c.nextWork(1, 40).Written)
	c.requireWrittenFrom(30, c.nextWork(1, 50))
}

func TestAReplacedSinkNeedNotHaveTheTrigger(t *testing.T) {
	c := newCluster(t, 1)
	c.raiseToLevel4()
	c.nextWork(1, 20)
	c.nextWork(c.trigger(), 20)
	paused := c.ok(&fsm.PauseChangefeed{Name: "shop"})
	c.ok(&fsm.ReplaceSink{Update: fsm.UpdateChangefeed{Name: "shop"}, Sink: "x:new", StatusAt: paused.Index})
	c.ok(&fsm.ResumeChangefeed{Name: "shop"})
	require.False(t, c.nextWork(c.trigger(), 20).Written)
	c.requireWrittenFrom(10, c.nextWork(1, 20))
}
