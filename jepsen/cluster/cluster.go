package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/internal/pki"
	"github.com/weir-project/weir/jepsen/network"
)

// Config describes a cluster.
type Config struct {
	// Dir keeps everything: data, logs, ledgers.
	Dir string
	// Binary is the program under test.
	Binary string
	// Servers and Agents are how many of each.
	Servers, Agents int
	// SnapshotThreshold, SnapshotInterval and TrailingLogs tune the servers' snapshots; zero: the program's defaults.
	SnapshotThreshold int
	SnapshotInterval  time.Duration
	TrailingLogs      int
	// Supervise has every agent run as the child of a supervisor: Process is the supervisor then.
	Supervise bool
	// LogLevel is the program's; empty: its default.
	LogLevel string
	// Profile is the timing of servers and agents; empty: the program's default.
	Profile string
	// Cuttable puts a network between agents and servers that can cut single agents off.
	Cuttable bool
	// Hosts give each process a network of its own; nil: all share the harness's, with a loopback address for each server.
	Hosts Hosts
	// Disks gives each server a file system of its own, see FreezeDisk; ask CanMount before.
	Disks bool
	// Env is added to the environment of every process.
	Env []string
	// Spares is the number of additional server machines, which run only after [Cluster.PrepareJoin].
	Spares int
	// ServerBinary is what the servers start with; empty: Binary.
	ServerBinary string
	// TLS turns on mutual TLS. Agents may then use only the files in Dir and the databases on AllowHost.
	TLS       bool
	AllowHost string
}

// Hosts are machines as far as the network goes.
type Hosts interface {
	// Address is that of the host of a process.
	Address(process string) string
	// On runs something with the network of that host.
	On(process string, do func() error) error
}

// Names are those of the processes, servers first.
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
	starts *starter
	stop   sync.Once
	disks  []*disk

	mu        sync.Mutex
	addresses []address // in the order of Machines
}

// address is where a server listens, and what it tells others to call.
type address struct {
	id, raft, grpc, advertised string
	// former are earlier values of grpc.
	former []string
	hidden bool
}

func (a *address) listenOn(host string) {
	a.raft, a.grpc = net.JoinHostPort(host, strconv.Itoa(RaftPort)), net.JoinHostPort(host, strconv.Itoa(GRPCPort))
	a.advertised = a.grpc
}

// members returns the addresses of Servers.
func (c *Cluster) members() []address {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.addresses[:c.config.Servers])
}

// Build compiles the program under test into dir and returns its path. Tags choose a build with a planted fault.
func Build(ctx context.Context, dir string, tags ...string) (string, error) {
	path := filepath.Join(dir, strings.Join(append([]string{"weir"}, tags...), "-"))
	cmd := exec.CommandContext(ctx, "go", "build", "-tags", strings.Join(tags, ","), "-o", path, "github.com/weir-project/weir/cmd/weir")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the program under test: %w\n%s", err, out)
	}
	return path, nil
}

// New prepares a cluster; nothing runs yet.
func New(cfg Config) (*Cluster, error) {
	c := &Cluster{config: cfg, starts: newStarter()}
	machines, err := cfg.machines()
	if err != nil {
		c.starts.close()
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
		c.Agents = append(c.Agents, c.process(AgentRole, name, c.agentArgs(name)))
	}
	if err := c.surround(); err != nil {
		c.starts.close()
		return nil, err
	}
	return c, nil
}

// surround makes certificates, disks and network, if they are wanted.
func (c *Cluster) surround() error {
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

// connect puts the network before the servers.
func (c *Cluster) connect() error {
	c.Network = network.New(func(conn net.Conn) string {
		names, pids := map[int]string{}, []int(nil)
		for _, p := range c.Processes() {
			if pid := p.PID(); pid != 0 {
				names[pid], pids = p.Name, append(pids, pid)
			}
		}
		return names[network.Holder(conn, pids)]
	})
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
		binary: c.config.Binary, args: args, dir: c.config.Dir, env: c.config.Env, starts: c.starts,
	}
	if c.config.Hosts != nil {
		p.on = func(start func() error) error { return c.config.Hosts.On(name, start) }
	}
	return p
}

