package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/jepsen/internal/network"
	"github.com/weir-project/weir/jepsen/internal/pki"
)

// Config describes a cluster.
type Config struct {
	// Dir holds data directories, logs and ledgers.
	Dir string
	// Binary is the program under test.
	Binary string
	// Servers and Agents are process counts.
	Servers, Agents int
	// SnapshotThreshold, SnapshotInterval and TrailingLogs tune the servers' snapshots. Zero selects the binary's default.
	SnapshotThreshold int
	SnapshotInterval  time.Duration
	TrailingLogs      int
	// Supervise runs each agent under a supervisor. Its Process is then the supervisor.
	Supervise bool
	// NoLedger runs the agents without a ledger, as in production.
	NoLedger bool
	// LogLevel overrides the default log level.
	LogLevel string
	// PipeOutput passes the processes' output through the harness, for [Process.BlockOutput].
	PipeOutput bool
	// Metrics makes the servers serve metrics at [Cluster.MetricsAddress].
	Metrics bool
	// Profile names the timing profile of servers and agents. If it is empty, they use the binary's default.
	Profile string
	// Cuttable routes agent connections through a proxy that can partition individual agents.
	Cuttable bool
	// Hosts gives each process a network namespace. If nil, each server gets a loopback address.
	Hosts Hosts
	// Disks gives each server its own file system for FreezeDisk. It requires CanMount.
	Disks bool
	// Env is added to the environment of every process.
	Env []string
	// Spares is the number of additional server machines, which run only after [Cluster.PrepareJoin].
	Spares int
	// ServerBinary is the binary that the servers start with. It defaults to Binary.
	ServerBinary string
	// TLS turns on mutual TLS. Agents may then use only the files in Dir and the databases on AllowHost.
	TLS       bool
	AllowHost string
	// Group, if set, makes the agents workers of that shard group. Worker returns the command line of each. The servers' addresses
	// and the group's certificate are in its environment.
	Group  string
	Worker func(name string) []string
}

// Hosts provides a network namespace for each process.
type Hosts interface {
	// Address returns the IP address of a process.
	Address(process string) string
	// On calls do in the network namespace of a process.
	On(process string, do func() error) error
}

// Names returns the process names, servers first.
func (c *Config) Names() []string {
	var list []string
	for i := range c.Servers {
		list = append(list, fmt.Sprintf("s%d", i+1))
	}
	for i := range c.Agents {
		list = append(list, fmt.Sprintf("n%d", i+1))
	}
	return list
}

// SpareNames are the names of the spare machines.
func (c *Config) SpareNames() []string { return c.machineNames()[c.Servers:] }

func (c *Config) machineNames() []string { return (&Config{Servers: c.Servers + c.Spares}).Names() }

// Cluster is a set of processes.
type Cluster struct {
	Servers []*Process
	Agents  []*Process
	// Spares are server machines outside the cluster.
	Spares []*Process
	// CA issues the certificates; nil unless Config.TLS.
	CA *pki.Authority
	// Network is between agents and servers; nil unless Config.Cuttable.
	Network *network.Network

	config Config
	stop   sync.Once
	disks  []*disk

	mu        sync.Mutex
	addresses []address // in the order of Machines
}

// address holds a server's listen and advertised addresses.
type address struct {
	id, raft, grpc, advertised string
	// former lists the earlier values of grpc, which Resolve still accepts.
	former []string
	// hidden makes Resolve fail for the server.
	hidden bool
}

func (a *address) listenOn(host string) {
	a.raft, a.grpc = net.JoinHostPort(host, strconv.Itoa(RaftPort)), net.JoinHostPort(host, strconv.Itoa(GRPCPort))
	a.advertised = a.grpc
}

func (a address) metrics() string {
	host, _, _ := net.SplitHostPort(a.grpc) // listenOn has joined it
	return net.JoinHostPort(host, strconv.Itoa(metricsPort))
}

// members returns the addresses of Servers.
func (c *Cluster) members() []address {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.addresses[:c.config.Servers])
}

// New prepares a cluster; nothing runs yet.
func New(cfg Config) (*Cluster, error) {
	c := &Cluster{config: cfg}
	machines, err := cfg.machines()
	if err != nil {
		return nil, err
	}
	for i, host := range machines {
		at := address{id: cfg.machineNames()[i]}
		at.listenOn(host)
		if cfg.Cuttable {
			at.advertised = net.JoinHostPort(host, strconv.Itoa(frontPort))
		}
		c.addresses = append(c.addresses, at)
	}
	for _, a := range c.members() {
		p := c.process(ServerRole, a.id, c.serverArgs(a.id, a, c.members()...))
		p.SetBinary(cmp.Or(cfg.ServerBinary, cfg.Binary))
		c.Servers = append(c.Servers, p)
	}
	for _, name := range cfg.SpareNames() {
		c.Spares = append(c.Spares, c.process(ServerRole, name, nil))
	}
	for _, name := range cfg.Names()[cfg.Servers:] {
		c.Agents = append(c.Agents, c.agent(name))
	}
	if err := c.setUpEnvironment(); err != nil {
		return nil, err
	}
	return c, nil
}

// setUpEnvironment creates the configured certificates, disks and proxy.
func (c *Cluster) setUpEnvironment() error {
	if c.TLS() {
		if err := c.setUpTLS(context.Background()); err != nil {
			return fmt.Errorf("set up TLS: %w", err)
		}
	}
	if c.config.Disks {
		for _, p := range c.Servers {
			if err := c.onDisk(context.Background(), p); err != nil {
				return err
			}
		}
	}
	if c.config.Cuttable {
		return c.connect()
	}
	return nil
}

