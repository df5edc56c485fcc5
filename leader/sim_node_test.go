package leader

import (
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/failsafe"
	"github.com/weir-project/weir/internal/node/noderuntime/placement"
)

// simNode is a node process with the real lease and placement table. Its dispatchers only start, write and stop.
type simNode struct {
	simProcess
	name  fsm.NodeName
	lease time.Duration // requested at registration

	// Per-incarnation state.
	inc        fsm.Incarnation // 0 between incarnations
	gate       *fence.Gate
	placements *placement.Table
	workers    []*simWorker
	target     int
	session    *simSession
	newest     uint64        // ack
	since      clock.Reading // of the newest ack
	holder     *simHolder    // the checker's record
}

// simWorker is a placement on a node.
type simWorker struct {
	node   *simNode
	inc    fsm.Incarnation
	gate   *fence.Gate
	pair   session.Pair
	work   fsm.Work
	permit *failsafe.Permit
	open   bool // it writes whenever the gate lets it
	stops  bool
	late   bool // a scripted sequence completes its startup
	hangs  bool // it never confirms that it has stopped
	lapsed bool // it is a shard that has stopped because the lease lapsed
}

// mayWrite is the check before each write.
func (x *simWorker) mayWrite() bool { return x.open && x.gate.Allow(0) == nil }

func (w *simWorld) newNode(host int, name string) *simNode {
	class, lease := clock.BootRaw, w.timing.Lease
	if w.oneIn(2) {
		class = clock.Monotonic
	}
	if w.oneIn(4) {
		lease += w.upTo(time.Second).Truncate(time.Millisecond)
	}
	n := &simNode{w: w, host: host, clock: w.newClock(class), name: fsm.NodeName(name), lease: lease}
	n.boot()
	return n
}

func (n *simNode) boot() {
	n.down, n.until, n.held, n.inc, n.target = false, 0, nil, 0, n.w.rand.IntN(simServers)
	n.on(n.w.upTo(20*time.Millisecond), n.register)
}

// kill ends the process and its writes.
func (n *simNode) kill() {
	n.w.tracef("%s is killed", n)
	n.drop()
	n.down = true
	n.kills++
}

// drop discards the incarnation's state.
func (n *simNode) drop() {
	for _, x := range n.workers {
		x.open, x.stops = false, true
	}
	n.workers = nil
	if n.session != nil {
		n.session.drop()
		n.session = nil
	}
	n.inc = 0
}

func (n *simNode) String() string { return fmt.Sprintf("%s#%d(%v)", n.name, n.host, n.inc) }

// register retries until it gets an incarnation.
func (n *simNode) register() {
	w, s, kills := n.w, n.w.servers[n.target], n.kills
	registering := true
	again := func() {
		if registering && n.inc == 0 {
			registering = false
			n.target = w.rand.IntN(simServers)
			n.on(w.between(20*time.Millisecond, 150*time.Millisecond), n.register)
		}
	}
	n.on(500*time.Millisecond, again)
	up, down := newSimPipe(&n.simProcess, &s.simProcess), newSimPipe(&s.simProcess, &n.simProcess)
	up.send(func() {
		c := &fsm.RegisterNode{
			Node: n.name, LeaseMS: uint32(n.lease.Milliseconds()), ClockClass: uint8(n.clock.class), Protocol: session.Protocol,
			Group: w.group(), FailsafeMS: w.failsafeMS(),
		}
		s.request("node", c, func(v fsm.Verdict, err error) {
			down.send(func() {
				if !registering || n.kills != kills || err != nil || !v.OK() {
					again()
					return
				}
				registering = false
				n.begin(v)
			})
		})
	})
}

