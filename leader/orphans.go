package leader

import (
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// A node and the replicated state can disagree about what the node runs. Listing all placements in every heartbeat would be too
// expensive, so a heartbeat carries only a hash of the node's running set. If that differs from the state's hash for some time,
// the leader requests the list, and sends a stop order for each placement on which the two disagree. The node's reports then
// bring them back into agreement.

// checkSet requests a node's placement list when its set hash persistently differs from the state's. A mismatch is normal
// while a report or its ack is in flight, so the threshold is higher while orders are pending.
func (r *leaderTerm) checkSet(k *nodeSession, view *fsm.View, equal bool, at clock.Reading) {
	age := k.peer.trackMismatch(!equal && !k.hasReports(), at)
	after := listAfter
	if view.HasPending(k.inc) || k.hasOrphans() {
		after = listAfterBusy
	}
	if age <= after || !k.requestList(view) {
		return
	}
	r.counters.listsAsked.Add(1)
	r.log.Info("running set differs from the state; requesting the placement list", "node", k.hello.Node, "for", age)
}

// handleList compares a node's placements with the state, and stops the orphans: pairs that are not current. It also sends stop
// orders for running placements that the node lacks. The node answers those with a "stopped" report, which the leader may not
// make up itself.
func (r *leaderTerm) handleList(k *nodeSession, pairs []session.Pair) {
	requested := k.finishListRequest()
	view := r.fresh()
	if !r.owns(view) {
		return
	}
	held := make(map[session.Pair]struct{}, len(pairs))
	var stop []session.Pair
	for _, p := range pairs {
		if p.Epoch > view.Meta().LastEpoch {
			k.close(staleServer("epoch", p.Epoch, view.Meta().LastEpoch))
			return
		}
		held[p] = struct{}{}
		if !view.IsCurrent(k.inc, p) {
			stop = append(stop, p)
		}
	}
	stop = append(stop, missing(requested, view, k.inc, held)...)
	k.peer.trackMismatch(false, clock.Reading{})
	r.stopOrphans(k, stop...)
}

// missing returns the current placements that the node lacks. It considers only those that were already running when the list
// was requested, because one that started later may be newer than the list.
func missing(requested, now *fsm.View, inc fsm.Incarnation, held map[session.Pair]struct{}) []session.Pair {
	if requested == nil {
		return nil
	}
	var out []session.Pair
	for row := range requested.DispatchersOn(inc) {
		p := session.Pair{Dispatcher: row.ID, Epoch: row.Epoch}
		_, holds := held[p]
		if holds || row.Phase != fsm.Running || !now.IsCurrent(inc, p) {
			continue
		}
		out = append(out, p)
	}
	return out
}