// Holder returns the name of the candidate that has the other end of a local connection, or "".
func Holder(conn net.Conn, candidates []*Process) string {
	names, pids := map[int]string{}, []int(nil)
	for _, p := range candidates {
		if pid := p.PID(); pid != 0 {
			names[pid], pids = p.Name, append(pids, pid)
		}
	}
	return names[network.Holder(conn, pids)]
}

// connect starts the proxy in front of the servers.
func (c *Cluster) connect() error {
	c.Network = network.New(func(conn net.Conn) string { return Holder(conn, c.Processes()) })
	for _, a := range c.addresses {
		if err := c.Network.Forward(a.advertised, a.grpc); err != nil {
			return errors.Join(err, c.Network.Close())
		}
	}
	return nil
}

func (c *Cluster) process(role Role, name string, args []string) *Process {
	p := &Process{
		Name: name, Role: role, LogFile: filepath.Join(c.config.Dir, name+".log"),
		binary: c.config.Binary, args: args, dir: c.config.Dir, env: c.config.Env, piped: c.config.PipeOutput,
	}
	if role == ServerRole {
		p.env = slices.Concat(p.env, c.serverEnvironment(name))
	}
	if c.config.Hosts != nil {
		p.on = func(start func() error) error { return c.config.Hosts.On(name, start) }
	}
	return p
}

// The ports of every server.
const (
	RaftPort    = 7301
	GRPCPort    = 7302
	frontPort   = 7303
	metricsPort = 7304
)

// machines returns the IP address of each server and spare.
func (c *Config) machines() ([]string, error) {
	var list []string
	if c.Hosts != nil {
		for _, name := range c.machineNames() {
			list = append(list, c.Hosts.Address(name))
		}
		return list, nil
	}
	prefix, err := freePrefix(c.Servers + c.Spares)
	for i := range c.Servers + c.Spares {
		list = append(list, prefix+strconv.Itoa(i+1))
	}
	return list, err
}

var prefixesTried atomic.Int64

// freePrefix finds an unused loopback subnet. The search starts from the pid, so that concurrent harnesses do not collide. It never
// returns to a subnet, because the servers of an earlier cluster may be down only for the moment.
func freePrefix(servers int) (string, error) {
	for range 64 {
		n := os.Getpid() + int(prefixesTried.Add(1))*251
		prefix := fmt.Sprintf("127.%d.%d.", 2+n%250, 1+n/250%250)
		if free(prefix, servers) {
			return prefix, nil
		}
	}
	return "", errors.New("no free loopback network was found; look at what listens on 127.0.0.0/8")
}

func free(prefix string, servers int) bool {
	for i := range servers {
		for _, port := range []int{RaftPort, GRPCPort, frontPort, metricsPort} {
			l, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", net.JoinHostPort(prefix+strconv.Itoa(i+1), strconv.Itoa(port)))
			if err != nil || l.Close() != nil {
				return false
			}
		}
	}
	return true
}

// Addresses returns the API addresses in the order of Servers.
func (c *Cluster) Addresses() []string {
	var list []string
	for _, a := range c.members() {
		list = append(list, a.grpc)
	}
	return list
}

// MetricsAddress returns where a server serves metrics, if Config.Metrics is set.
func (c *Cluster) MetricsAddress(server *Process) string { return c.addressOf(server).metrics() }

// Binary is the program under test.
func (c *Cluster) Binary() string { return c.config.Binary }

// Ledger returns the path of an agent's ledger.
func (c *Cluster) Ledger(agent string) string {
	return filepath.Join(c.config.Dir, agent+".ledger.jsonl")
}

// DataDir is where a process keeps its data.
func (c *Cluster) DataDir(name string) string { return c.config.DataDir(name) }

// DataDir is where a process will keep its data.
func (c *Config) DataDir(name string) string { return filepath.Join(c.Dir, name+".data") }

// Processes returns the servers followed by the agents.
func (c *Cluster) Processes() []*Process {
	return append(append([]*Process(nil), c.Servers...), c.Agents...)
}

// Start starts every process that is not running.
func (c *Cluster) Start() error {
	for _, p := range c.Processes() {
		if err := p.Start(); err != nil && !errors.Is(err, ErrRunning) {
			return err
		}
	}
	return nil
}

// Stop shuts down all processes, agents first. It returns the names of those that had to be killed.
func (c *Cluster) Stop(timeout time.Duration) []string {
	var late []string
	c.stop.Do(func() {
		for _, group := range [][]*Process{c.Agents, c.Machines()} {
			late = append(late, stopAll(group, timeout)...)
		}
		if c.Network != nil {
			_ = c.Network.Close() // all processes have exited
		}
		for _, d := range c.disks {
			_ = d.open.Close() // all processes have exited
		}
	})
	return late
}

func stopAll(group []*Process, timeout time.Duration) []string {
	var mu sync.Mutex
	var late []string
	var wait sync.WaitGroup
	for _, p := range group {
		wait.Go(func() {
			p.ForbidStart() // a concurrent restart would outlive the cluster
			if p.Running() && !p.stopOrDump(timeout) {
				mu.Lock()
				defer mu.Unlock()
				late = append(late, p.Name)
			}
		})
	}
	wait.Wait()
	return late
}

// Crashed describes the first unexpected exit of each process.
func (c *Cluster) Crashed() []string {
	var list []string
	for _, p := range c.WithSpares() {
		for _, incarnation := range p.Incarnations() {
			if incarnation.Gone != 0 && incarnation.Signalled == 0 && !incarnation.Excused {
				list = append(list, fmt.Sprintf("%s (pid %d) exited unexpectedly: %s; see %s", p.Name, incarnation.PID, incarnation.Status, p.LogFile))
				break // one report per process is enough, and a crash loop would produce hundreds
			}
		}
	}
	return list
}
