package conformance

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

const (
	clusterID       = "conformance-cluster"
	shardCount      = 4
	firstGeneration = 29_000_000
)

// cluster plays the servers for one worker. By default it behaves like a healthy leader. A check changes its fields under mu.
type cluster struct {
	weirv1.UnimplementedNodeSessionServer
	weirv1.UnimplementedGroupsServer
	weirv1.UnimplementedClusterServer
	weirv1.UnimplementedMembersServer

	// inOrder runs a function under mu, at the present point of the worker's output. The caller must not hold mu.
	inOrder func(func())

	mu sync.Mutex
	ledger
	ownerWatch
	barrier

	// What the cluster does.
	withholdsAcks, withholdsReportAcks bool
	rejections                         []error // of the next registrations
	generation, term, index            uint64
	ackTerm                            uint64 // replaces term in acks
	elapsed                            time.Duration
	clockRate                          float64 // of the leader's clock; replaces elapsed
	nextHeartbeat                      time.Duration
	shortensLease, deniesFailsafe      bool
	handsOver                          bool   // to the successors of a leaving worker
	count                              uint32 // of the group; 0 if it does not exist
	sessionError                       error  // fails every new session
	sessionClose                       string // the reason that rejects every new session
	servers                            [2]server
	members                            int // how many of the servers are listed

	// What has happened.
	registrations []*weirv1.RegisterRequest
	registeredAt  []time.Time
	refusedAt     []time.Time // of each rejected session
	incarnation   uint64      // 0 while none is live
	lease         time.Duration
	sessions      int
	outbox        chan *weirv1.SessionResponse // of the latest session
	heartbeats    []heartbeat                  // of the incarnation
	renewedAt     time.Time                    // the arrival of the newest heartbeat with a valid ack
	reports       []*weirv1.PlacementReport
	lists         []*weirv1.PairList
	goodbyes      int
	lateGoodbyes  int // for incarnations that had ended
	failsafeLimit time.Duration
	route         route // of the latest session
	listedMembers int   // in the latest response
	handshakes    int
	exit          *weirv1.ReportExitRequest
}

type heartbeat struct {
	*weirv1.Heartbeat

	arrived time.Time
}

func newCluster() *cluster {
	return &cluster{
		placements: map[uint64]*placement{}, generation: firstGeneration, term: 5, index: 1000, count: shardCount, members: 1,
	}
}

func (c *cluster) register(server *grpc.Server) {
	weirv1.RegisterNodeSessionServer(server, c)
	weirv1.RegisterGroupsServer(server, c)
	weirv1.RegisterClusterServer(server, c)
	weirv1.RegisterMembersServer(server, c)
}

func rejection(code codes.Code, reason, class string) error {
	facts := map[string]string{"class": class}
	if class == "rejected" { // the index marks a verdict of the state machine, which also settles earlier attempts
		facts["index"] = "1"
	}
	s, err := status.New(code, "the conformance test rejects this request").
		WithDetails(&errdetails.ErrorInfo{Reason: reason, Domain: "weir", Metadata: facts})
	if err != nil {
		return err
	}
	return s.Err()
}

// GetStatus implements weirv1.ClusterServer. Clients call it for the time of their requests.
func (*cluster) GetStatus(context.Context, *weirv1.GetStatusRequest) (*weirv1.GetStatusResponse, error) {
	return &weirv1.GetStatusResponse{Header: &weirv1.ResponseHeader{}}, nil
}

// GetGroup implements weirv1.GroupsServer.
func (c *cluster) GetGroup(context.Context, *weirv1.GetGroupRequest) (*weirv1.GetGroupResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.count == 0 {
		return nil, unknownGroup()
	}
	return &weirv1.GetGroupResponse{Group: &weirv1.Group{Name: Group, Count: c.count, Status: weirv1.GroupStatus_GROUP_STATUS_RUNNING}}, nil
}

// CreateGroup implements weirv1.GroupsServer.
func (c *cluster) CreateGroup(_ context.Context, r *weirv1.CreateGroupRequest) (*weirv1.CreateGroupResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.count != 0 {
		return nil, rejection(codes.AlreadyExists, fsm.GroupExists.String(), "rejected")
	}
	c.count = r.GetCount()
	return &weirv1.CreateGroupResponse{}, nil
}

// ReportExit implements weirv1.NodeSessionServer.
func (c *cluster) ReportExit(_ context.Context, r *weirv1.ReportExitRequest) (*weirv1.ReportExitResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.exit = r
	return &weirv1.ReportExitResponse{}, nil
}

