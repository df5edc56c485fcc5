package leader

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Orders are not stored anywhere. They follow from the replicated state: a placement in the phase Starting calls for a start
// order, and one in Stopping for a stop order. The node's report changes the phase, and so ends the order. A lost message, a
// new session and a new leader therefore need no recovery: the leader derives the same orders again.
//
// The reconcile loop does that for each session whenever the state changes. The session's orderQueue only remembers when each
// order was last sent, so that it is retransmitted at intervals instead of in every round. Every message carries the term and
// index of its state, by which the node discards outdated ones.

// reconcileLoop derives orders whenever the state changes.
func (r *leaderTerm) reconcileLoop(ctx context.Context) error {
	t := r.cfg.Timers.NewTimer(reconcileEvery)
	defer t.Stop()
	for ctx.Err() == nil {
		var changed <-chan struct{}
		if r.cfg.Changed != nil {
			changed = r.cfg.Changed() // before the view is taken, so that no entry is missed
		}
		began := r.cfg.Clock.Now()
		loopOf(ctx).progress()
		outstanding, err := r.reconcile(began)
		if err != nil {
			return err
		}
		loopOf(ctx).idle()
		ended := r.cfg.Clock.Now()
		took := clock.MaxElapsed(began, ended)
		t.Stop()
		if outstanding || changed == nil { // retransmissions become due without a change
			t.Reset(reconcileEvery)
		}
		r.awaitRound(ctx, t, changed, ended, min(restFactor*took, reconcileEvery))
		factor := time.Duration(idleFactor)
		if r.recent().ActiveNodeCount() >= manyNodes { // every round visits them all
			factor *= idleFactor
		}
		if rest := min(factor*took, maxPlanRest) - clock.MaxElapsed(ended, r.cfg.Clock.Now()); rest > 0 {
			_ = clock.Sleep(ctx, r.cfg.Timers, rest)
		}
	}
	return nil
}

// awaitRound waits until the next round is due. A kick or the timer makes it due at once. A change of the state makes it due no earlier
// than gap after the last round. The gap grows with the cost of that round, so an idle leader acts on a request at once, while a
// stream of requests leaves it little time in rounds.
func (r *leaderTerm) awaitRound(ctx context.Context, t clock.Timer, changed <-chan struct{}, last clock.Reading, gap time.Duration) {
	for {
		select {
		case <-changed:
		case <-t.C():
			return
		case <-r.kicked:
			return
		case <-ctx.Done():
			return
		}
		left := gap - clock.MaxElapsed(last, r.cfg.Clock.Now())
		if left <= 0 {
			return
		}
		changed = nil
		t.Reset(left)
	}
}

// reconcile queues each session's orders, and closes the sessions of incarnations that have ended. It reports whether any
// session has outstanding orders.
func (r *leaderTerm) reconcile(now clock.Reading) (outstanding bool, _ error) {
	// The view must be the later of the two. It would otherwise lack a node that has just registered, whose session would be closed.
	peers := r.sortedPeers()
	view := r.fresh()
	switch term := view.Meta().Term; {
	case term > r.term:
		return false, ErrTermOver
	case term < r.term:
		return false, errors.New("the view is older than the term; it must contain the term's first entry")
	}
	r.planForChanges(view)
	for _, c := range peers {
		k := c.connected()
		node, ok := view.NodeOf(c.inc)
		if !ok || ended(node.Status) {
			r.removePeer(c.inc)
			if k != nil {
				node, ok = view.Node(k.hello.Node)
				k.close(staleIncarnation(k.hello, node, ok))
			}
			continue
		}
		if k != nil {
			r.counters.orders.Add(uint64(k.deriveOrders(view, now)))
			outstanding = outstanding || k.due() != 0
		}
	}
	return outstanding, nil
}

// orderQueue tracks the orders of one session. Each order is sent once, and then retransmitted for as long as the state
// calls for it. Unsent orders are discarded and derived again when the state changes. At most ordersWindow orders are
// outstanding.
type orderQueue struct {
	batch        []session.Orders // unsent messages, all from one state
	sent         map[orderKey]sendRecord
	sentBarriers sentBarriers
	orphans      map[session.Pair]struct{}
	due          uint64     // index of the latest batch; 0 if no order is outstanding
	newest       uint64     // index of the latest batch; never reset
	seen         uint64     // index of the last view processed
	floor        uint64     // the node rejects orders from below this index
	dirty        bool       // forces derive to run even if the state is unchanged
	oldest       sendRecord // the next to be retransmitted; its round is 0 if there is none
	round        uint64     // counts the runs of derive; a record from an earlier round is no longer called for
}

func newOrderQueue() orderQueue {
	return orderQueue{sent: make(map[orderKey]sendRecord), sentBarriers: make(sentBarriers), orphans: make(map[session.Pair]struct{})}
}

type orderKey struct {
	kind fsm.OrderKind
	pair session.Pair
}

type sendRecord struct {
	at    clock.Reading
	round uint64 // the latest round in which the state called for the order
	cause fsm.StopCause
}

func keyOf(o fsm.Order) orderKey {
	return orderKey{o.Kind, session.Pair{Dispatcher: o.Dispatcher, Epoch: o.Epoch}}
}

func (g *orderQueue) take() *session.Orders {
	first := g.batch[0]
	g.batch = g.batch[1:]
	return &first
}