// begin starts an incarnation with the lease that was recorded.
func (n *simNode) begin(v fsm.Verdict) {
	gate, err := fence.NewGate(fence.GateConfig{
		Lease: fence.LeaseConfig{
			Incarnation: uint64(v.Facts.Incarnation), Lease: time.Duration(v.Facts.LeaseMS) * time.Millisecond, Class: n.clock.class,
		},
		Clock: n.clock, Timers: clock.SystemTimers{},
	})
	if err != nil {
		panic(err)
	}
	n.inc, n.gate, n.placements, n.newest, n.since = v.Facts.Incarnation, gate, placement.NewTable(), 0, n.clock.Now()
	n.w.checker.registered(n)
	n.w.tracef("%s has registered", n)
	n.open()
	inc := n.inc
	n.on(n.w.timing.Heartbeat, func() { n.heartbeatLoop(inc) })
}

// heartbeatLoop sends periodic heartbeats, and drops a session after half a lease without an ack.
func (n *simNode) heartbeatLoop(inc fsm.Incarnation) {
	if n.inc != inc {
		return
	}
	n.on(n.w.timing.Heartbeat, func() { n.heartbeatLoop(inc) })
	n.heartbeat()
	if n.inc != 0 && n.session != nil && clock.MaxElapsed(n.since, n.clock.Now()) >= n.lease/2 {
		n.since = n.clock.Now()
		n.reconnect()
	}
}

func (n *simNode) heartbeat() {
	seq, err := n.gate.Send()
	if err != nil {
		n.over()
		return
	}
	n.endLapsedShards()
	s := n.gate.State()
	if s.NewestAck != n.newest {
		n.newest, n.since = s.NewestAck, n.clock.Now()
	}
	if n.session == nil {
		return
	}
	n.session.sendToLeader(session.FromNode{Heartbeat: &session.Heartbeat{
		Seq: seq, GateOpen: s.State == fence.Open, NewestAck: s.NewestAck, OrdersTerm: n.placements.Applied.Term,
		OrdersIndex: n.placements.Applied.Index, SetHash: n.placements.SetHash, Dispatchers: n.placements.Counted, HighestGeneration: 7,
	}})
	n.report()
}

// over ends a fenced incarnation and starts the next.
func (n *simNode) over() {
	n.w.tracef("the incarnation of %s has ended: %v", n, n.gate.State().Reason)
	n.drop()
	n.on(n.w.upTo(100*time.Millisecond), n.register)
}

// reconnect tries the next server, or the leader if it is known.
func (n *simNode) reconnect() {
	if s := n.w.leader(); s != nil && n.w.oneIn(2) { // redirected by another server
		n.connect(s.host)
		return
	}
	n.connect((n.target + 1) % simServers)
}

func (n *simNode) connect(target int) {
	if n.session != nil {
		n.session.drop()
		n.session = nil
	}
	n.target = target
	inc := n.inc
	n.on(n.w.upTo(60*time.Millisecond), func() {
		if n.inc == inc && n.session == nil {
			n.placements.Resend()
			n.open()
		}
	})
}

func (n *simNode) report() {
	const repeat, most = 300 * time.Millisecond, 100
	if n.session == nil {
		return
	}
	if reports := n.placements.Due(n.clock.Now().Boot, repeat, most); len(reports) > 0 {
		n.session.sendToLeader(session.FromNode{Report: &session.Report{Reports: reports}})
	}
}

// receive handles a message from the leader.
func (n *simNode) receive(x *simSession, m session.FromLeader) {
	if x != n.session || n.inc == 0 {
		return
	}
	switch {
	case m.Ack != nil:
		n.acked(m.Ack)
	case m.Orders != nil:
		n.applyOrders(m.Orders)
	case m.ReportAck != nil:
		n.placements.Acked(placement.Version{Term: m.ReportAck.Term, Index: m.ReportAck.Index}, m.ReportAck.Pairs)
	case m.AskList != nil:
		n.session.sendToLeader(session.FromNode{List: &session.List{Pairs: n.placements.List()}})
	case m.Close != nil && m.Close.Reason == CloseStaleIncarnation:
		n.gate.Fence(fence.ReasonExpired)
		n.over()
	case m.Close != nil:
		n.reconnect()
	}
}

