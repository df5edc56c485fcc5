package leader

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

var errBroken = errors.New("stream broken")

// pipe is a stream without buffers.
type pipe struct {
	up     chan session.FromNode
	down   chan session.FromLeader
	broken chan struct{}
	once   sync.Once
}

func newPipe() *pipe {
	return &pipe{up: make(chan session.FromNode), down: make(chan session.FromLeader), broken: make(chan struct{})}
}

func (p *pipe) cut() { p.once.Do(func() { close(p.broken) }) }

func (p *pipe) Send(m session.FromLeader) error {
	select {
	case p.down <- m:
		return nil
	case <-p.broken:
		return errBroken
	}
}

func (p *pipe) Recv() (session.FromNode, error) {
	select {
	case m := <-p.up:
		return m, nil
	case <-p.broken:
		return session.FromNode{}, errBroken
	}
}

// received is a message with the time since the start of the test.
type received struct {
	at time.Duration
	session.FromLeader
}

// fakeNode is a scriptable node. By default it sends heartbeats, applies orders and reports.
type fakeNode struct {
	h       *harness
	name    fsm.NodeName
	inc     fsm.Incarnation
	lease   time.Duration
	p       *pipe
	done    chan error // of Serve
	quit    chan struct{}
	schemes *session.Schemes

	mu           sync.Mutex
	seq          uint64
	log          []received
	held         map[session.Pair]bool
	set          map[session.Pair]bool
	index        uint64 // of the newest orders
	acked        uint64
	works        bool
	noHeartbeats bool
	ignoreOrders bool // orders have no effect
	startsHang   bool // start orders get no report
	startsFail   bool
	hung         bool // the order index does not advance either
	gateClosed   bool // the gate stays closed
	stuck        bool // nothing is received
	noList       bool // list requests are ignored
	claims       fsm.Generation
	progress     []session.Progress
	extraSet     uint64 // added to the set hash
	feeds        map[session.Pair]fsm.ChangefeedID
	at           map[session.Pair]fsm.Position // last position of stalled or stopped placements
	ending       map[session.Pair]bool         // stopped but unacknowledged
	flows        bool                          // running placements keep up with the source
	blockedAt    *fsm.BarrierKey               // running placements are blocked at this barrier
}

// register registers a node without opening a session.
func (h *harness) register(name fsm.NodeName) *fakeNode { return h.registerOn(name, "") }

func (h *harness) registerOn(name fsm.NodeName, bootID string) *fakeNode {
	h.t.Helper()
	return h.registerAs(fsm.RegisterNode{Node: name, BootID: bootID})
}

func (h *harness) registerAs(r fsm.RegisterNode) *fakeNode {
	h.t.Helper()
	r.LeaseMS = uint32(h.timing.Lease.Milliseconds())
	r.ClockClass = fsm.ClockBootRaw
	r.Protocol = 1
	v := h.log.Do(&r)
	require.Equal(h.t, fsm.Accepted, v.Reason)
	return &fakeNode{
		h: h, name: r.Node, inc: v.Facts.Incarnation, lease: h.timing.Lease, quit: make(chan struct{}),
		held: map[session.Pair]bool{}, set: map[session.Pair]bool{}, feeds: map[session.Pair]fsm.ChangefeedID{},
		at: map[session.Pair]fsm.Position{}, ending: map[session.Pair]bool{},
	}
}

// join registers a node and opens its session.
func (h *harness) join(name fsm.NodeName) *fakeNode {
	n := h.register(name)
	n.open()
	return n
}

func (n *fakeNode) hello() session.Hello {
	return session.Hello{Cluster: "test", Node: n.name, Incarnation: n.inc, Protocol: session.Protocol, Schemes: n.schemes}
}

// open opens a session and starts heartbeats.
func (n *fakeNode) open() {
	n.p = newPipe()
	p := n.p
	n.done = make(chan error, 1)
	done := n.done
	n.h.running.Go(func() {
		err := n.h.leader.Serve(n.h.ctx, p, n.hello())
		p.cut() // as gRPC does when the handler returns
		done <- err
	})
	n.h.running.Go(func() { n.receive(p) })
	n.h.running.Go(func() { n.heartbeatLoop(p) })
}

func (n *fakeNode) with(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// holds is how many placements the node holds.
func (n *fakeNode) holds() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.held)
}