// The ports of every server.
const (
	RaftPort  = 7301
	GRPCPort  = 7302
	frontPort = 7303
)

// machines are the servers' addresses.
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

// freePrefix finds a loopback network nobody listens on: by the process's id first, so that two harnesses do not meet.
func freePrefix(servers int) (string, error) {
	for try := range 64 {
		n := os.Getpid() + try*251
		prefix := fmt.Sprintf("127.%d.%d.", 2+n%250, 1+n/250%250)
		if free(prefix, servers) {
			return prefix, nil
		}
	}
	return "", errors.New("no free loopback network was found; look at what listens on 127.0.0.0/8")
}

func free(prefix string, servers int) bool {
	for i := range servers {
		for _, port := range []int{RaftPort, GRPCPort, frontPort} {
			l, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", net.JoinHostPort(prefix+strconv.Itoa(i+1), strconv.Itoa(port)))
			if err != nil {
				return false
			}
			if err := l.Close(); err != nil {
				return false
			}
		}
	}
	return true
}

// Addresses are those of the servers' API, in the order of Servers.
func (c *Cluster) Addresses() []string {
	var list []string
	for _, a := range c.members() {
		list = append(list, a.grpc)
	}
	return list
}

// Binary is the program under test.
func (c *Cluster) Binary() string { return c.config.Binary }

// Ledger is the file of an agent's evidence.
func (c *Cluster) Ledger(agent string) string {
	return filepath.Join(c.config.Dir, agent+".ledger.jsonl")
}

// DataDir is where a process keeps its data.
func (c *Cluster) DataDir(name string) string { return c.config.DataDir(name) }

// DataDir is where a process will keep its data.
func (c *Config) DataDir(name string) string { return filepath.Join(c.Dir, name+".data") }

// Processes are all, servers first.
func (c *Cluster) Processes() []*Process {
	return append(append([]*Process(nil), c.Servers...), c.Agents...)
}

// Start starts what does not run.
func (c *Cluster) Start() error {
	for _, p := range c.Processes() {
		if err := p.Start(); err != nil && !errors.Is(err, ErrRunning) {
			return err
		}
	}
	return nil
}

// Stop ends every process, agents first, and waits for them. It returns the names of those that did not end by
// themselves when asked.
func (c *Cluster) Stop(patience time.Duration) []string {
	var late []string
	c.stop.Do(func() {
		for _, group := range [][]*Process{c.Agents, c.Machines()} {
			late = append(late, stopAll(group, patience)...)
		}
		if c.Network != nil {
			_ = c.Network.Close() // nobody is left to use it
		}
		c.starts.close()
		for _, d := range c.disks {
			_ = d.open.Close() // nobody is left to use it
		}
	})
	return late
}

func stopAll(group []*Process, patience time.Duration) []string {
	var mu sync.Mutex
	var late []string
	var wait sync.WaitGroup
	for _, p := range group {
		wait.Go(func() {
			if p.Runs() && !p.Stop(patience) {
				mu.Lock()
				defer mu.Unlock()
				late = append(late, p.Name)
			}
		})
	}
	wait.Wait()
	return late
}

// Crashed returns the lives that ended without a signal from here, at most one for each process.
func (c *Cluster) Crashed() []string {
	var list []string
	for _, p := range c.WithSpares() {
		for _, life := range p.Lives() {
			if life.Gone != 0 && life.Signalled == 0 && !life.Excused {
				list = append(list, fmt.Sprintf("%s (pid %d) ended by itself: %s; see %s", p.Name, life.PID, life.Status, p.LogFile))
				break // a crash loop would bury every other finding
			}
		}
	}
	return list
}
