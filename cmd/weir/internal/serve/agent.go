package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/dispatcher"
	upstream "github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/metrics"
)

// ExitWritePath is the exit code of an agent whose write path is still blocked after its gate closed. Exiting is the only
// way to stop the sink calls in flight.
const ExitWritePath = 80

// abortFlush is how long that exit waits for the log. It is short, because the blocked sink calls could still take effect.
const abortFlush = 50 * time.Millisecond

// Agent runs a node until a fatal error occurs or ctx is canceled. Cancellation starts a graceful shutdown, which hands the
// node's dispatchers over.
func Agent(ctx context.Context, cfg AgentConfig) error {
	timing, err := timingOf(cfg.Profile, cfg.Lease, 1)
	if err != nil {
		return err
	}
	logger := cfg.Log.Logger("agent")
	store, exported, stopServices, err := cfg.services(logger)
	if err != nil {
		return err
	}
	defer stopServices()
	probes, stopProbes, err := startProbes(cfg.HealthAddress, logger)
	if err != nil {
		return err
	}
	defer stopProbes()
	authorize, err := cfg.authorizer(store != nil, logger)
	if err != nil {
		return err
	}
	lock, err := lockDir(cfg.DataDir)
	if err != nil {
		return err
	}
	api, err := cfg.connect(store, logger)
	if err != nil {
		return fmt.Errorf("create client: %w", err)
	}
	defer api.Close()
	cfg.enforceRevocations(exported, api)
	system, timers := clock.System(), clock.SystemTimers{}
	connectors, err := newConnectors(system, timers, timing.TimeoutLease(), &cfg)
	if err != nil {
		return err
	}
	ledger, closeLedger, err := cfg.ledger(system)
	if err != nil {
		return err
	}
	node, err := dispatcher.New(dispatcher.Config{
		Node: fsm.NodeName(cfg.Node), Cluster: cfg.Cluster, Address: processAddress(), Lock: lock, Dialer: cfg.dialer(api),
		Sources: connectors.Source, Sinks: connectors.Sink, Clock: system, Timers: timers, Timing: timing,
		SourceSchemes: []string{upstream.Scheme, wal2json.Scheme}, SinkSchemes: slices.Sorted(maps.Keys(connectors.sinks)),
		Limits: dispatcher.Limits{StopDeadline: cfg.StopTimeout}, Logger: logger, Ledger: ledger, Wall: wallMS,
		WaitForName: cfg.WaitForName,
		Labels:      cfg.Labels,
		Weight:      cfg.Weight,
		Authorize:   authorize,
		Reason:      client.Reason,
		Abort: func(reason string) {
			logger.Error("fatal error; exiting", "reason", reason)
			cfg.Log.FlushWithin(abortFlush)
			os.Exit(ExitWritePath)
		},
	})
	if err != nil {
		return errors.Join(err, closeLedger())
	}
	exported.add(metrics.Node(node.Status))
	logger.Info("running", "node", cfg.Node, "servers", cfg.Servers, "data", cfg.DataDir)
	if cfg.contact == nil { // otherwise the server of this process notifies
		defer notifyReady(ctx, logger)()
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer cfg.keepAlive(ctx, node, timing.KeepalivePeriod(), logger, stop)()
	defer probes.follow(ctx, node.Ready)()
	defer serveTasks(ctx, node, api, logger)()
	return errors.Join(node.Run(ctx), closeLedger())
}

// keepAlive reports to the supervisor, if any, until end is called. It outlasts ctx, because a shutdown can stall too.
func (cfg *AgentConfig) keepAlive(ctx context.Context, node *dispatcher.Node, period time.Duration, log hclog.Logger, stop func()) (end func()) {
	ctx, end = context.WithCancel(context.WithoutCancel(ctx))
	if cfg.Keepalives != nil {
		go sendKeepalives(ctx, cfg.Keepalives, node, period, log, stop)
	}
	return end
}

// ledger opens the configured ledger. It returns nil if there is none.
func (cfg *AgentConfig) ledger(c clock.Clock) (dispatcher.Ledger, func() error, error) {
	if cfg.LedgerFile == "" {
		return nil, func() error { return nil }, nil
	}
	l, err := openLedger(cfg.LedgerFile, fsm.NodeName(cfg.Node), c)
	if err != nil {
		return nil, nil, err
	}
	return l, l.Close, nil
}

// dialer returns the node's dialer. An embedded agent connects only while its server is in contact with the leader.
func (cfg *AgentConfig) dialer(api *client.Client) dispatcher.Dialer {
	if cfg.contact == nil {
		return api.NodeDialer()
	}
	return tiedDialer{Dialer: api.NodeDialer(), contact: cfg.contact}
}

// processAddress describes the node's host and process. The leader tells containers apart by the host name in it.
func processAddress() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}
	return fmt.Sprintf("%s, process %d", host, os.Getpid())
}

func (cfg *AgentConfig) connect(store *identity.Store, logger hclog.Logger) (*client.Client, error) {
	config := client.Config{
		Addresses: cfg.Servers, By: cfg.Node, Credentials: grpctls.New(store, nil), OneCluster: true, Cluster: cfg.Cluster, Logger: logger,
	}
	if len(cfg.Relays) > 0 {
		config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", cmp.Or(cfg.Relays[address], address))
		}
	}
	return client.New(config)
}