func (n *fakeNode) send(p *pipe, m session.FromNode) bool {
	select {
	case p.up <- m:
		return true
	case <-p.broken:
		return false
	}
}

func (n *fakeNode) heartbeatLoop(p *pipe) {
	t := time.NewTicker(n.h.timing.Heartbeat)
	defer t.Stop()
	for {
		if m, ok := n.heartbeat(); ok && !n.send(p, session.FromNode{Heartbeat: &m}) {
			return
		}
		select {
		case <-t.C:
		case <-p.broken:
			return
		}
	}
}

func (n *fakeNode) heartbeat() (session.Heartbeat, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.noHeartbeats {
		return session.Heartbeat{}, false
	}
	n.seq++
	sum := n.extraSet
	for p := range n.set {
		sum += fsm.PairHash(p.Dispatcher, p.Epoch)
	}
	return session.Heartbeat{
		Seq: n.seq, GateOpen: n.acked > 0 && !n.gateClosed, NewestAck: n.acked, OrdersIndex: n.index, SetHash: sum,
		Dispatchers: uint32(len(n.set)), HighestGeneration: n.claims, Progress: slices.Clone(n.progress),
		OrdersTerm: n.h.leads.Load(), Crews: n.runningSets(), Works: n.works && len(n.set) > 0,
	}, true
}

// runningSets returns the running sets for a heartbeat.
func (n *fakeNode) runningSets() (out []session.RunningSet) {
	all := map[fsm.ChangefeedID]session.RunningSet{}
	for p := range n.set {
		c, known := all[n.feeds[p]]
		at := n.checkpoint(p)
		if !known || at.Less(c.Minimum) {
			c.Minimum = at
		}
		c.Changefeed, c.SetHash = n.feeds[p], c.SetHash+fsm.PairHash(p.Dispatcher, p.Epoch)
		all[c.Changefeed] = c
	}
	for _, c := range all {
		out = append(out, c)
	}
	return out
}

func (n *fakeNode) checkpoint(p session.Pair) fsm.Position {
	if !n.flows || !n.held[p] {
		return n.at[p]
	}
	now := n.h.position()
	if n.blockedAt != nil && n.blockedAt.Before().Less(now) {
		now = n.blockedAt.Before()
	}
	return now.Max(n.at[p])
}

// position returns the source's position, which advances one ts per millisecond.
func (h *harness) position() fsm.Position { return fsm.At(uint64(h.now().Milliseconds()) + 1) }

func (n *fakeNode) receive(p *pipe) {
	for {
		n.mu.Lock()
		stuck := n.stuck
		n.mu.Unlock()
		if stuck {
			select {
			case <-time.After(10 * time.Millisecond):
				continue
			case <-p.broken:
				return
			}
		}
		select {
		case m := <-p.down:
			n.handle(p, m)
		case <-p.broken:
			return
		}
	}
}

func (n *fakeNode) handle(p *pipe, m session.FromLeader) {
	n.mu.Lock()
	n.log = append(n.log, received{n.h.now(), m})
	var answers []session.FromNode
	switch {
	case m.Ack != nil:
		n.acked = max(n.acked, m.Ack.Seq)
	case m.Orders != nil && !n.hung:
		n.index = max(n.index, m.Orders.Index)
		if !n.ignoreOrders && len(m.Orders.Orders) > 0 {
			answers = append(answers, session.FromNode{Report: n.applyOrders(m.Orders.Orders)})
		}
	case m.ReportAck != nil:
		for _, r := range m.ReportAck.Pairs {
			if r.What == fsm.ReportRunning {
				n.set[r.Pair] = n.held[r.Pair] || n.ending[r.Pair]
			}
			if !n.set[r.Pair] || r.What != fsm.ReportRunning {
				delete(n.set, r.Pair)
				delete(n.ending, r.Pair)
			}
		}
	case m.AskList != nil && !n.noList:
		answers = append(answers, session.FromNode{List: n.list()})
	}
	n.mu.Unlock()
	for _, a := range answers {
		n.send(p, a)
	}
}

