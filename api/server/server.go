package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/internal/audit"
	"github.com/weir-project/weir/api/internal/bounds"
	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/internal/gateway"
	"github.com/weir-project/weir/api/internal/history"
	"github.com/weir-project/weir/api/internal/quota"
	"github.com/weir-project/weir/api/internal/reach"
	"github.com/weir-project/weir/api/internal/rejections"
	"github.com/weir-project/weir/api/internal/wallclocks"
	"github.com/weir-project/weir/api/internal/watch"
	"github.com/weir-project/weir/api/internal/workertext"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/rpc/coordination"
	"github.com/weir-project/weir/internal/rpc/host"
)

const (
	maxReceive = bounds.MaxBytes
	maxSend    = conns.MaxMessage
	maxHeader  = 64 << 10 // as over HTTP
	// streamWorkers goroutines are reused for calls, which saves growing a new stack each time. Further calls get their own.
	streamWorkers = 256
)

// Server serves weir.v1. Its methods are safe for concurrent use.
type Server struct {
	weirv1.UnimplementedChangefeedsServer
	weirv1.UnimplementedGroupsServer
	weirv1.UnimplementedTablesServer
	weirv1.UnimplementedMonitoringServer
	weirv1.UnimplementedDispatchersServer
	weirv1.UnimplementedOperatorsServer
	weirv1.UnimplementedNodesServer
	weirv1.UnimplementedBarriersServer
	weirv1.UnimplementedClusterServer
	weirv1.UnimplementedExplainServer
	weirv1.UnimplementedHistoryServer
	weirv1.UnimplementedMembersServer
	weirv1.UnimplementedBackupsServer
	weirv1.UnimplementedChangesServer
	weirv1.UnimplementedOverviewServer
	weirv1.UnimplementedRevocationsServer
	weirv1.UnimplementedSchedulingServer
	weirv1.UnimplementedNodeSessionServer
	weirv1.UnimplementedSourcesServer
	weirv1.UnimplementedSinksServer
	weirv1.UnimplementedNodeTasksServer
	weirv1.UnimplementedVerificationsServer

	config  Config
	replica Backend
	leader  Leader
	limits  Limits
	peers   *conns.Pool
	// lanes carry forwarded calls, and workerLanes those of workers.
	lanes, workerLanes *lanes
	responseTypes      map[string]protoreflect.MessageType // by full method name
	health             *health.Server
	grpc               *recordingServer
	gateway            *gateway.Gateway // nil without HTTP

	permissions  map[string]permission
	streams      openStreams
	membersHash  atomic.Uint64
	sighting     atomic.Pointer[sighting]
	bounds       *bounds.Checker
	quotas       *quota.Table
	certificates *identity.Store // nil without TLS
	rejections   rejections.Table
	texts        workertext.Store
	teams        quota.Teams
	audit        *audit.Log
	clocks       *wallclocks.Clocks

	host        *host.Host
	coordinator coordination.Coordinator
	watches     *watch.Engine
	history     *history.Recorder
	evaluations *evaluations

	links   reach.Links
	demands reach.Demands
	// wantedLeader is set while a request waits in transferByAppeal.
	wantedLeader atomic.Pointer[fsm.ServerID]

	calls atomic.Int64 // unary calls and backups in flight
	// lastContactMS is the Unix time at which this process last had a leader, or 0.
	lastContactMS atomic.Int64
	// outOfFilesMS is the Unix time at which a connection could last not be accepted for lack of file descriptors, or 0.
	outOfFilesMS atomic.Int64
	// watchedAtStop says that watches were being served when the shutdown began. It is set before the host stops.
	watchedAtStop bool

	merging  sync.Mutex // see mutateMerged
	removing sync.Mutex // makes a removal's quorum check see the previous removal
	// addingShards is the turn of mutateWithinQuota.
	addingShards chan struct{}

	mu       sync.Mutex // guards sessions
	sessions map[*sessionHandle]struct{}
	hedges   map[string]bool // of the sessions
	terms    map[uint64]int  // the number of sessions in each

	relays relayRoutes
}

