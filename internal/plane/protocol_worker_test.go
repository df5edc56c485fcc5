package plane_test

import (
	"context"
	"crypto/rand"
	"math/bits"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/weir-project/weir/api/weirv1"
)

// protocolWorker is a worker written from docs/reference/protocol.md alone: generated messages, gRPC, and nothing of this project's
// runtime. Its sources and sinks are empty.
type protocolWorker struct {
	name     string
	sessions weirv1.NodeSessionClient
	nodes    weirv1.NodesClient
	conn     *grpc.ClientConn

	cluster     string
	incarnation uint64
	lease, beat time.Duration

	send sync.Mutex // of the stream

	mu       sync.Mutex
	seq      uint64
	sent     map[uint64]time.Time // when each heartbeat was sent
	acked    uint64
	deadline time.Time
	term     uint64    // the newest seen
	floor    [2]uint64 // older orders are rejected: term, index
	done     [2]uint64 // the latest orders applied
	held     map[protocolPair]*protocolPlacement
	closed   string // why the leader closed the session
}

type protocolPair struct{ dispatcher, epoch uint64 }

type protocolPlacement struct {
	work   *weirv1.Work
	counts bool // its running report has been acknowledged
	ended  bool
}

// pairHash is the section "The hash of a set".
func pairHash(dispatcher, epoch uint64) uint64 {
	fold := func(a, b uint64) uint64 {
		hi, lo := bits.Mul64(a, b)
		return hi ^ lo
	}
	x := fold(dispatcher^0x6a09e667f3bcc909, 0xbb67ae8584caa73b)
	return fold(x^epoch, 0x3c6ef372fe94f82b) ^ fold(epoch+0xa54ff53a5f1d36f1, x|1)
}

func newProtocolWorker(name, address string, dial func(context.Context, string) (net.Conn, error)) (*protocolWorker, error) {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(dial))
	if err != nil {
		return nil, err
	}
	return &protocolWorker{
		name: name, conn: conn, sessions: weirv1.NewNodeSessionClient(conn), nodes: weirv1.NewNodesClient(conn),
		sent: make(map[uint64]time.Time), held: make(map[protocolPair]*protocolPlacement),
	}, nil
}

func (w *protocolWorker) header(ctx context.Context) (*weirv1.RequestHeader, error) {
	now, err := w.nodes.ListNodes(ctx, &weirv1.ListNodesRequest{})
	if err != nil {
		return nil, err
	}
	return &weirv1.RequestHeader{RequestId: rand.Text(), RequestTimeMs: now.GetHeader().GetLogTimeMs(), By: w.name}, nil
}

func (w *protocolWorker) register(ctx context.Context) error {
	header, err := w.header(ctx)
	if err != nil {
		return err
	}
	r, err := w.sessions.Register(ctx, &weirv1.RegisterRequest{Header: header, Node: w.name, LeaseMs: 2000, ClockClass: 2, Protocol: 1})
	if err != nil {
		return err
	}
	w.cluster, w.incarnation = r.GetCluster(), r.GetIncarnation()
	w.lease, w.beat = time.Duration(r.GetLeaseMs())*time.Millisecond, time.Duration(r.GetHeartbeatMs())*time.Millisecond
	return nil
}

// session serves one session until the context ends or the stream breaks.
func (w *protocolWorker) session(ctx context.Context) error {
	stream, err := w.sessions.Session(ctx)
	if err != nil {
		return err
	}
	say := func(m *weirv1.SessionRequest) error {
		w.send.Lock()
		defer w.send.Unlock()
		return stream.Send(m)
	}
	hello := &weirv1.Hello{Cluster: w.cluster, Node: w.name, Incarnation: w.incarnation, Protocol: 1}
	if err := say(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Hello{Hello: hello}}); err != nil {
		return err
	}
	broken := make(chan error, 1)
	go func() {
		for {
			m, err := stream.Recv()
			if err == nil {
				err = w.handle(m, say)
			}
			if err != nil {
				broken <- err
				return
			}
		}
	}()
	beats := time.NewTicker(w.beat)
	defer beats.Stop()
	for {
		if err := say(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Heartbeat{Heartbeat: w.heartbeat()}}); err != nil {
			return err
		}
		if r := w.reports(); r != nil { // retransmitted until acknowledged
			if err := say(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Report{Report: r}}); err != nil {
				return err
			}
		}
		select {
		case err := <-broken:
			return err
		case <-beats.C:
		}
	}
}

// beats returns the number of heartbeats sent.
func (w *protocolWorker) beats() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seq
}

