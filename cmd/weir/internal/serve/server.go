package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/cmd/weir/internal/terminal"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/identity"
	"github.com/weir-project/weir/raftnode"
)

// Server runs a control-plane server, and an agent beside it if one is configured, until the context ends (a planned
// stop: leadership is handed over) or it must not go on. A server that must not go on takes its agent with it, and an
// agent that must not go on its server.
func Server(ctx context.Context, cfg ServerConfig) error {
	timing, err := timingOf(cfg.Profile, cfg.TimingMultiplier)
	if err != nil {
		return err
	}
	if n := cfg.TrailingLogs; n != 0 && n < raftnode.MinTrailingLogs {
		return fmt.Errorf("%d log entries are to be kept behind a snapshot: keep at least %d, or a server whose answers were lost for a while may need some that are gone",
			n, raftnode.MinTrailingLogs)
	}
	logger := newLogger(cfg.LogOutput, cfg.LogLevel, "server")
	if timing.PausesAtLeaderChange() {
		logger.Warn("writers may pause while the leader changes: the lease is shorter than a change may take",
			"lease", timing.Lease, "change", timing.NeededForLeaderChange())
	}
	sec, err := cfg.security(logger)
	if err != nil {
		return err
	}
	defer sec.store.Close()
	metrics, stopMetrics, err := startExporter(cfg.MetricsAddress, sec)
	if err != nil {
		return err
	}
	defer stopMetrics()
	listener, err := sec.listen("the gRPC address", cfg.GRPCAddress)
	if err != nil {
		return err
	}
	plane, err := NewPlane(PlaneConfig{
		Raft: cfg.raft(), Join: cfg.Join, Open: raftnode.Open, Listener: listener, Clock: clock.System(), Timers: clock.SystemTimers{},
		Timing: timing, Wall: wallMS, Logger: logger, TLS: sec.store,
	})
	if err != nil {
		return err
	}
	metrics.add(serverCollector(plane.status))
	logger.Info("serving", "id", cfg.ID, "grpc", cfg.GRPCAddress, "raft", cfg.RaftAddress, "data", cfg.DataDir)
	defer notifyReady(ctx, logger)()
	if cfg.Agent == nil {
		return plane.Run(ctx)
	}
	agent := *cfg.Agent
	agent.metrics, agent.store = metrics, sec.store
	agent.contact = func() bool { ok, _ := plane.Node.Contact(); return ok }
	return together(ctx, plane.Run, func(ctx context.Context) error { return Agent(ctx, agent) })
}

// together runs the agent and the server of one process. At a planned stop the agent goes first, while there is still a
// server to say goodbye to; when one of them fails the other is stopped.
func together(ctx context.Context, server, agent func(context.Context) error) error {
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
		if p.ID == cfg.ID { // where others call this server, which need not be where it listens
			announced = p.GRPCAddress
		}
	}
	return raftnode.Config{
		ID: fsm.ServerID(cfg.ID), Cluster: cfg.Cluster, DataDir: cfg.DataDir, RaftBind: cfg.RaftAddress,
		GRPCAddress: announced, Peers: peers, Timing: raftnode.Timing{Multiplier: cfg.TimingMultiplier},
		SnapshotThreshold: cfg.SnapshotThreshold, SnapshotInterval: cfg.SnapshotInterval, TrailingLogs: cfg.TrailingLogs,
		MinFreeSpace: cfg.MinFreeSpace, DiskReserve: cfg.DiskReserve,
		Generation: generation,
	}
}

// generation is minutes of wall clock: it only has to grow from one life of a cluster to the next.
func generation() fsm.Generation { return fsm.Generation(clock.Wall().Unix() / 60) }

func wallMS() int64 { return clock.Wall().UnixMilli() }

// timingOf is the profile's timing. Stretching the times of Raft makes elections as much longer.
func timingOf(profile string, stretched int) (fence.Timing, error) {
	stretch := func(t fence.Timing) (fence.Timing, error) {
		t.Election *= time.Duration(max(1, stretched))
		return t, nil
	}
	switch profile {
	case "", "normal":
		return stretch(fence.DefaultTiming())
	case "fast":
		return stretch(fence.FastTiming())
	default:
		return fence.Timing{}, fmt.Errorf("there is no profile %q: use normal (lease 2 s) or fast (lease 1 s, writers may pause while the leader changes)", profile)
	}
}

// listen binds an address, which must be on loopback unless TLS is enabled.
func (s security) listen(what, address string) (net.Listener, error) {
	if err := identity.CheckAddress(what, address, s.self, s.store != nil); err != nil {
		return nil, err
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%s %s cannot be bound: %w; stop what uses the port, or choose another address of this machine", what, address, err)
	}
	if !identity.IsLoopback(address) && identity.IsLoopback(l.Addr().String()) { // Debian maps the host's own name to 127.0.1.1
		s.log.Warn("the host name resolves to loopback here, so other machines cannot connect; listen on :PORT with --raft, --grpc and --metrics",
			"address", address, "resolved", l.Addr().String())
	}
	return l, nil
}

func newLogger(out io.Writer, level, name string) hclog.Logger {
	if out == nil {
		out = os.Stderr
	}
	if level == "" {
		level = "info"
	}
	return hclog.New(&hclog.LoggerOptions{
		Name: name, Output: terminal.LogWriter(out), Level: hclog.LevelFromString(level), TimeFormat: time.RFC3339Nano,
	})
}