// New returns a server. Call [Server.Run] to start it.
func New(config Config) (*Server, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	dialing := conns.Config{Credentials: config.PeerCredentials, Dial: config.PeerDial}
	s := &Server{
		config: config, replica: config.Backend, leader: config.Leader, limits: config.Limits.withDefaults(),
		health: health.NewServer(),
		peers:  conns.New(dialing),
		quotas: quota.NewTable(), certificates: grpctls.StoreOf(config.Credentials),
		hedges: map[string]bool{}, sessions: map[*sessionHandle]struct{}{}, terms: map[uint64]int{},
		addingShards: make(chan struct{}, 1),
	}
	s.lanes, s.workerLanes = newLanes(s.peers, dialing, s.limits.Streams), newLanes(conns.New(dialing), dialing, s.limits.Streams)
	s.evaluations = newEvaluations(s.evaluateGroup)
	s.assemble()
	err := s.describeMethods()
	if err != nil {
		return nil, err
	}
	s.grpc = &recordingServer{Server: grpc.NewServer(s.options()...), guard: s.withIntake}
	weirv1.RegisterChangefeedsServer(s.grpc, s)
	weirv1.RegisterGroupsServer(s.grpc, s)
	weirv1.RegisterTablesServer(s.grpc, s)
	weirv1.RegisterMonitoringServer(s.grpc, s)
	weirv1.RegisterDispatchersServer(s.grpc, s)
	weirv1.RegisterOperatorsServer(s.grpc, s)
	weirv1.RegisterNodesServer(s.grpc, s)
	weirv1.RegisterBarriersServer(s.grpc, s)
	weirv1.RegisterClusterServer(s.grpc, s)
	weirv1.RegisterExplainServer(s.grpc, s)
	weirv1.RegisterHistoryServer(s.grpc, s)
	weirv1.RegisterMembersServer(s.grpc, s)
	weirv1.RegisterBackupsServer(s.grpc, s)
	weirv1.RegisterChangesServer(s.grpc, s)
	weirv1.RegisterOverviewServer(s.grpc, s)
	weirv1.RegisterRevocationsServer(s.grpc, s)
	weirv1.RegisterSchedulingServer(s.grpc, s)
	weirv1.RegisterNodeSessionServer(s.grpc, s)
	weirv1.RegisterVerificationsServer(s.grpc, s)
	weirv1.RegisterSourcesServer(s.grpc, s)
	weirv1.RegisterSinksServer(s.grpc, s)
	weirv1.RegisterNodeTasksServer(s.grpc, s)
	healthv1.RegisterHealthServer(s.grpc, s.health)
	reflection.Register(s.grpc)
	s.gateway, err = s.newGateway()
	if err != nil {
		return nil, err
	}
	s.certificates.OnRejection(s.connectionRejected)
	grpctls.Deny(config.Credentials, s.checkNotWithdrawn)
	s.syncWithLeadership()
	return s, nil
}

// assemble creates the parts to which the handlers delegate.
func (s *Server) assemble() {
	c := &s.config
	s.clocks = wallclocks.New(string(c.ID), c.Wall)
	c.Wall = func() int64 { return s.clocks.AgreedMS(clock.Wall()) }
	s.host = host.New(host.Config{
		ID: c.ID, Replica: s.replica, Leader: s.leader, Timers: c.Timers, Logger: c.Logger, Wall: c.Wall, Tick: c.Tick, Silent: s.silent,
	})
	s.audit = audit.New(c.Logger.Named("audit"), cmp.Or(c.ChangeLogger, c.Logger).Named("audit"))
	s.coordinator = c.Coordinator(coordination.Server{Host: s.host, MaxCommand: s.limits.Command, HeardAge: s.heardAge, Health: s.healthToProto})
	s.watches = watch.New(s.host, s.replica, s.limits.Watchers, s.limits.WatchBuffer)
	s.history = history.New(s.host, historySource{s}, c.HistoryDir)
}

func (s *Server) heardAge(inc fsm.Incarnation) (time.Duration, bool) {
	lease, _ := s.leader.Lease(inc)
	return lease.HeardAge, lease.Heard
}

func (s *Server) options() []grpc.ServerOption {
	creds := s.config.Credentials
	if creds == nil {
		creds = grpctls.New(nil, s.config.Logger)
	}
	return []grpc.ServerOption{
		grpc.Creds(s.quotas.Throttle(creds, s.connectionRejected)),
		grpc.ForceServerCodecV2(bounds.Codec()),
		grpc.InTapHandle(makeAbortable),
		grpc.MaxRecvMsgSize(maxReceive),
		grpc.MaxSendMsgSize(maxSend),
		grpc.MaxHeaderListSize(maxHeader),
		grpc.MaxConcurrentStreams(s.limits.Streams),
		grpc.NumStreamWorkers(streamWorkers),
		// With dynamic windows, gRPC would estimate the bandwidth with a ping and its response for every heartbeat.
		grpc.StaticStreamWindowSize(1 << 20),
		grpc.StaticConnWindowSize(4 << 20),
		grpc.ConnectionTimeout(grpctls.ExchangeTimeout),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}),
		grpc.UnaryInterceptor(s.interceptUnary),
		grpc.StreamInterceptor(s.interceptStream),
		grpc.WaitForHandlers(true),
	}
}

