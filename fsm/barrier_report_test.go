package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// The leader proposes a report only if it would count, so it must be able to predict Apply's answer without changing the state.
func TestAnswersToBarrierReportsArePredicted(t *testing.T) {
	c := newCluster(t, 3)
	var pairs []fsm.Pair
	for d := range fsm.DispatcherID(3) {
		pairs = append(pairs, fsm.Pair{Dispatcher: d + 1, Epoch: c.runs(d+1, "n1")})
	}
	feed, inc := c.shopFeed(), c.inc("n1")
	waiting := fsm.BarrierReport{
		Key:  fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: 100, Stage: fsm.StageDDL}},
		What: fsm.BarrierReportWaiting,
		Spec: fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Schema: "public", Name: "a"}}},
	}
	apply := func(r fsm.BarrierReport) []fsm.Reason {
		return c.ok(&fsm.ReportBarrier{Node: "n1", Incarnation: inc, Reports: []fsm.BarrierReport{r}}).Reports
	}

	listed := waiting
	listed.Pairs = []fsm.Pair{pairs[0], {Dispatcher: 2, Epoch: pairs[1].Epoch + 100}}
	want := []fsm.Reason{fsm.ReportCounted, fsm.ReportStale}
	c.unchanged(func() { require.Equal(t, want, c.s.BarrierAnswers(inc, &listed)) })
	require.Equal(t, want, apply(listed))
	require.Equal(t, fsm.ReportInert, c.s.BarrierAnswer(inc, &listed, pairs[0]), "a repeated report")

	all := waiting
	all.All = true
	require.Equal(t, fsm.SetMismatch, c.s.BarrierAnswerAll(inc, &all))
	_, all.SetHash = c.s.RunningSet(feed.ID, inc)
	for _, want := range []fsm.Reason{fsm.ReportCounted, fsm.ReportInert} {
		c.unchanged(func() { require.Equal(t, want, c.s.BarrierAnswerAll(inc, &all)) })
		require.Equal(t, []fsm.Reason{want}, apply(all))
	}
}

func TestABarrierSaysWhatItWaitsFor(t *testing.T) {
	const spans = 12
	c := newCluster(t, spans)
	feed := c.shopFeed()
	key := fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: 100, Stage: fsm.StageDDL}}
	arrives := func(d fsm.DispatcherID) {
		pair := fsm.Pair{Dispatcher: d, Epoch: c.runs(d, "n1")}
		c.ok(&fsm.ReportBarrier{Node: "n1", Incarnation: c.inc("n1"), Reports: []fsm.BarrierReport{{
			Key: key, What: fsm.BarrierReportWaiting, Pairs: []fsm.Pair{pair},
			Spec: fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Schema: "public", Name: "a"}}},
		}}})
	}
	_, known := c.s.ExplainBarrier(key)
	require.False(t, known)

	arrives(1)
	notation := fsm.Notation{Position: func(at fsm.Position) string { return fmt.Sprintf("0/%X", at.TS) }}
	e, _ := c.s.ExplainBarrierIn(notation, key)
	text := textOf(e)
	require.Contains(t, e.Subject, "at 0/64")
	require.Contains(t, text, "11 of 12 dispatchers have not reached it")
	require.Equal(t, 10, strings.Count(text, "is absent"), "the list is bounded")
	require.Contains(t, text, "and others")
}