func (g *orderQueue) addOrphans(pairs []session.Pair) (added int) {
	for _, p := range pairs {
		if _, known := g.orphans[p]; known || len(g.orphans) >= maxOrphans {
			continue
		}
		g.orphans[p] = struct{}{}
		g.dirty = true
		added++
	}
	return added
}

// derive replaces the batch with the orders that are due, and returns their number.
func (g *orderQueue) derive(view *fsm.View, inc fsm.Incarnation, now clock.Reading) int {
	index := view.Meta().Index
	repeat := g.oldest.round != 0 && clock.MinElapsed(g.oldest.at, now) >= retransmitEvery
	if index < g.floor || (index == g.seen && !g.dirty && !repeat) {
		return 0
	}
	g.discardUnsent()
	g.seen, g.dirty, g.oldest = index, false, sendRecord{}
	g.round++
	barrierOrders, hasBarriers := g.barriers(view, inc, now)
	g.packBarriers(view.Meta(), barrierOrders)
	if !view.HasPending(inc) && len(g.orphans) == 0 {
		clear(g.sent)
		if !hasBarriers {
			g.due = 0
		}
		return g.seal(view.Meta(), len(barrierOrders))
	}
	p := picker{out: g, now: now}
	for o := range g.wanted(view, inc) {
		if p.found+len(p.unsent) >= ordersWindow {
			break
		}
		p.pick(o)
	}
	g.prune(p.found)
	return g.seal(view.Meta(), len(barrierOrders)+g.pack(view.Meta(), p.chosen(), now))
}

// noteAck records an acknowledgement that is being sent. Once a node has that of a final report, it rejects orders from older states.
// Sending those would only make them wait for their retransmission, so they are left to the next round.
func (g *orderQueue) noteAck(ack *session.ReportAck) {
	if slices.ContainsFunc(ack.Pairs, func(p session.ReportedPair) bool { return p.What != fsm.ReportRunning }) {
		g.floor = max(g.floor, ack.Index)
	}
	if g.seen < g.floor {
		g.discardUnsent()
	}
}

// wanted yields the stop orders for orphans, and then the state's orders.
func (g *orderQueue) wanted(view *fsm.View, inc fsm.Incarnation) iter.Seq[fsm.Order] {
	return func(yield func(fsm.Order) bool) {
		for _, pair := range slices.SortedFunc(maps.Keys(g.orphans), comparePairs) {
			if !yield(fsm.Order{Kind: fsm.OrderStop, Dispatcher: pair.Dispatcher, Epoch: pair.Epoch}) {
				return
			}
		}
		view.Orders(inc)(yield)
	}
}

func comparePairs(a, b session.Pair) int {
	return cmp.Or(cmp.Compare(a.Dispatcher, b.Dispatcher), cmp.Compare(a.Epoch, b.Epoch))
}

// discardUnsent drops the batch, so that its orders count as never sent.
func (g *orderQueue) discardUnsent() {
	for _, m := range g.batch {
		for _, o := range m.Orders {
			delete(g.sent, keyOf(o))
		}
		for i := range m.Barriers {
			delete(g.sentBarriers, m.Barriers[i].Key)
		}
	}
	g.batch = nil
}

// prune drops the records of orders that the state no longer calls for.
func (g *orderQueue) prune(found int) {
	if len(g.sent) <= found {
		return
	}
	maps.DeleteFunc(g.sent, func(_ orderKey, m sendRecord) bool { return m.round != g.round })
}

// record stores the send time of an order.
func (g *orderQueue) record(key orderKey, m sendRecord) {
	g.sent[key] = m
	g.trackOldest(m)
}

// trackOldest maintains the earliest send time, which determines the next retransmission.
func (g *orderQueue) trackOldest(m sendRecord) {
	if g.oldest.round == 0 || clock.MinElapsed(m.at, g.oldest.at) > 0 {
		g.oldest = m
	}
}

func (g *orderQueue) pack(meta fsm.Meta, orders []fsm.Order, now clock.Reading) int {
	for part := range slices.Chunk(orders, ordersPerMessage) {
		for _, o := range part {
			g.record(keyOf(o), sendRecord{at: now, round: g.round, cause: o.Cause})
		}
		g.batch = append(g.batch, session.Orders{Term: meta.Term, Index: meta.Index, Orders: part, More: true})
	}
	return len(orders)
}

// seal marks the last message of the batch, so that the node knows when it has all orders of this state. It returns orders
// unchanged.
func (g *orderQueue) seal(meta fsm.Meta, orders int) int {
	if n := len(g.batch); n > 0 {
		g.batch[n-1].More = false
		g.due, g.newest = meta.Index, meta.Index
	}
	return orders
}

// picker selects the orders to send, new ones before retransmissions.
type picker struct {
	out                *orderQueue
	now                clock.Reading
	unsent, retransmit []fsm.Order
	found              int // orders that had been sent before
}

func (p *picker) pick(o fsm.Order) {
	key := keyOf(o)
	m, sent := p.out.sent[key]
	if !sent {
		p.unsent = append(p.unsent, o)
		return
	}
	p.found++
	m.round = p.out.round
	if clock.MinElapsed(m.at, p.now) >= retransmitEvery || o.Cause != m.cause {
		p.retransmit = append(p.retransmit, o)
		p.out.sent[key] = m
		return
	}
	p.out.record(key, m)
}

func (p *picker) chosen() []fsm.Order { return append(p.unsent, p.retransmit...) }