// Run serves until the context is done, and returns after all the server's goroutines have exited. Call it only once.
func (s *Server) Run(ctx context.Context) error {
	defer s.audit.Flush()
	defer s.lanes.close()
	defer s.workerLanes.close()
	defer s.watches.Wait()
	defer s.host.Wait()
	s.host.Detach(ctx, s.sweep)
	s.host.Detach(ctx, s.watchLinks)
	s.host.Detach(ctx, s.history.Run)
	defer s.startHTTP()()
	served := make(chan error, 1)
	go func() { served <- s.grpc.Serve(watchedListener{s.config.Listener, s}) }()
	monitored := make(chan struct{})
	go func() {
		defer close(monitored)
		s.monitor()
	}()
	var err error
	select {
	case <-ctx.Done():
		s.stop()
		err = <-served
		if errors.Is(err, grpc.ErrServerStopped) { // stopped before Serve started
			err = nil
		}
	case err = <-served:
		s.stop()
	}
	<-monitored
	if err != nil {
		return fmt.Errorf("serve the API on %s: %w", s.config.Listener.Addr(), err)
	}
	return nil
}

// stop shuts down gracefully, and aborts calls that are still in flight after Limits.Stop.
func (s *Server) stop() {
	s.watchedAtStop = s.watches.Active()
	s.host.Stop()
	s.health.Shutdown()
	s.endSessions(nil, func(uint64) bool { return true })
	s.relays.retain(s.follows)
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.grpc.GracefulStop()
	}()
	if !s.drained(done) {
		s.grpc.Stop()
		<-done
	}
}

// drained waits until done is closed, and returns false if the grace period ends first. A watcher that has stopped reading
// keeps its connection open for the whole period, although it loses nothing by being cut off. So if there were watchers, the
// wait ends soon after the last other call.
func (s *Server) drained(done <-chan struct{}) bool {
	timer, ticker := s.config.Timers.NewTimer(s.limits.Stop), s.config.Timers.NewTicker(host.SweepPeriod)
	defer timer.Stop()
	defer ticker.Stop()
	for idle := 0; idle < 2; { // the second period lets the last response reach the network
		select {
		case <-done:
			return true
		case <-timer.C():
			return false
		case <-ticker.C():
			idle++
			if !s.watchedAtStop || s.calls.Load() > 0 {
				idle = 0
			}
		}
	}
	return false
}

// monitor updates the health status and cancels sessions as leadership and leader contact change.
func (s *Server) monitor() {
	ticker := s.config.Timers.NewTicker(host.SweepPeriod)
	defer ticker.Stop()
	connect := s.config.Timers.NewTicker(connectPeriod)
	defer connect.Stop()
	for {
		select {
		case <-s.host.Stopped():
			return
		case <-connect.C():
			s.connectToMembers()
			s.audit.Sweep(clock.Wall())
		case <-ticker.C():
			if inContact, _ := s.replica.Contact(); inContact {
				s.lastContactMS.Store(s.clocks.OwnMS())
			}
			s.syncWithLeadership()
			s.watches.Age(host.SweepPeriod)
			s.streams.endUnauthorized()
		}
	}
}

// sweep starts the work that the leader derives from its state: cleanups, inspections and scheduled verifications.
func (s *Server) sweep(ctx context.Context) {
	ticker := s.config.Timers.NewTicker(host.SweepPeriod)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
		}
		if s.host.Stopping() {
			return
		}
		s.coordinator.Sweep(ctx)
	}
}

// Service names for gRPC health checks.
const (
	// HealthReady is SERVING while this server is the leader or in contact with it.
	HealthReady = "weir.v1.Operators"
	// HealthLeader is SERVING only on the leader.
	HealthLeader = "weir.leader"
)

func (s *Server) syncWithLeadership() {
	lead := s.host.Leadership()
	contact, _ := s.replica.Contact()
	s.setHealth(HealthReady, contact && (lead.Leading || (lead.Leader != "" && lead.Leader != s.config.ID)))
	s.setHealth(HealthLeader, contact && lead.Leading)
	serves := lead.Leading && s.leader.AcceptsSessions()
	if serves {
		s.hashMembers()
	}
	s.endSessions(session.ErrTermEnded, func(term uint64) bool { return !serves || lead.Term != term })
	s.relays.retain(s.follows)
}

func (s *Server) setHealth(name string, serving bool) {
	status := healthv1.HealthCheckResponse_NOT_SERVING
	if serving {
		status = healthv1.HealthCheckResponse_SERVING
	}
	s.health.SetServingStatus(name, status)
}
