package fsm_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// atBothLevels runs a test of a corrected rule, which must also pin the behavior of level 1.
func atBothLevels(t *testing.T, test func(t *testing.T, c *cluster, corrected bool)) {
	for _, level := range []uint32{fsm.Level1, fsm.Level2} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			c := newCluster(t, 1)
			c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: level})
			c.ok(&fsm.SetFeatureLevel{Level: level})
			test(t, c, level >= fsm.Level2)
			c.restart()
		})
	}
}

func setting(name string, value uint64) *fsm.UpdatePolicy {
	return &fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: name, Value: value}}}
}

func (c *cluster) limit(name string, value uint64) {
	whole, err := setting(name, value).Merge(c.s.Meta().Policy)
	require.NoError(c.t, err)
	c.ok(whole)
}

func (c *cluster) count(section fsm.Section) (n int) {
	for s := range c.s.View().Rows() {
		if s == section {
			n++
		}
	}
	return n
}

func TestUpdatePolicyRejectsBadSettings(t *testing.T) {
	atBothLevels(t, func(t *testing.T, c *cluster, corrected bool) {
		for name, value := range map[string]uint64{"nope": 1, "max_nodes": 1<<32 + 1, "cancel_stuck": 2, "max_operators": 0} {
			require.False(t, c.do(setting(name, value)).OK(), name)
		}
		require.Equal(t, fsm.DefaultPolicy(), c.s.Meta().Policy)
		require.Equal(t, corrected, c.do(setting("max_nodes", 9)).OK())
	})
}

func TestRetentionShrinksToALoweredLimit(t *testing.T) {
	for name, section := range map[string]fsm.Section{
		"keep_operators": fsm.SectionFinished, "keep_history": fsm.SectionHistory, "keep_history_each": fsm.SectionHistory,
	} {
		atBothLevels(t, func(t *testing.T, c *cluster, corrected bool) {
			retained := func(limit uint64) int {
				c.limit(name, limit)
				for range 12 {
					c.runs(1, "n1")
					c.ownerReports(fsm.ReportStopped, 1, 0)
				}
				return c.count(section)
			}
			require.Equal(t, 8, retained(8), name)
			require.Equal(t, corrected, retained(2) == 2, name)
		})
	}
}

func TestAStalledChangefeedDoesNotStopBarrierEviction(t *testing.T) {
	atBothLevels(t, func(t *testing.T, c *cluster, corrected bool) {
		c.limit("keep_barriers", 3)
		write := func(name string) fsm.BarrierKey {
			feed, _ := c.s.Changefeed(name)
			waiting := fsm.BarrierReport{
				Key:  fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: 20, Stage: fsm.StageDDL}},
				What: fsm.BarrierReportWaiting, Pairs: []fsm.Pair{{Dispatcher: feed.Trigger, Epoch: c.runs(feed.Trigger, "n1")}},
				Spec: fsm.BarrierSpec{Influence: fsm.InfluenceTables, Trigger: true},
			}
			written := waiting
			written.What, written.Permission = fsm.BarrierReportWritten, 1
			for _, r := range []fsm.BarrierReport{waiting, written} {
				c.ok(&fsm.ReportBarrier{Node: "n1", Incarnation: c.inc("n1"), Reports: []fsm.BarrierReport{r}})
			}
			c.ownerReports(fsm.ReportStopped, feed.Trigger, 0)
			return waiting.Key
		}
		aboveWatermark := write("shop")
		for range 10 {
			c.ok(&fsm.CreateChangefeed{Name: "other", Source: "x:src", Sink: "x:other", SinkFenced: true})
			write("other")
			c.ok(&fsm.RemoveChangefeed{Name: "other"})
		}
		_, kept := c.s.BarrierRecord(aboveWatermark)
		require.True(t, kept)
		require.Equal(t, corrected, c.count(fsm.SectionBarrierRecords) == 3)
	})
}

func TestEndedNodesMakeRoomUnlessDrained(t *testing.T) {
	c := newCluster(t, 1)
	c.limit("max_nodes", 4)
	for i := range 20 {
		name := fsm.NodeName(fmt.Sprint("pod-", i))
		c.register(name)
		c.expire(name)
	}
	require.Equal(t, 4, c.count(fsm.SectionNodes))
	c.register("drained")
	c.ok(&fsm.StartDrain{Node: "drained"})
	c.expire("drained")
	require.Equal(t, fsm.LimitReached, c.do(&fsm.RegisterNode{Node: "next", LeaseMS: 2000, ClockClass: 1, Protocol: 1}).Reason)
	c.ok(&fsm.ClearDrain{Node: "drained"})
	c.register("next")
}

func TestAHugeDeadlineNeverPasses(t *testing.T) {
	atBothLevels(t, func(t *testing.T, c *cluster, corrected bool) {
		c.limit("operator_deadline_ms", math.MaxUint64)
		c.all(&fsm.Tick{}, &fsm.Tick{ElapsedMS: 100})
		id := c.add(1, "n1").Facts.Operator
		c.ok(&fsm.Tick{ElapsedMS: 100})
		op, _ := c.s.Operator(id)
		require.Equal(t, corrected, op.StuckAt == 0)
	})
}

func TestALongFailureDetailStaysValidUTF8(t *testing.T) {
	atBothLevels(t, func(t *testing.T, c *cluster, corrected bool) {
		c.ok(&fsm.ReportPlacements{Node: "n1", Incarnation: c.inc("n1"), Reports: []fsm.PlacementReport{{
			Dispatcher: 1, Epoch: c.runs(1, "n1"),
			What: fsm.ReportStopped, Detail: strings.Repeat("€", 400),
		}}})
		require.Equal(t, corrected, utf8.ValidString(slices.Collect(c.s.History(1))[0].Detail))
	})
}
