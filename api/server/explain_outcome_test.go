package server_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fsm"
)

func TestNoItemOfARejectedBatchIsExplainedAsAdmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		item := fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 2, To: "n1"}
		c.Log.Commit(fsm.Proposal{Request: "b", Command: &fsm.AdmitMany{AllOrNothing: true, Items: []fsm.AdmitOperator{item, item}}})
		resp, err := cl.ExplainRequest(within(t, soonEnough), "b", nil)
		require.NoError(t, err)
		require.Len(t, resp.GetVerdict().GetItems(), 2)
		require.NotContains(t, resp.String(), "weir operator wait")
		for _, v := range resp.GetVerdict().GetItems() {
			require.False(t, v.GetAccepted())
			require.NotContains(t, v.GetFacts(), "epoch")
		}
	})
}

func TestExplanationsDecodeKeysAndLSNs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		key, err := keycode.Parse("100", []string{"integer"})
		require.NoError(t, err)
		c.Log.MustApply(t, &fsm.AddTables{
			Changefeed: "feed", Start: fsm.At(1<<32 + 0xAB), Tables: []fsm.TableSpec{{Name: "v", SplitKeys: []string{key}}},
		})
		e, err := cl.ExplainDispatcher(within(t, soonEnough), 7, nil)
		require.NoError(t, err)
		require.Contains(t, e.String(), "[-inf, (100)) of table v for changefeed feed, from 4294967467 (LSN 1/AB) on")
	})
}

func TestARewindAcrossADropIsRejectedWithItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		c.Log.MustApply(t, &fsm.CreateChangefeed{Name: "f", Source: "x:a", Sink: "x:b", SinkFenced: true})
		feed, _ := c.Log.View().Changefeed("f")
		c.Log.Run(t, feed.Trigger, "n1")
		row, _ := c.Log.View().Dispatcher(feed.Trigger)
		at := fsm.Position{TS: 50, Stage: fsm.StageDDL}
		for _, what := range []fsm.BarrierReportKind{fsm.BarrierReportWaiting, fsm.BarrierReportWritten} {
			c.Log.MustApply(t, &fsm.ReportBarrier{Node: "n1", Incarnation: row.Incarnation, Reports: []fsm.BarrierReport{{
				Key: fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: at}, What: what, Permission: 1,
				Pairs: []fsm.Pair{{Dispatcher: row.ID, Epoch: row.Epoch}},
				Spec:  fsm.BarrierSpec{Influence: fsm.InfluenceAll, Drop: []fsm.TableRef{{Name: "a"}}, Statement: "DROP TABLE a"},
			}}})
		}
		c.Log.MustApply(t, &fsm.PauseChangefeed{Name: "f"})
		c.Log.Report(t, row.ID, fsm.ReportStopped)
		c.Log.MustApply(t, &fsm.AdvanceCheckpoint{Changefeed: feed.ID, Run: feed.Run, To: at})
		_, err := cl.ResumeFrom(within(t, soonEnough), &weirv1.ResumeChangefeedRequest{Name: "f", From: &weirv1.Position{Ts: 20}, Force: true})
		require.Equal(t, "REWIND_ACROSS_DDL", asError(t, err).Reason)
		require.ErrorContains(t, err, "DROP TABLE a")
	})
}
