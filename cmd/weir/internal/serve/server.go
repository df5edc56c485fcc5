package serve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/metrics"
	"github.com/weir-project/weir/internal/plane"
	"github.com/weir-project/weir/raftnode"
)

// Server runs a control-plane server and its embedded agent, if any, until ctx is canceled or either fails. Cancellation
// starts a graceful shutdown with a leadership transfer.
func Server(ctx context.Context, cfg ServerConfig) error {
	lease := cfg.Lease
	// Each node registers its own lease, and the leader has to serve them all. A short --lease on the server must therefore
	// not shorten the leader's periods and timeouts.
	if lease != 0 {
		lease = fence.Timing{Lease: lease}.TimeoutLease()
	}
	timing, err := timingOf(cfg.Profile, lease, cfg.TimingMultiplier)
	if err != nil {
		return err
	}
	if n := cfg.TrailingLogs; n != 0 && n < raftnode.MinTrailingLogs {
		return fmt.Errorf("--trailing-logs %d: keep at least %d, or a follower whose responses were lost may need compacted entries",
			n, raftnode.MinTrailingLogs)
	}
	logger := cfg.Log.Logger("server")
	if timing.PausesAtLeaderChange() {
		logger.Warn("writers may pause while the leader changes, unless the leases of all agents and workers are longer than a change may take",
			"lease", timing.Lease, "change", timing.NeededForLeaderChange())
	}
	sec, err := cfg.security(logger)
	if err != nil {
		return err
	}
	defer sec.store.Close()
	exported, stopMetrics, err := startExporter(cfg.MetricsAddress, sec, cfg.Log)
	if err != nil {
		return err
	}
	defer stopMetrics()
	probes, stopProbes, err := startProbes(cfg.HealthAddress, logger)
	if err != nil {
		return err
	}
	defer stopProbes()
	web, closeWeb, err := cfg.listenHTTP(sec)
	if err != nil {
		return err
	}
	defer closeWeb()
	listener, err := sec.listen("the gRPC address", cfg.GRPCAddress)
	if err != nil {
		return err
	}
	p, err := plane.New(plane.Config{
		Raft: cfg.raft(), Join: cfg.Join, Open: openReplica, Listener: listener, Clock: clock.System(), Timers: alignedTimers{origin: time.Now()},
		Timing: timing, Wall: wallMS, Logger: logger, TLS: sec.store, HTTP: web, HistoryDir: filepath.Join(cfg.DataDir, "history"),
		ChangeLogger: cfg.Log.Unfiltered("server"),
	})
	if err != nil {
		return err
	}
	exported.add(metrics.Server(p, timing))
	logger.Info("serving", "id", cfg.ID, "grpc", cfg.GRPCAddress, "raft", cfg.RaftAddress, "data", cfg.DataDir)
	defer probes.follow(ctx, p.InContact)()
	defer notifyReady(ctx, logger)()
	if cfg.Agent == nil {
		return p.Run(ctx)
	}
	agent := *cfg.Agent
	agent.metrics, agent.store = exported, sec.store
	agent.contact = p.InContact
	return runCombined(ctx, p.Run, func(ctx context.Context) error { return Agent(ctx, agent) })
}

// openReplica opens the Raft replica with less frequent garbage collection. Nearly everything that loading a snapshot
// allocates stays live, so collecting meanwhile would only slow the start.
func openReplica(cfg raftnode.Config) (*raftnode.Node, error) {
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	return raftnode.Open(cfg)
}

// runCombined runs a server and its embedded agent. On graceful shutdown the agent stops first, because it needs a server to
// deregister. If either fails, the other is stopped.
func runCombined(ctx context.Context, server, agent func(context.Context) error) error {
	serverCtx, stopServer := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServer()
	agentCtx, stopAgent := context.WithCancel(ctx)
	defer stopAgent()
	serverDone, agentDone := make(chan error, 1), make(chan error, 1)
	go func() { serverDone <- server(serverCtx) }()
	go func() { agentDone <- agent(agentCtx) }()
	select {
	case err := <-agentDone:
		stopServer()
		return errors.Join(err, <-serverDone)
	case err := <-serverDone:
		stopAgent()
		return errors.Join(err, <-agentDone)
	}
}

func (cfg *ServerConfig) raft() raftnode.Config {
	peers := make([]raftnode.Peer, 0, len(cfg.Peers))
	announced := cfg.GRPCAddress
	for _, p := range cfg.Peers {
		peers = append(peers, raftnode.Peer{ID: fsm.ServerID(p.ID), RaftAddress: p.RaftAddress})
		if p.ID == cfg.ID { // the advertised address may differ from the listen address
			announced = p.GRPCAddress
		}
	}
	return raftnode.Config{
		ID: fsm.ServerID(cfg.ID), Cluster: cfg.Cluster, ClusterFile: cfg.ClusterFile, DataDir: cfg.DataDir, RaftBind: cfg.RaftAddress,
		GRPCAddress: announced, Peers: peers, Timing: raftnode.Timing{Multiplier: cfg.TimingMultiplier},
		SnapshotThreshold: cfg.SnapshotThreshold, SnapshotInterval: cfg.SnapshotInterval, TrailingLogs: cfg.TrailingLogs,
		MinFreeSpace: cfg.MinFreeSpace, DiskReserve: cfg.DiskReserve,
		Generation: generation, CommitIndexDelay: commitIndexDelay,
	}
}

// commitIndexDelay is how long an idle leader waits before it tells the followers its commit index. The library waits up to
// twice that long. That must be less than the period of ticks, or the followers would always be one entry behind.
const commitIndexDelay = 40 * time.Millisecond

// generation returns the Unix time in minutes. It only has to increase from one generation of a cluster to the next.
func generation() fsm.Generation { return fsm.Generation(clock.Wall().Unix() / 60) }

func wallMS() int64 { return clock.Wall().UnixMilli() }

// listen binds an address, which must be on loopback unless TLS is enabled.
func (s security) listen(name, address string) (net.Listener, error) {
	if err := identity.CheckAddress(name, address, s.self, s.store != nil); err != nil {
		return nil, err
	}
	l, err := bind(name, address)
	if err != nil {
		return nil, err
	}
	if !identity.IsLoopback(address) && identity.IsLoopback(l.Addr().String()) { // Debian maps the host's own name to 127.0.1.1
		s.log.Warn("the host name resolves to loopback here, so other machines cannot connect; "+
			"listen on :PORT with --raft, --grpc, --http and --metrics",
			"address", address, "resolved", l.Addr().String())
	}
	return l, nil
}

func bind(name, address string) (net.Listener, error) {
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, advice.Errorf("%s %s cannot be bound: %w", name, address, err).
			Next("stop what uses the port, or choose another address of this machine")
	}
	return l, nil
}