func (n *simNode) acked(a *session.Ack) {
	result := n.gate.Acked(fence.Ack{
		Incarnation: uint64(n.inc), Seq: a.Seq, Term: a.Term, Elapsed: time.Duration(a.ElapsedNS),
	})
	switch result {
	case fence.AckOpened, fence.AckExtended:
		n.w.checker.extended(n, a)
	case fence.AckStalled:
		n.w.checker.stalled(n)
		n.over()
	case fence.AckLate, fence.AckOld, fence.AckOldTerm, fence.AckForeign, fence.AckFenced:
	}
}

// applyOrders mirrors the node runtime's handling of orders.
func (n *simNode) applyOrders(o *session.Orders) {
	n.gate.SawTerm(o.Term)
	if n.gate.State().State == fence.Fenced || !n.placements.Admit(placement.Version{Term: o.Term, Index: o.Index}) {
		return
	}
	for i := range o.Orders {
		order := &o.Orders[i]
		p := session.Pair{Dispatcher: order.Dispatcher, Epoch: order.Epoch}
		if order.Kind == fsm.OrderStart {
			if n.placements.Start(p, &order.Work) {
				n.start(p, order.Work)
			}
			continue
		}
		if n.placements.Stop(p) {
			for _, x := range slices.Clone(n.workers) {
				if x.pair == p {
					n.stop(x)
				}
			}
		}
	}
	if !o.More {
		n.placements.Applied = placement.Version{Term: o.Term, Index: o.Index}
	}
	n.report()
}

// start starts a dispatcher, which takes time and may fail.
func (n *simNode) start(p session.Pair, work fsm.Work) {
	x := &simWorker{node: n, inc: n.inc, gate: n.gate, pair: p, work: work}
	for _, other := range n.workers {
		if overlap(other, x) {
			n.placements.End(p, report(p, fsm.ReportStartFailed)) // CLOSING
			return
		}
	}
	n.workers = append(n.workers, x)
	d, fails := n.w.between(time.Millisecond, 80*time.Millisecond), n.w.oneIn(15)
	if n.w.oneIn(8) {
		d, fails = n.w.between(80*time.Millisecond, time.Second), n.w.oneIn(2)
	}
	fails = fails && !n.w.faults.over // after many failures the scheduler's backoff would outlast the schedule
	n.on(d, func() {
		switch {
		case x.stops || x.late || n.inc != x.inc:
		case fails:
			n.ended(x, fsm.ReportStartFailed)
		default:
			n.runs(x)
		}
	})
}

// runs marks a dispatcher as started and writing.
func (n *simNode) runs(x *simWorker) {
	if !n.claim(x) {
		x.lapsed = true
		n.ended(x, fsm.ReportStartFailed)
		return
	}
	x.open = true
	n.w.checker.counts[countStarts]++
	n.w.tracef("%s runs %v", n, x.pair)
	n.placements.Running(x.pair)
	n.report()
	n.w.checker.writes(n)
	n.w.faults.maybeInject(n.w, onWrite)
}

// stop closes a dispatcher, which may write until its sink returns. Occasionally that is slow or never happens.
func (n *simNode) stop(x *simWorker) {
	if x.stops {
		return
	}
	x.stops = true
	d := n.w.between(time.Millisecond, 60*time.Millisecond)
	switch {
	case x.hangs || n.w.oneIn(100):
		n.w.tracef("%s never confirms that %v has stopped", n, x.pair)
		return
	case n.w.oneIn(30):
		d = n.w.between(time.Second, 6*time.Second)
	}
	n.on(d, func() {
		if n.inc == x.inc {
			n.ended(x, fsm.ReportStopped)
		}
	})
}

func (n *simNode) ended(x *simWorker, how fsm.ReportKind) {
	x.open = false
	n.workers = slices.DeleteFunc(n.workers, func(o *simWorker) bool { return o == x })
	n.placements.End(x.pair, x.finalReport(how))
	n.report()
}

// overlap reports whether two dispatchers have a key in common.
func overlap(a, b *simWorker) bool {
	return a.work.Shard == b.work.Shard && a.work.Table == b.work.Table && a.work.Trigger == b.work.Trigger && a.work.Span.Overlaps(b.work.Span)
}