// Register implements weirv1.NodeSessionServer.
func (c *cluster) Register(_ context.Context, r *weirv1.RegisterRequest) (response *weirv1.RegisterResponse, err error) {
	c.inOrder(func() {
		c.registrations = append(c.registrations, r)
		c.registeredAt = append(c.registeredAt, time.Now())
		c.checkRegistration(r)
		if len(c.rejections) > 0 {
			err, c.rejections = c.rejections[0], c.rejections[1:]
			return
		}
		c.barAll("after its worker had registered again", 1)
		c.incarnation = c.generation<<fsm.SequenceBits + uint64(len(c.registrations))
		c.heartbeats, c.outbox = nil, nil
		response = &weirv1.RegisterResponse{
			Cluster: clusterID, Incarnation: c.incarnation, LeaseMs: r.GetLeaseMs(), TickMs: 50, HeartbeatMs: r.GetLeaseMs() / 10, Group: Group,
			Barriers: r.GetBarriers() != weirv1.BarrierSupport_BARRIER_SUPPORT_UNSPECIFIED,
		}
		if c.shortensLease {
			response.LeaseMs -= r.GetLeaseMs() / 5
		}
		if !c.deniesFailsafe {
			response.FailsafeMs = r.GetFailsafeMs()
		}
		c.lease = time.Duration(response.GetLeaseMs()) * time.Millisecond
		c.failsafeLimit = time.Duration(response.GetFailsafeMs()) * time.Millisecond
	})
	return response, err
}

func (c *cluster) checkRegistration(r *weirv1.RegisterRequest) {
	switch id := r.GetHeader().GetRequestId(); {
	case r.GetGroup() != Group || !strings.HasPrefix(r.GetNode(), Group+"/"):
		c.violate("the worker must register in the group %s, as %[1]s/NAME", Group)
	case r.GetProtocol() != 1 || (r.GetClockClass() != 1 && r.GetClockClass() != 2):
		c.violate("a registration needs the protocol 1, and the clock class 1 or 2")
	case id == "" || len(id) > 58:
		c.violate("a registration needs a request id of at most 58 bytes")
	case r.GetLeaseMs() < 1000 || r.GetLeaseMs() > 30_000:
		c.violate("this test needs a lease from 1 to 30 s; ask for 2 s")
	}
}

// Goodbye implements weirv1.NodeSessionServer.
func (c *cluster) Goodbye(_ context.Context, r *weirv1.GoodbyeRequest) (_ *weirv1.GoodbyeResponse, err error) {
	c.inOrder(func() {
		if r.GetIncarnation() != c.incarnation {
			c.lateGoodbyes++
			err = rejection(codes.FailedPrecondition, fsm.StaleIncarnation.String(), "rejected")
			return
		}
		c.goodbyes++
		c.barAll("after its worker's Goodbye", 0)
	})
	return &weirv1.GoodbyeResponse{}, err
}

// Session implements weirv1.NodeSessionServer.
func (c *cluster) Session(stream weirv1.NodeSession_SessionServer) error {
	if err := c.admit(stream.Context()); err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	outbox := make(chan *weirv1.SessionResponse, 10_000)
	header, err := c.open(first.GetHello(), c.routeOf(stream.Context()), outbox)
	if err != nil {
		return err
	}
	if header != nil {
		if err := stream.SendHeader(header); err != nil {
			return err
		}
		go c.receive(stream, first.GetHello().GetIncarnation())
	}
	for {
		select {
		case <-stream.Context().Done():
			return nil
		case m := <-outbox:
			if err := stream.Send(m); err != nil || m.GetClose() != nil {
				return err
			}
		}
	}
}

func closing(reason string) *weirv1.SessionResponse {
	return &weirv1.SessionResponse{Message: &weirv1.SessionResponse_Close{Close: &weirv1.Close{Reason: reason, Text: "a check ends the session"}}}
}

// open returns a header if it accepts the session.
func (c *cluster) open(hello *weirv1.Hello, from route, outbox chan *weirv1.SessionResponse) (metadata.MD, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if hello.GetCluster() != clusterID || hello.GetProtocol() != 1 {
		c.violate("a session must begin with a Hello that has the registration's cluster and the protocol 1")
	}
	header, refusal := c.sessionHeader(from)
	switch {
	case c.sessionError != nil:
		return nil, c.sessionError
	case c.sessionClose != "":
		refusal = closing(c.sessionClose)
	case hello.GetIncarnation() != c.incarnation:
		refusal = closing(fsm.StaleIncarnation.String())
	}
	if refusal != nil {
		c.refusedAt = append(c.refusedAt, time.Now())
		outbox <- refusal
		return nil, nil
	}
	c.send(closing("REPLACED"))
	c.outbox = outbox
	c.route = from
	c.sessions++
	return header, nil
}

// send requires mu. Like a network, it loses a message that has no session.
func (c *cluster) send(m *weirv1.SessionResponse) {
	select {
	case c.outbox <- m:
	default:
	}
}

func (c *cluster) receive(stream weirv1.NodeSession_SessionServer, incarnation uint64) {
	for {
		m, err := stream.Recv()
		if err != nil {
			return
		}
		c.inOrder(func() {
			switch {
			case incarnation != c.incarnation:
			case m.GetHeartbeat() != nil:
				c.onHeartbeat(m.GetHeartbeat())
			case m.GetReport() != nil:
				c.onReports(m.GetReport().GetReports())
			case m.GetBarrierReports() != nil:
				c.onBarrierReports(m.GetBarrierReports())
			case m.GetList() != nil:
				c.lists = append(c.lists, m.GetList())
			}
		})
	}
}

