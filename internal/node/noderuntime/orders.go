package noderuntime

import (
	"fmt"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime/placement"
)

// ReasonClosing is the reason code of a start that fails because an earlier owner of the key range on this node is still closing.
const ReasonClosing = "CLOSING"

// ApplyOrders handles a message of orders from the session.
//
// The leader repeats an order until the replicated state shows its effect, and a deposed leader may still be sending old ones.
// The placement table therefore decides whether the message is recent enough, and whether each order is new. An incarnation
// that is ending ignores all orders. That check and the starts happen under one lock, so that stopAll and dropAll see every
// placement that will ever run.
//
// A group's worker can take many seconds to shut down, and a shard that was assigned to it just before would have no owner for that
// long. Such a worker therefore still accepts orders, and declines each start.
func (inc *Incarnation) ApplyOrders(o session.Orders) {
	inc.Gate.SawTerm(o.Term)
	var stops []*Placement
	inc.mu.Lock()
	accepted := !inc.dropped && (!inc.stopping || inc.node.cfg.Group != "") && inc.Gate.State().State != fence.Fenced &&
		inc.table.Admit(placement.Version{Term: o.Term, Index: o.Index})
	if accepted {
		for i := range o.Orders {
			if p := inc.applyOrder(&o.Orders[i]); p != nil {
				stops = append(stops, p)
			}
		}
		inc.extension.OrdersAccepted(&o)
		if !o.More {
			inc.table.Applied = placement.Version{Term: o.Term, Index: o.Index}
		}
	}
	inc.mu.Unlock()
	for _, p := range stops {
		p.stop()
	}
	if !accepted {
		inc.node.count(func(c *Counters) { c.OrdersRefused++ })
		inc.Log.Debug("orders rejected", "term", o.Term, "index", o.Index, "orders", len(o.Orders))
	}
	inc.Wake()
}

// applyOrder returns the placement that the caller must stop, if any. inc.mu must be held.
func (inc *Incarnation) applyOrder(o *fsm.Order) *Placement {
	pair := session.Pair{Dispatcher: o.Dispatcher, Epoch: o.Epoch}
	inc.node.ObserveGeneration(o.Epoch.Generation())
	switch o.Kind {
	case fsm.OrderStart:
		inc.start(pair, &o.Work)
	case fsm.OrderStop:
		if p := inc.active[pair]; inc.table.Stop(pair) && p != nil {
			p.stopCause.Store(uint32(o.Cause))
			return p
		}
	case fsm.OrderWarmUp: // this is no placement, so the workload's Extension handles it
	}
	return nil
}

// start locks the placement's key range and launches its runner, unless the placement is already known. inc.mu must be held.
func (inc *Incarnation) start(pair session.Pair, work *fsm.Work) {
	if !inc.table.Start(pair, work) {
		return
	}
	if inc.stopping {
		inc.table.End(pair, FinalReport{Reason: fsm.EndedByGoodbye, Detail: "the worker is shutting down"}.placementReport(pair, false))
		return
	}
	resource := inc.workload.Resource(work)
	holder, free := inc.node.ranges.acquire(resource, work.Span, pair)
	if !free {
		detail := fmt.Sprintf("range %v of %v is still held on node %s by dispatcher %d under epoch %v, whose %s has not returned; "+
			"place it on another node, or retry after it has closed",
			work.Span.String(), resource, inc.node.cfg.Node, uint64(holder.Dispatcher), holder.Epoch.String(), inc.node.cfg.Callee)
		if work.Group != "" {
			detail = fmt.Sprintf("worker %s still runs the handler of %v with token %d; use another worker, or retry after it has returned",
				inc.node.cfg.Node, resource, uint64(holder.Epoch))
		}
		inc.table.End(pair, FinalReport{Reason: ReasonClosing, Detail: detail}.placementReport(pair, false))
		return
	}
	p := newPlacement(inc, pair, work, resource)
	p.runner = inc.workload.NewRunner(p)
	inc.active[pair] = p
	inc.node.work.Go(p.run)
}
