package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

func TestOnlyATokenThatWasNeverIssuedProvesARollback(t *testing.T) {
	for name, c := range map[string]struct {
		aboveLast fsm.Epoch
		want      string
	}{
		"not issued":         {aboveLast: 1, want: ReasonRolledBack},
		"issued":             {},
		"a later generation": {aboveLast: 1 << fsm.SequenceBits},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(h *harness) {
				h.log.hook(noScheduler())
				h.feed("a", 1)
				n := h.join("n1")
				p := h.place(1, "n1")
				h.pass(time.Second)
				found := h.log.View().Meta().LastEpoch + c.aboveLast
				report := &session.Report{Reports: []fsm.PlacementReport{{
					Dispatcher: p.Dispatcher, Epoch: p.Epoch,
					What: fsm.ReportStopped, Reason: dispatcher.ReasonFenced, Detail: "any words",
				}}}
				report.AddFailure(session.Pair{Dispatcher: p.Dispatcher, Epoch: p.Epoch}, session.Failure{NewerToken: found})
				n.send(n.p, session.FromNode{Report: report})
				h.pass(time.Second)
				require.Equal(h.t, fsm.Absent, h.dispatcher(1).Phase)
				feed, _ := h.log.View().Changefeed("a")
				require.Equal(h.t, c.want, feed.Reason)
				require.Equal(h.t, c.want != "", feed.Status == fsm.ChangefeedIsFailed)
			})
		})
	}
}

// A node that outlives a rollback ignores all orders until the log has grown back. It must not keep its lease meanwhile.
func TestANodeWithOrdersFromALostStateIsNotServed(t *testing.T) {
	for name, ahead := range map[string]session.Heartbeat{"index": {OrdersIndex: 1_000_000}, "term": {OrdersTerm: 1}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(h *harness) {
				n := h.join("n1")
				h.pass(time.Second)
				require.Empty(h.t, n.closed())
				ahead.OrdersTerm += h.log.View().Meta().Term
				n.send(n.p, session.FromNode{Heartbeat: &ahead})
				h.pass(100 * time.Millisecond)
				require.Equal(h.t, CloseStaleServer, n.closed())
			})
		})
	}
}
