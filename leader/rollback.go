package leader

import (
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// ReasonRolledBack fails a changefeed whose sink holds a token that this cluster's state has not issued yet.
const ReasonRolledBack = "CLUSTER_ROLLED_BACK"

// reasonFenced is a node's reason for a placement whose token the sink has rejected.
const reasonFenced = "FENCED"

// storable returns a node's reports as they are proposed. The state has one line for a failure, into which its parts are written here.
func (r *leaderTerm) storable(m *session.Report, from fsm.Incarnation) []fsm.PlacementReport {
	reports := slices.Clone(m.Reports) // a stream within the process shares them with the node
	for i := range reports {
		report := &reports[i]
		var newerToken fsm.Epoch
		report.Detail, newerToken = m.FailureOf(report)
		if report.Reason == reasonFenced {
			explainRollback(report, newerToken, r.fresh(), from)
		}
	}
	return reports
}

// explainRollback turns a FENCED report into a fatal one if it proves that the servers have lost committed state.
//
// An epoch reaches a node only after it has been committed, and a leader has applied all committed entries. A higher epoch of
// this generation at a sink was therefore issued by a state that the servers have since lost, typically by returning to disk
// snapshots. Retrying would raise the epoch by one each time, and would finally write with tokens that were issued before. Only
// a new generation makes the tokens unique again. Epochs of later generations have their own remedy; see generationTooOld.
func explainRollback(report *fsm.PlacementReport, found fsm.Epoch, view *fsm.View, from fsm.Incarnation) {
	meta := view.Meta()
	if found <= meta.LastEpoch || found.Generation() != meta.Generation {
		return
	}
	store, work := "sink", "changefeed"
	if node, _ := view.NodeOf(from); node.Group != "" {
		store, work = "database", "group"
	}
	report.Reason, report.Fatal = ReasonRolledBack, true
	report.Detail = advice.Sayf("the %s has token %s, but the last that this cluster has issued is %s, so the servers' data "+
		"directories went back in time, as after a return to disk snapshots", store, found, meta.LastEpoch).
		Next("stop all servers, begin a new generation with weir server restore --from DIR, then resume the %s "+
			"(docs/operate/troubleshooting.md#the-servers-were-rolled-back)", work).String()
}

// hasLaterOrders reports whether a node has applied orders from a later state than this one. Either this leader has been
// deposed, or the servers were rolled back while the node kept running.
//
// After a rollback, the node would ignore every order as outdated until the log has grown back to its old length, and the state
// would show it running dispatchers that it has long stopped. The leader therefore closes the session. The node then expires,
// and its next incarnation finds the proof of the rollback at the sink; see explainRollback.
func hasLaterOrders(hb *session.Heartbeat, meta fsm.Meta) bool {
	return hb.OrdersTerm > meta.Term || (hb.OrdersTerm == meta.Term && hb.OrdersIndex > meta.Index)
}

func staleOrders(hb *session.Heartbeat, meta fsm.Meta) session.Close {
	return session.Close{Reason: CloseStaleServer, Text: fmt.Sprintf(
		"the node has orders from entry %d of term %d, but this server is at entry %d of term %d: this server's state is older than "+
			"the node's; find the leader of the cluster", hb.OrdersIndex, hb.OrdersTerm, meta.Index, meta.Term)}
}
