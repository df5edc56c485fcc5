// Package serve assembles Weir's components into a server process, an agent process, or both in one.
//
// It contains no scheduling rules. It opens files and sockets, injects dependencies, and shuts the components down in order.
package serve

import (
	"io"
	"time"

	"github.com/weir-project/weir/cmd/weir/internal/logging"
	"github.com/weir-project/weir/internal/base/identity"
)

// ServerConfig configures `weir server`.
type ServerConfig struct {
	// ID is the server's permanent id. DataDir holds its log, snapshots and identity.
	ID      string
	DataDir string
	// Cluster is the cluster id. If empty, the first leader of a new cluster generates one.
	Cluster string
	// ClusterFile is as in raftnode.Config.
	ClusterFile string
	// RaftAddress and GRPCAddress are the listen addresses. The advertised addresses come from Peers.
	RaftAddress string
	GRPCAddress string
	// HTTPAddress, if set, serves the HTTP/JSON API and the console. HTTPRateLimit is in calls per second and client; zero
	// means the default.
	HTTPAddress   string
	HTTPRateLimit int
	// TLS secures every port. Without it only loopback addresses are allowed.
	TLS identity.Files
	// Peers are all voters of the cluster, this one included, as ID=RAFT_ADDRESS=GRPC_ADDRESS.
	Peers []Peer
	// Join lists gRPC addresses of the cluster that a server with an empty data directory joins.
	Join []string
	// Profile is "normal" or "fast"; see fence.Timing.
	Profile string
	// Lease, unless zero, replaces the profile's. A leader steps down when it has committed nothing for half of it. Each node
	// registers with its own lease, which alone decides when the node is expired.
	Lease time.Duration
	// SnapshotThreshold, SnapshotInterval and TrailingLogs tune Raft's snapshots; zero means the defaults.
	SnapshotThreshold uint64
	SnapshotInterval  time.Duration
	TrailingLogs      int
	// MinFreeSpace is the low-space threshold and DiskReserve the size of the reserve file, in bytes. Zero scales with the
	// file system; negative disables.
	MinFreeSpace, DiskReserve int64
	// TimingMultiplier scales Raft timeouts by 1 to 10; zero means 1.
	TimingMultiplier int
	// Agent, if set, also hosts dispatchers in this process.
	Agent *AgentConfig
	// MetricsAddress, if set, serves Prometheus metrics, including the embedded agent's.
	MetricsAddress string
	// HealthAddress, if set, serves /healthz and /readyz.
	HealthAddress string
	// Log is the process's log; nil discards it.
	Log *logging.Log
}

// Peer is a voter.
type Peer struct{ ID, RaftAddress, GRPCAddress string }

// AgentConfig configures `weir agent`.
type AgentConfig struct {
	// Node is the node's name, stable across restarts. DataDir holds its lock file.
	Node    string
	DataDir string
	// Servers are gRPC addresses of control-plane servers.
	Servers []string
	// Relays has the address to dial in place of a server's own, for those that have one.
	Relays map[string]string
	// TLS secures the connections to the servers, and the metrics port.
	TLS identity.Files
	// store, if set, holds the credentials of the server of the same process.
	store *identity.Store
	// AllowDirs and AllowHosts restrict sources and sinks; see package allowlist.
	AllowDirs, AllowHosts []string
	// Labels and Weight are declared at every registration; see dispatcher.Config.
	Labels map[string]string
	Weight uint32
	// Cluster, if set, makes the agent reject servers of other clusters.
	Cluster string
	// Profile is "normal" or "fast". Lease, unless zero, replaces the profile's.
	Profile string
	Lease   time.Duration
	// StopTimeout bounds graceful shutdown; zero means the runtime's default.
	StopTimeout time.Duration
	// ReplayWindow is how long a PostgreSQL source retains the WAL of changes that are at the sink.
	ReplayWindow time.Duration
	// WaitForName is how long to wait for the lease of a previous incarnation to expire, as after a crash. After that, or
	// immediately if it is zero, the agent fails with NODE_LIVE.
	WaitForName time.Duration
	// LedgerFile, if set, records every gate transition and sink call for checkers.
	LedgerFile string
	// MetricsAddress, if set, serves Prometheus metrics.
	MetricsAddress string
	// HealthAddress, if set, serves /healthz and /readyz.
	HealthAddress string
	// metrics is the server's exporter, for an embedded agent.
	metrics *exporter
	// Keepalives, if set, is the pipe to the supervisor; see KeepalivePipe.
	Keepalives io.Writer
	// contact is set for an embedded agent and reports whether its server is in contact with the leader. The node sends
	// nothing while it returns false.
	contact func() bool
	// Log is the process's log; nil discards it.
	Log *logging.Log
}
