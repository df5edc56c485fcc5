package main

import (
	"context"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// node is a worker that speaks the protocol on its own connection but replicates nothing. It reports each order as done at
// once. It neither reconnects nor retransmits.
type node struct {
	name, group string
	incarnation uint64
	acks        atomic.Int64

	sending sync.Mutex
	stream  weirv1.NodeSession_SessionClient

	mu          sync.Mutex
	seq, acked  uint64
	term, index uint64 // of the last complete orders
	placements  map[pair]*placement
	hashes      map[uint64]uint64 // of the running placements, by changefeed
	count       uint32
	lastAck     time.Time
	silence     time.Duration // the longest between two acks
}

type pair struct{ dispatcher, epoch uint64 }

type placement struct {
	changefeed       uint64
	start            *weirv1.Position
	counted, stopped bool
}

// hash is the set hash of docs/reference/protocol.md.
func (p pair) hash() uint64 {
	fold := func(a, b uint64) uint64 {
		hi, lo := bits.Mul64(a, b)
		return hi ^ lo
	}
	x := fold(p.dispatcher^0x6a09e667f3bcc909, 0xbb67ae8584caa73b)
	return fold(x^p.epoch, 0x3c6ef372fe94f82b) ^ fold(p.epoch+0xa54ff53a5f1d36f1, x|1)
}

// startNodes starts n more nodes, which run until the context ends.
func (w *weirCluster) startNodes(ctx context.Context, n int, leaseMS uint32) ([]*node, error) {
	return w.startNodesIn(ctx, "", n, leaseMS)
}

// startNodesIn starts workers of a group, or agents if that is empty.
func (w *weirCluster) startNodesIn(ctx context.Context, group string, n int, leaseMS uint32) ([]*node, error) {
	nodes := make([]*node, n)
	for i := range nodes {
		nodes[i] = &node{name: fmt.Sprintf("n%d", w.requests.Add(1)), placements: map[pair]*placement{}, hashes: map[uint64]uint64{}}
		if group != "" {
			nodes[i].name, nodes[i].group = group+"/"+nodes[i].name, group
		}
		if err := nodes[i].start(ctx, w, leaseMS); err != nil {
			return nil, fmt.Errorf("start node %s: %w", nodes[i].name, err)
		}
	}
	return nodes, nil
}

func (n *node) start(ctx context.Context, w *weirCluster, leaseMS uint32) error {
	conn, err := dial(w.addresses[w.leader])
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	sessions := weirv1.NewNodeSessionClient(conn)
	r, err := sessions.Register(ctx, &weirv1.RegisterRequest{
		Header: w.header(), Node: n.name, Group: n.group, LeaseMs: leaseMS, ClockClass: 1, Protocol: 1,
	})
	if err != nil {
		return err
	}
	w.learn(r.GetHeader())
	n.incarnation = r.GetIncarnation()
	n.stream, err = sessions.Session(ctx)
	if err != nil {
		return err
	}
	n.send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Hello{Hello: &weirv1.Hello{
		Cluster: r.GetCluster(), Node: n.name, Incarnation: n.incarnation, Protocol: 1,
	}}})
	go n.receive()
	go every(ctx, time.Duration(r.GetHeartbeatMs())*time.Millisecond, n.heartbeat)
	return nil
}

// every calls f periodically, with a random phase, until the context ends.
func every(ctx context.Context, period time.Duration, f func()) {
	time.Sleep(rand.N(period))
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	for ctx.Err() == nil {
		f()
		<-ticker.C
	}
}

func (n *node) send(m *weirv1.SessionRequest) {
	n.sending.Lock()
	defer n.sending.Unlock()
	_ = n.stream.Send(m) // a lost session shows as missing acknowledgements
}

