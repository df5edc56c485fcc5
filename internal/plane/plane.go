package plane

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/dispatcher/coordinator"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/base/version"
	"github.com/weir-project/weir/leader"
	"github.com/weir-project/weir/raftnode"
)

// Config holds the dependencies of one control-plane server.
type Config struct {
	// Raft describes the replica; Clock, Timers, Logger, Lead, Forward and Appends are filled in here.
	Raft raftnode.Config
	// HistoryDir holds the history files; empty: no history is recorded.
	HistoryDir string
	// Join lists gRPC addresses of the cluster that a server with an empty data directory joins.
	Join []string
	// Open opens the replica: raftnode.Open, or another one in tests.
	Open func(raftnode.Config) (*raftnode.Node, error)
	// TLS secures Raft and the API; nil: plaintext.
	TLS *identity.Store
	// Listener accepts API calls. PeerDial connects to other servers' APIs; nil means TCP.
	Listener net.Listener
	PeerDial func(ctx context.Context, address string) (net.Conn, error)
	// HTTP is optional. The caller closes its listener if New fails.
	HTTP   server.HTTPConfig
	Clock  clock.Clock
	Timers clock.Timers
	Timing fence.Timing
	Wall   func() int64
	Logger hclog.Logger
	// ChangeLogger is optional; see server.Config.
	ChangeLogger hclog.Logger
}

// Plane is one control-plane server: the replica, the leader's control loop and the API.
type Plane struct {
	Node    *raftnode.Node
	Leader  *leader.Leader
	API     *server.Server
	log     hclog.Logger
	timing  fence.Timing
	timers  clock.Timers
	failed  chan error    // the join was rejected, or the control loop has failed and only a restart helps
	stopped chan struct{} // closed when Run returns
	joinVia client.Config
}

// New opens and wires the components without starting them. On error it closes them, and the listener.
func New(cfg Config) (*Plane, error) {
	p := &Plane{log: cfg.Logger, timing: cfg.Timing, timers: cfg.Timers, failed: make(chan error, 1), stopped: make(chan struct{})}
	appends := fence.NewAppends()
	replica := &replica{admissions: admissionLogger{cfg.Logger.Named("admission")}}
	leader, err := leader.New(leader.Config{
		Proposer: replica, Viewer: replica, Appends: appends, Clock: cfg.Clock, Timers: cfg.Timers, Timing: cfg.Timing,
		Checker:       taskChecker{p},
		Confirm:       func(ctx context.Context, term uint64) error { return p.Node.Confirm(ctx, term) },
		HasQuorum:     func() bool { return p.Node.HasQuorum() },
		SinceBulk:     func() time.Duration { return p.Node.SinceBulk() },
		Changed:       func() <-chan struct{} { return p.Node.Changed() },
		StepDown:      func(reason string) { p.Node.StepDown(reason) },
		LeaderAddress: func() string { return p.Node.LeaderHint().GRPCAddress },
		LastLag:       func(changefeed string) (int64, int64, bool) { return p.API.LastLag(changefeed) },
		WallMS:        cfg.Wall, Logger: cfg.Logger.Named("control"),
	})
	if err != nil {
		return nil, errors.Join(err, cfg.Listener.Close())
	}
	p.Leader = leader
	var api atomic.Pointer[server.Server]
	raft := cfg.Raft
	raft.Clock, raft.Timers, raft.Logger, raft.Appends, raft.Wall = cfg.Clock, cfg.Timers, cfg.Logger, appends, cfg.Wall
	raft.Lead, raft.Prefix, raft.TLS = p.lead, leader.PendingTicks, cfg.TLS
	raft.Join = len(cfg.Join) > 0
	raft.CommitPatience = leader.CommitPatience
	p.joinVia = client.Config{
		Addresses: cfg.Join, By: string(raft.ID), Call: joinAttempt, Timers: cfg.Timers, Dial: cfg.PeerDial,
		Credentials: grpctls.New(cfg.TLS, nil),
	}
	raft.Forward = func(ctx context.Context, proposal fsm.Proposal) (fsm.Verdict, error) {
		return api.Load().Forward(ctx, proposal) // only a running replica forwards, and by then api is set
	}
	raft.Applied = func(entry fsm.Entry, verdicts []fsm.Verdict) {
		if s := api.Load(); s != nil {
			s.Applied(entry, verdicts)
		}
	}
	raft.Prober = apiProber{api: &api}
	p.Node, err = cfg.Open(raft)
	if err != nil {
		return nil, errors.Join(err, cfg.Listener.Close())
	}
	replica.Node = p.Node
	p.API, err = server.New(server.Config{
		ID: raft.ID, Listener: cfg.Listener, HTTP: cfg.HTTP, PeerDial: cfg.PeerDial, Backend: replica, Leader: leader,
		Coordinator: coordinator.New, Timers: cfg.Timers, HistoryDir: cfg.HistoryDir,
		Logger: cfg.Logger.Named("api"), ChangeLogger: cmp.Or(cfg.ChangeLogger, cfg.Logger).Named("api"), Wall: cfg.Wall,
		Tick: cfg.Timing.Tick, Heartbeat: cfg.Timing.Heartbeat, Version: version.String(),
		Credentials: grpctls.New(cfg.TLS, cfg.Logger.Named("api")), PeerCredentials: grpctls.New(cfg.TLS, nil),
	})
	if err != nil {
		return nil, errors.Join(err, p.Node.Close(), cfg.Listener.Close())
	}
	api.Store(p.API)
	return p, nil
}

