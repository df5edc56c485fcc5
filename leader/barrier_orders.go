package leader

import (
	"maps"
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// sentBarriers holds the latest order sent on a session for each barrier.
type sentBarriers map[fsm.BarrierKey]sentBarrier

type sentBarrier struct {
	order fsm.BarrierOrder
	sendRecord
}

// barriers returns the barrier orders that are new or due for retransmission. wanted is true if the state has any barrier
// order for the node.
func (g *orderQueue) barriers(view *fsm.View, inc fsm.Incarnation, now clock.Reading) (orders []fsm.BarrierOrder, wanted bool) {
	for o := range view.BarrierOrders(inc) {
		wanted = wanted || !isResult(&o)
		if len(orders) == barriersPerRound {
			g.dirty = true // the rest follows in the next round
			break
		}
		before, sent := g.sentBarriers[o.Key]
		if !sent || !covers(&before.order, &o) || isDueAgain(&o, clock.MinElapsed(before.at, now)) {
			before = sentBarrier{o, sendRecord{at: now}}
			orders = append(orders, withShards(view, o))
		}
		before.round = g.round
		g.sentBarriers[o.Key] = before
		if !isResult(&o) && !isAction(&o) { // the ticks cause enough rounds for an action
			g.trackOldest(before.sendRecord)
		}
	}
	if !g.dirty {
		maps.DeleteFunc(g.sentBarriers, func(_ fsm.BarrierKey, t sentBarrier) bool { return t.round != g.round })
	}
	return orders, wanted
}

// isResult reports whether the order says how a group's newest barrier has ended. No report ends that order, so a session gets it
// once. A worker that still waits learns the same from the response to its next report.
func isResult(o *fsm.BarrierOrder) bool {
	return o.Name != "" && (o.Action == fsm.ActionPass || o.Action == fsm.ActionCancel)
}

func isAction(o *fsm.BarrierOrder) bool { return o.Name != "" && o.Action == fsm.ActionWrite }

func isDueAgain(o *fsm.BarrierOrder, elapsed time.Duration) bool {
	if isAction(o) {
		return elapsed >= retransmitActionEvery
	}
	return !isResult(o) && elapsed >= retransmitEvery
}

// withShards completes the order of an action. That reads all shards, so it is done only for an order that is sent.
func withShards(view *fsm.View, o fsm.BarrierOrder) fsm.BarrierOrder {
	if isAction(&o) {
		b, _ := view.Barrier(o.Key)
		o.Arrivals, o.Owners = slices.Collect(view.Arrivals(b)), view.OwnersOf(o.Key.Changefeed)
	}
	return o
}

// covers reports whether o has nothing that the earlier order lacked. A pass order shrinks as its dispatchers report, and need
// not be sent again for that.
func covers(before, o *fsm.BarrierOrder) bool {
	if before.Action != o.Action || before.Permission != o.Permission || before.All != o.All || before.SetHash != o.SetHash {
		return false
	}
	if o.Action == fsm.ActionArrive { // without pairs, it asks all shards
		return slices.Equal(before.Pairs, o.Pairs)
	}
	for _, p := range o.Pairs {
		if !slices.Contains(before.Pairs, p) {
			return false
		}
	}
	return true
}

// packBarriers appends messages with the barrier orders to the batch.
func (g *orderQueue) packBarriers(meta fsm.Meta, orders []fsm.BarrierOrder) {
	for part := range slices.Chunk(orders, barriersPerMessage) {
		g.batch = append(g.batch, session.Orders{Term: meta.Term, Index: meta.Index, Barriers: part, More: true})
	}
}