func (n *node) heartbeat() {
	n.mu.Lock()
	n.seq++
	h := &weirv1.Heartbeat{
		Seq: n.seq, GateOpen: n.acked > 0, NewestAck: n.acked, OrdersTerm: n.term, OrdersIndex: n.index,
		HighestGeneration: n.incarnation >> 36, Dispatchers: n.count,
	}
	for changefeed, hash := range n.hashes {
		h.SetHash += hash
		if n.group == "" {
			h.Crews = append(h.Crews, &weirv1.Crew{ChangefeedId: changefeed, SetHash: hash, Minimum: &weirv1.Position{Ts: 1}})
		}
	}
	n.mu.Unlock()
	n.send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Heartbeat{Heartbeat: h}})
}

func (n *node) receive() {
	for {
		m, err := n.stream.Recv()
		if err != nil {
			return
		}
		for _, response := range n.handle(m) {
			n.send(response)
		}
	}
}

func (n *node) handle(m *weirv1.SessionResponse) (responses []*weirv1.SessionRequest) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch m := m.GetMessage().(type) {
	case *weirv1.SessionResponse_Ack:
		n.acked = max(n.acked, m.Ack.GetSeq())
		n.acks.Add(1)
		if !n.lastAck.IsZero() {
			n.silence = max(n.silence, time.Since(n.lastAck))
		}
		n.lastAck = time.Now()
	case *weirv1.SessionResponse_Orders:
		for reports := range slices.Chunk(n.execute(m.Orders), 500) {
			responses = append(responses, &weirv1.SessionRequest{Message: &weirv1.SessionRequest_Report{Report: &weirv1.Report{Reports: reports}}})
		}
	case *weirv1.SessionResponse_ReportAck:
		n.acknowledged(m.ReportAck)
	case *weirv1.SessionResponse_AskList:
		list := &weirv1.PairList{}
		for p := range n.placements {
			list.Pairs = append(list.Pairs, &weirv1.Pair{Dispatcher: p.dispatcher, Epoch: p.epoch})
		}
		responses = append(responses, &weirv1.SessionRequest{Message: &weirv1.SessionRequest_List{List: list}})
	}
	return responses
}

func (n *node) execute(orders *weirv1.Orders) (reports []*weirv1.PlacementReport) {
	for _, order := range orders.GetOrders() {
		key := pair{order.GetDispatcher(), order.GetEpoch()}
		p := n.placements[key]
		if p == nil {
			p = &placement{changefeed: order.GetWork().GetChangefeedId(), start: order.GetWork().GetStart()}
			n.placements[key] = p
		}
		report := &weirv1.PlacementReport{
			Placement: &weirv1.PlacementPosition{Dispatcher: key.dispatcher, Epoch: key.epoch}, What: weirv1.ReportKind_REPORT_KIND_RUNNING,
		}
		p.stopped = p.stopped || order.GetKind() == weirv1.OrderKind_ORDER_KIND_STOP
		if p.stopped {
			report.What, report.Placement.Position = weirv1.ReportKind_REPORT_KIND_STOPPED, p.start
		}
		reports = append(reports, report)
	}
	if !orders.GetMore() {
		n.term, n.index = orders.GetTerm(), orders.GetIndex()
	}
	return reports
}

func (n *node) acknowledged(ack *weirv1.ReportAck) {
	for _, r := range ack.GetPairs() {
		key := pair{r.GetPair().GetDispatcher(), r.GetPair().GetEpoch()}
		p, running := n.placements[key], r.GetWhat() == weirv1.ReportKind_REPORT_KIND_RUNNING
		if p != nil && p.counted != running {
			p.counted = running
			if running {
				n.hashes[p.changefeed] += key.hash()
				n.count++
			} else {
				n.hashes[p.changefeed] -= key.hash()
				n.count--
			}
		}
		if !running {
			delete(n.placements, key)
		}
	}
}

func (n *node) running() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return int(n.count)
}

// longestSilence returns the longest time without an ack since the previous call.
func (n *node) longestSilence() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	silence := max(n.silence, time.Since(n.lastAck))
	n.silence = 0
	return silence
}