func (n *fakeNode) applyOrders(orders []fsm.Order) *session.Report {
	r := &session.Report{}
	for _, o := range orders {
		p := session.Pair{Dispatcher: o.Dispatcher, Epoch: o.Epoch}
		rep := report(p, fsm.ReportRunning)
		switch {
		case o.Kind == fsm.OrderStart && n.startsHang:
			continue
		case o.Kind == fsm.OrderStart && n.startsFail:
			rep.What = fsm.ReportStartFailed
		case o.Kind == fsm.OrderStart:
			n.held[p], n.feeds[p], n.at[p] = true, o.Work.ChangefeedID, o.Work.Start
		case n.held[p]:
			rep.HasPosition, rep.Position = n.flows, n.checkpoint(p)
			n.at[p], n.ending[p] = n.checkpoint(p), true
			delete(n.held, p)
			rep.What = fsm.ReportStopped
		default:
			rep.What = fsm.ReportStopped
		}
		r.Reports = append(r.Reports, rep)
	}
	return r
}

func (n *fakeNode) list() *session.List {
	l := &session.List{}
	for p := range n.held {
		l.Pairs = append(l.Pairs, p)
	}
	return l
}

func report(p session.Pair, what fsm.ReportKind) fsm.PlacementReport {
	return fsm.PlacementReport{
		Dispatcher: p.Dispatcher, Epoch: p.Epoch, What: what,
	}
}

// sendReport sends a placement report.
func (n *fakeNode) sendReport(what fsm.ReportKind, pairs ...session.Pair) {
	r := &session.Report{}
	for _, p := range pairs {
		r.Reports = append(r.Reports, report(p, what))
	}
	n.send(n.p, session.FromNode{Report: r})
}

// got returns the messages that pick accepts.
func (n *fakeNode) got(pick func(received) bool) []received {
	n.mu.Lock()
	defer n.mu.Unlock()
	var out []received
	for _, m := range n.log {
		if pick(m) {
			out = append(out, m)
		}
	}
	return out
}

func isAck(m received) bool       { return m.Ack != nil }
func isOrders(m received) bool    { return m.Orders != nil }
func isReportAck(m received) bool { return m.ReportAck != nil }
func isAsk(m received) bool       { return m.AskList != nil }
func isAnswer(m received) bool    { return m.Barrier != nil }

func isQuestion(m received) bool { return m.AskBarriers != nil }

// sendBarrierReports returns the sequence number of the message.
func (n *fakeNode) sendBarrierReports(reports ...fsm.BarrierReport) uint64 {
	n.mu.Lock()
	n.seq++ // any number will do
	seq := n.seq
	n.mu.Unlock()
	n.send(n.p, session.FromNode{Barrier: &session.BarrierReport{Seq: seq, Reports: reports}})
	return seq
}

// response returns the results for a message, or nil if there are none yet.
func (n *fakeNode) response(seq uint64) []fsm.Reason {
	for _, m := range n.got(isAnswer) {
		if m.Barrier.Seq == seq {
			return m.Barrier.Answers
		}
	}
	return nil
}

// barrierOrders returns the barrier orders in arrival order.
func (n *fakeNode) barrierOrders() (out []fsm.BarrierOrder) {
	for _, m := range n.got(isOrders) {
		out = append(out, m.Orders.Barriers...)
	}
	return out
}

// closed returns why the session was closed, empty if it was not.
func (n *fakeNode) closed() string {
	for _, m := range n.got(func(m received) bool { return m.Close != nil }) {
		return m.Close.Reason
	}
	return ""
}

// ordered returns how often each order was received.
func (n *fakeNode) ordered() map[orderKey]int {
	out := map[orderKey]int{}
	for _, m := range n.got(isOrders) {
		for _, o := range m.Orders.Orders {
			out[keyOf(o)]++
		}
	}
	return out
}

func (n *fakeNode) forget() { n.with(func() { n.log = nil }) }

func (n *fakeNode) row() fsm.Node {
	row, _ := n.h.log.View().Node(n.name)
	return row
}

var _ session.LeaderStream = (*pipe)(nil)

// serveOnce opens a session that the leader should reject, and returns the Close message.
func (h *harness) serveOnce(hello session.Hello) session.Close {
	p := newPipe()
	defer p.cut()
	got := make(chan session.Close, 1)
	h.running.Go(func() {
		select {
		case m := <-p.down:
			if m.Close != nil {
				got <- *m.Close
				return
			}
		case <-p.broken:
		}
		got <- session.Close{}
	})
	require.NoError(h.t, h.leader.Serve(context.Background(), p, hello))
	return <-got
}