// InContact reports whether this server leads, or is in contact with the leader.
func (p *Plane) InContact() bool {
	ok, _ := p.Node.Contact()
	return ok
}

// lead runs the control loop for one leader term.
func (p *Plane) lead(ctx context.Context, term uint64) {
	if !p.awaitMinLevel(ctx) {
		return
	}
	err := p.Leader.Run(ctx, term)
	if stuck, ok := errors.AsType[*leader.StuckError](err); ok {
		p.log.Error("a leader loop is stuck", "term", term, "loop", stuck.Loop, "for", stuck.For, "goroutines", goroutineStacks())
		go p.exitIfStillStuck(stuck)
	}
	if err == nil || ctx.Err() != nil {
		return
	}
	p.log.Warn("the leader's loop ended", "term", term, "error", err)
	otherVoter := func(m raftnode.Member) bool { return m.Voter && m.ID != p.Node.ID() }
	if !slices.ContainsFunc(p.Node.Membership(), otherVoter) { // only a restart begins a new term
		p.fail(&raftnode.FaultError{Cause: raftnode.FaultLeadership, What: "the control loop failed", Err: err, Advice: "restart the server"})
	}
	p.Node.StepDown("the leader's loop ended: " + err.Error())
	<-ctx.Done()
}

// awaitMinLevel waits until the replica has raised the feature level to [fsm.MinLevel], whose rules the control loop relies on. It
// returns false if the term ends first. No lease is renewed or expired meanwhile, which is as safe as having no leader.
func (p *Plane) awaitMinLevel(ctx context.Context) bool {
	for {
		changed := p.Node.Changed()
		if view, _, ok := p.Node.Local(); ok && view.Meta().Level >= fsm.MinLevel {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

func (p *Plane) fail(err error) {
	select {
	case p.failed <- err:
	default: // the first failure is reported
	}
}

// Run serves until the context ends or the server fails, and returns when everything has stopped.
//
// The replica stops before the API, and transfers leadership as it does. In the other order, one slow client could delay the
// API's shutdown for longer than a lease. This server would still lead meanwhile, but no node could renew its lease with it.
func (p *Plane) Run(ctx context.Context) error {
	defer close(p.stopped)
	var joining sync.WaitGroup
	defer joining.Wait()
	apiCtx, stopAPI := context.WithCancel(context.WithoutCancel(ctx))
	defer stopAPI()
	nodeCtx, stopNode := context.WithCancel(ctx)
	defer stopNode()
	apiDone, nodeDone := make(chan error, 1), make(chan error, 1)
	go func() { apiDone <- p.API.Run(apiCtx) }()
	go func() { nodeDone <- p.Node.Run(nodeCtx) }()
	joining.Go(func() {
		if err := p.join(nodeCtx); err != nil {
			p.fail(err)
		}
	})

	var apiErr, nodeErr error
	select {
	case err := <-p.failed:
		stopNode()
		nodeErr = errors.Join(err, <-nodeDone)
		stopAPI()
		apiErr = <-apiDone
	case apiErr = <-apiDone:
		stopNode()
		nodeErr = <-nodeDone
	case nodeErr = <-nodeDone:
		stopAPI()
		apiErr = <-apiDone
	}
	return errors.Join(nodeErr, apiErr)
}