func (c *cluster) onHeartbeat(h *weirv1.Heartbeat) {
	if h.GetSeq() == 0 || slices.ContainsFunc(c.heartbeats, func(old heartbeat) bool { return old.GetSeq() == h.GetSeq() }) {
		c.violate("the heartbeat number %d is not new; count from 1, and across sessions", h.GetSeq())
	}
	c.heartbeats = append(c.heartbeats, heartbeat{h, time.Now()})
	if !c.withholdsAcks {
		c.acknowledge(c.heartbeats[len(c.heartbeats)-1])
	}
}

func (c *cluster) acknowledge(h heartbeat) {
	ack := &weirv1.Ack{
		Seq: h.GetSeq(), Term: c.term, Index: c.index, ElapsedNs: uint64(c.elapsed),
		HandingOver: c.handsOver && h.GetLeaving(), MembersHash: uint64(c.members), NextHeartbeatMs: uint32(c.nextHeartbeat.Milliseconds()),
	}
	if c.clockRate != 0 && len(c.heartbeats) > 1 { // the worker's own interval encloses the one between these arrivals
		ack.ElapsedNs = uint64(c.clockRate * float64(h.arrived.Sub(c.heartbeats[len(c.heartbeats)-2].arrived)))
	}
	if c.ackTerm != 0 {
		ack.Term = c.ackTerm
	} else if h.arrived.After(c.renewedAt) {
		c.renewedAt = h.arrived
	}
	c.send(&weirv1.SessionResponse{Message: &weirv1.SessionResponse_Ack{Ack: ack}})
}

func (c *cluster) onReports(reports []*weirv1.PlacementReport) {
	for _, r := range reports {
		c.reports = append(c.reports, r)
		p := c.placements[r.GetPlacement().GetEpoch()]
		if p == nil { // the report of a warm-up gets no ack
			continue
		}
		if isFinal(r) {
			p.bar("after its final report, when a successor may already run", 0)
		}
		if !c.withholdsReportAcks {
			c.acknowledgeReport(r.GetPlacement().GetEpoch(), r.GetWhat())
		}
	}
}

func isFinal(r *weirv1.PlacementReport) bool {
	return r.GetWhat() == weirv1.ReportKind_REPORT_KIND_STOPPED || r.GetWhat() == weirv1.ReportKind_REPORT_KIND_START_FAILED
}

func (c *cluster) acknowledgeReport(token uint64, what weirv1.ReportKind) {
	c.index++
	pair := &weirv1.ReportedPair{Pair: &weirv1.Pair{Dispatcher: c.dispatcherOf(token), Epoch: token}, What: what}
	ack := &weirv1.ReportAck{Term: c.term, Index: c.index, Pairs: []*weirv1.ReportedPair{pair}}
	c.send(&weirv1.SessionResponse{Message: &weirv1.SessionResponse_ReportAck{ReportAck: ack}})
}

// dispatcherOf derives a dispatcher's id from its shard's name, which is one digit.
func (c *cluster) dispatcherOf(token uint64) uint64 {
	if p := c.placements[token]; p != nil {
		return uint64(p.shard[0])
	}
	return 0
}

// newToken returns a token for a shard. It is odd, so that it does not survive a floating-point number.
func (c *cluster) newToken(shard string) uint64 {
	token := c.generation<<fsm.SequenceBits + 1001 + 2*uint64(len(c.placements))
	c.placements[token] = &placement{shard: shard}
	return token
}

func (c *cluster) order(kind weirv1.OrderKind, token, term, index uint64) {
	o := &weirv1.Order{Kind: kind, Dispatcher: c.dispatcherOf(token), Epoch: token, Operator: token - 1}
	if kind == weirv1.OrderKind_ORDER_KIND_START {
		o.Work = c.work(c.placements[token].shard)
	}
	c.sendOrders(&weirv1.Orders{Term: term, Index: index, Orders: []*weirv1.Order{o}})
}

func (c *cluster) work(shard string) *weirv1.Work {
	return &weirv1.Work{Group: Group, Changefeed: Group, ChangefeedId: 1, Shard: shard, ShardCount: c.count, Barrier: c.startNotice}
}

func (c *cluster) sendOrders(orders *weirv1.Orders) {
	c.send(&weirv1.SessionResponse{Message: &weirv1.SessionResponse_Orders{Orders: orders}})
}

// countReports counts the running or the final reports of a token.
func (c *cluster) countReports(token uint64, final bool) (n int) {
	for _, r := range c.reports {
		if r.GetPlacement().GetEpoch() == token && isFinal(r) == final {
			n++
		}
	}
	return n
}

// lastHeartbeat returns nil before the first.
func (c *cluster) lastHeartbeat() *weirv1.Heartbeat {
	if len(c.heartbeats) == 0 {
		return nil
	}
	return c.heartbeats[len(c.heartbeats)-1].Heartbeat
}