func (w *protocolWorker) heartbeat() *weirv1.Heartbeat {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seq++
	w.sent[w.seq] = time.Now()
	h := &weirv1.Heartbeat{
		Seq: w.seq, GateOpen: time.Now().Before(w.deadline), NewestAck: w.acked, OrdersTerm: w.done[0], OrdersIndex: w.done[1],
		HighestGeneration: w.incarnation >> 36,
	}
	crews := make(map[uint64]*weirv1.Crew)
	for p, placement := range w.held {
		if !placement.counts {
			continue
		}
		hash := pairHash(p.dispatcher, p.epoch)
		h.SetHash += hash
		h.Dispatchers++
		feed := placement.work.GetChangefeedId()
		if crews[feed] == nil {
			crews[feed] = &weirv1.Crew{ChangefeedId: feed, Minimum: placement.work.GetStart()}
			h.Crews = append(h.Crews, crews[feed])
		}
		crews[feed].SetHash += hash
	}
	return h
}

func (w *protocolWorker) handle(m *weirv1.SessionResponse, say func(*weirv1.SessionRequest) error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch m := m.GetMessage().(type) {
	case *weirv1.SessionResponse_Ack:
		w.ack(m.Ack)
	case *weirv1.SessionResponse_Orders:
		w.obey(m.Orders)
	case *weirv1.SessionResponse_ReportAck:
		w.acknowledged(m.ReportAck)
	case *weirv1.SessionResponse_AskList:
		list := &weirv1.PairList{}
		for p := range w.held {
			list.Pairs = append(list.Pairs, &weirv1.Pair{Dispatcher: p.dispatcher, Epoch: p.epoch})
		}
		return say(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_List{List: list}})
	case *weirv1.SessionResponse_Close:
		w.closed = m.Close.GetReason()
	}
	return nil
}

func (w *protocolWorker) ack(a *weirv1.Ack) {
	if a.GetTerm() < w.term || a.GetSeq() <= w.acked {
		return
	}
	w.term, w.acked = a.GetTerm(), a.GetSeq()
	if end := w.sent[a.GetSeq()].Add(w.lease); end.After(w.deadline) && time.Now().Before(end) {
		w.deadline = end
	}
}

func (w *protocolWorker) obey(o *weirv1.Orders) {
	at := [2]uint64{o.GetTerm(), o.GetIndex()}
	if at[0] < w.floor[0] || at[1] < w.floor[1] {
		return
	}
	w.floor, w.term = at, max(w.term, at[0])
	for _, order := range o.GetOrders() {
		p := protocolPair{order.GetDispatcher(), order.GetEpoch()}
		known := w.held[p]
		switch {
		case order.GetKind() == weirv1.OrderKind_ORDER_KIND_START && known == nil:
			w.held[p] = &protocolPlacement{work: order.GetWork()}
		case order.GetKind() == weirv1.OrderKind_ORDER_KIND_STOP && known == nil:
			w.held[p] = &protocolPlacement{ended: true}
		case order.GetKind() == weirv1.OrderKind_ORDER_KIND_STOP:
			known.ended = true
		}
	}
	if !o.GetMore() {
		w.done = at
	}
}

// reports returns the unacknowledged reports. No placement starts before the lease is granted.
func (w *protocolWorker) reports() *weirv1.Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := &weirv1.Report{}
	for p, placement := range w.held {
		at := &weirv1.PlacementPosition{Dispatcher: p.dispatcher, Epoch: p.epoch}
		switch {
		case placement.ended:
			r.Reports = append(r.Reports, &weirv1.PlacementReport{Placement: at, What: weirv1.ReportKind_REPORT_KIND_STOPPED})
		case !placement.counts && time.Now().Before(w.deadline):
			r.Reports = append(r.Reports, &weirv1.PlacementReport{Placement: at, What: weirv1.ReportKind_REPORT_KIND_RUNNING})
		}
	}
	if len(r.GetReports()) == 0 {
		return nil
	}
	return r
}

func (w *protocolWorker) acknowledged(a *weirv1.ReportAck) {
	for _, r := range a.GetPairs() {
		p := protocolPair{r.GetPair().GetDispatcher(), r.GetPair().GetEpoch()}
		switch placement := w.held[p]; {
		case placement == nil:
		case r.GetWhat() == weirv1.ReportKind_REPORT_KIND_RUNNING:
			placement.counts = true
		case placement.ended:
			delete(w.held, p)
			w.floor = [2]uint64{max(w.floor[0], a.GetTerm()), max(w.floor[1], a.GetIndex())}
		}
	}
}

// writable is the lease check that precedes every write.
func (w *protocolWorker) writable() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().Before(w.deadline)
}

// goodbye deregisters and reports each placement's position.
func (w *protocolWorker) goodbye(ctx context.Context, at *weirv1.Position) error {
	header, err := w.header(ctx)
	if err != nil {
		return err
	}
	bye := &weirv1.GoodbyeRequest{Header: header, Node: w.name, Incarnation: w.incarnation}
	w.mu.Lock()
	for p := range w.held {
		bye.Stopped = append(bye.Stopped, &weirv1.PlacementPosition{Dispatcher: p.dispatcher, Epoch: p.epoch, Position: at})
	}
	w.mu.Unlock()
	_, err = w.sessions.Goodbye(ctx, bye)
	return err
}
