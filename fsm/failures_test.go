package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// newFailingCluster is at level 4, and fails a changefeed at the third consecutive failure.
func newFailingCluster(t *testing.T) *cluster {
	t.Helper()
	c := newCluster(t, 1)
	c.raiseToLevel4()
	c.ok(&fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: "fail_after", Value: 3}}})
	c.passSeconds(1) // a term's first tick carries no time
	return c
}

func (c *cluster) passSeconds(n int) {
	for range n {
		c.ok(&fsm.Tick{ElapsedMS: 1000})
	}
}

func (c *cluster) shopFeed() fsm.Changefeed {
	feed, _ := c.s.Changefeed("shop")
	return feed
}

// loseN1 expires n1, which then registers again.
func (c *cluster) loseN1() {
	c.expire("n1")
	c.register("n1")
}

func (c *cluster) goodbyeOfN1() {
	c.ok(&fsm.Goodbye{Node: "n1", Incarnation: c.inc("n1")})
	c.register("n1")
}

func (c *cluster) exitOfN1() {
	c.ok(&fsm.ReportExit{Node: "n1", BootID: "b", Exit: fsm.Exit{Incarnation: c.inc("n1")}})
	c.register("n1")
}

func TestAHealthyPeriodClearsTheFailuresHoweverThePlacementEnds(t *testing.T) {
	ends := map[string]func(*cluster){
		"move":    func(c *cluster) { c.move("n1", "n2") },
		"pause":   func(c *cluster) { c.ok(&fsm.PauseChangefeed{Name: "shop"}) },
		"expiry":  (*cluster).loseN1,
		"exit":    (*cluster).exitOfN1,
		"goodbye": (*cluster).goodbyeOfN1,
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			failuresAfter := func(c *cluster, seconds int) uint32 {
				c.add(1, "n1")
				c.ownerReports(fsm.ReportStartFailed, 1, 0)
				c.runs(1, "n1")
				c.passSeconds(seconds)
				end(c)
				return c.row(1).Failures
			}
			require.Zero(t, failuresAfter(newFailingCluster(t), 60))
			require.EqualValues(t, 1, failuresAfter(newFailingCluster(t), 59))
			require.EqualValues(t, 1, failuresAfter(newCluster(t, 1), 70), "older logs must replay as they did")
		})
	}
}

func TestAStopForAGracefulShutdownIsNotAFailure(t *testing.T) {
	stop := func(c *cluster) fsm.Dispatcher {
		at := fsm.PlacementPosition{Dispatcher: 1, Epoch: c.runs(1, "n1")}
		c.ok(&fsm.ReportPlacements{Node: "n1", Incarnation: c.inc("n1"), Reports: []fsm.PlacementReport{
			{PlacementPosition: at, What: fsm.ReportStopped, Reason: fsm.EndedByGoodbye},
		}})
		require.Equal(t, fsm.Absent, c.row(1).Phase)
		return c.row(1)
	}
	require.Zero(t, stop(newFailingCluster(t)).Failures)
	require.EqualValues(t, 1, stop(newCluster(t, 1)).Failures, "older logs must replay as they did")
}

func TestACrashLoopIsCountedAndFailsTheChangefeed(t *testing.T) {
	for name, lose := range map[string]func(*cluster){"expiry": (*cluster).loseN1, "exit": (*cluster).exitOfN1} {
		t.Run(name, func(t *testing.T) {
			c := newFailingCluster(t)
			for _, want := range []uint32{0, 0, 1, 2, 3} {
				require.Equal(t, fsm.ChangefeedRunning, c.shopFeed().Status)
				c.runs(1, "n1")
				c.passSeconds(3)
				lose(c)
				require.Equal(t, want, c.row(1).Failures)
			}
			require.Equal(t, fsm.ChangefeedIsFailed, c.shopFeed().Status)
			require.Equal(t, fsm.FailedByCrashLoop, c.shopFeed().Reason)
			require.Contains(t, c.shopFeed().Detail, "5 nodes in a row were lost soon after starting it, most recently n1")
			for r := range c.s.History(1) {
				require.True(t, r.Lost(), "the scheduler must not take %s for a failure on that node", r.Reason)
			}
		})
	}
}

func TestLossesOutsideACrashLoopAreNotFailures(t *testing.T) {
	rounds := map[string]func(c *cluster, round uint64){
		"the changefeed advances": func(c *cluster, round uint64) {
			if round%2 == 0 {
				c.ok(c.checkpoint(20 + round))
			}
			c.loseN1()
		},
		"the placement lasts": func(c *cluster, _ uint64) {
			c.passSeconds(22)
			c.loseN1()
		},
		"the losses are far apart": func(c *cluster, _ uint64) {
			c.loseN1()
			c.passSeconds(91)
		},
		"the node is fenced": func(c *cluster, _ uint64) {
			c.ok(&fsm.FenceNode{Node: "n1"})
			c.loseN1()
		},
		"the node shuts down": func(c *cluster, _ uint64) { c.goodbyeOfN1() },
	}
	for name, round := range rounds {
		t.Run(name, func(t *testing.T) {
			c := newFailingCluster(t)
			for i := range uint64(6) {
				c.runs(1, "n1")
				c.runs(c.trigger(), "n1")
				round(c, i)
				require.Zero(t, c.row(1).Failures)
			}
		})
	}
	t.Run("below level 4", func(t *testing.T) {
		c := newCluster(t, 1)
		for range 6 {
			c.runs(1, "n1")
			c.loseN1()
		}
		require.Zero(t, c.row(1).Failures)
	})
}

// An idle changefeed does not advance, so it looks like the one that crashes their common node until they are separated.
func TestACrashLoopFailsNoChangefeedThatSharesTheBlame(t *testing.T) {
	c := newFailingCluster(t)
	c.ok(&fsm.CreateChangefeed{Name: "idle", Source: "x:src", Sink: "x:other", SinkFenced: true, Start: fsm.At(10)})
	idle, _ := c.s.Changefeed("idle")
	for range 8 {
		c.runs(1, "n1")
		c.runs(idle.Trigger, "n1")
		c.loseN1()
	}
	require.EqualValues(t, 6, c.row(1).Failures)
	require.Equal(t, fsm.ChangefeedRunning, c.shopFeed().Status)

	c.runs(1, "n1")
	c.runs(idle.Trigger, "n2")
	c.loseN1()
	require.Equal(t, fsm.ChangefeedIsFailed, c.shopFeed().Status)
	idle, _ = c.s.Changefeed("idle")
	require.Equal(t, fsm.ChangefeedRunning, idle.Status)
}
