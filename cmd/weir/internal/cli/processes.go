package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/weir-project/weir/cmd/weir/internal/dev"
	"github.com/weir-project/weir/cmd/weir/internal/serve"
)

// process are the flags of programs that run until they are told to stop.
type process struct {
	Profile     string        `enum:"normal,fast" default:"normal" help:"Timing: normal, or fast (lease of 1 s; writers may pause at a leader change)."`
	StopTimeout time.Duration `default:"10s" help:"How long a planned stop (SIGTERM or SIGINT) may take."`
	Metrics     string        `placeholder:"HOST:PORT" help:"Serve Prometheus metrics under /metrics; needs TLS off loopback. Default: disabled."`
	LogLevel    string        `enum:"trace,debug,info,warn,error" default:"info" help:"How much is logged to standard error: trace, debug, info, warn or error."`
	// StopOnEOF ends the program when its standard input ends: the parent that holds the other end has died.
	StopOnEOF bool `hidden:"" name:"stop-on-stdin-eof"`

	TLSFlags
	allowFlags

	supervised bool
}

type serverCmd struct {
	process

	Start   struct{}      `cmd:"" default:"1" help:"Run the server (the default)."`
	Restore serverRestore `cmd:"" help:"Create the data directory of a cluster's first server from a backup or a surviving directory."`

	ID      string   `required:"" placeholder:"NAME" help:"The server's lasting name."`
	Data    string   `required:"" type:"path" placeholder:"FOLDER" help:"Folder of its log, snapshots and identity."`
	Raft    string   `placeholder:"HOST:PORT" help:"Listen address for Raft; needs TLS off loopback. Default: the one of --peer."`
	GRPC    string   `name:"grpc" placeholder:"HOST:PORT" help:"Listen address for the API; needs TLS off loopback. Default: the one of --peer."`
	Peer    []string `placeholder:"ID=RAFT=GRPC" help:"Id and advertised addresses of every server, this one included; optional with --join. Repeat it, or separate with commas."`
	Join    []string `placeholder:"HOST:PORT" help:"Join the cluster at this API address instead of creating one. Ignored once the server has the log."`
	Cluster string   `placeholder:"ID" help:"Refuse to run with data of another cluster. Default: the first leader makes an id up."`

	Agent       bool   `help:"Host dispatchers in this process too."`
	Node        string `placeholder:"NAME" help:"With --agent: the node's name. Default: the server's."`
	Ledger      string `type:"path" placeholder:"FILE" help:"With --agent: note every lease edge and sink call in this file."`
	TimingTimes int    `name:"timing-multiplier" default:"1" help:"Stretch every time of Raft so often, 1 to 10, for slow networks."`

	WaitForName       time.Duration `default:"5s" help:"With --agent: how long to wait for the node's name while an older process of it may still hold a lease."`
	SnapshotThreshold uint64        `placeholder:"ENTRIES" help:"Take a snapshot after so many log entries. Default: 8192."`
	SnapshotInterval  time.Duration `placeholder:"TIME" help:"Look so often whether a snapshot is due. Default: 30s."`
	TrailingLogs      int           `placeholder:"ENTRIES" help:"Keep so many log entries behind a snapshot, at least 64. Default: 10240."`

	MinFreeSpace byteSize `placeholder:"SIZE" help:"Free disk space below which this server is low on space; 0 disables. Default: 512MiB, scaled to the file system and the data."`
	DiskReserve  byteSize `placeholder:"SIZE" help:"Size of the reserve file that is released when the disk is full; 0 disables. Default: 64MiB, less on small file systems."`
}

// Run carries the command out.
func (c *serverCmd) Run(x *call) error {
	if x.line.Selected().Name == "restore" {
		return c.Restore.restore(x, c.ID, c.Data)
	}
	cfg := serve.ServerConfig{
		ID: c.ID, DataDir: c.Data, Cluster: c.Cluster, RaftAddress: c.Raft, GRPCAddress: c.GRPC, Profile: c.Profile,
		TimingMultiplier: c.TimingTimes, SnapshotThreshold: c.SnapshotThreshold, SnapshotInterval: c.SnapshotInterval,
		TrailingLogs: c.TrailingLogs, MetricsAddress: c.Metrics, LogOutput: x.env.Stderr, LogLevel: c.LogLevel, TLS: c.files(),
		MinFreeSpace: int64(c.MinFreeSpace), DiskReserve: int64(c.DiskReserve),
	}
	if err := c.addresses(&cfg); err != nil {
		return err
	}
	grpc := slices.Clone(c.Join)
	for _, peer := range cfg.Peers {
		grpc = append(grpc, peer.GRPCAddress)
	}
	if c.Agent {
		cfg.Agent = &serve.AgentConfig{
			Node: orElse(c.Node, c.ID), DataDir: filepath.Join(c.Data, "agent"), Servers: append([]string{cfg.GRPCAddress}, grpc...),
			Cluster: c.Cluster, Profile: c.Profile, StopTimeout: c.StopTimeout, LedgerFile: c.Ledger, LogOutput: x.env.Stderr,
			LogLevel: c.LogLevel, WaitForName: c.WaitForName, AllowDirs: c.dirs(), AllowHosts: c.AllowHost,
		}
	} else if len(c.AllowDir)+len(c.AllowHost) > 0 {
		return usage("--allow-dir and --allow-host restrict an agent; add --agent, or pass them to weir agent")
	}
	return c.run(x, func(ctx context.Context) error { return x.env.Server(ctx, cfg) })
}

// addresses fills in the peers and this server's listen addresses.
func (c *serverCmd) addresses(cfg *serve.ServerConfig) error {
	cfg.Join = c.Join
	for _, address := range c.Join {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return usage("--join %q: want the HOST:PORT of a server's API", address)
		}
	}
	for _, text := range c.Peer {
		peer, err := parsePeer(text)
		if err != nil {
			return err
		}
		cfg.Peers = append(cfg.Peers, peer)
	}
	switch i := slices.IndexFunc(cfg.Peers, func(p serve.Peer) bool { return p.ID == c.ID }); {
	case i >= 0:
		cfg.RaftAddress, cfg.GRPCAddress = orElse(c.Raft, cfg.Peers[i].RaftAddress), orElse(c.GRPC, cfg.Peers[i].GRPCAddress)
	case len(c.Join) == 0:
		return usage("--peer does not name server %s itself; list every server of the cluster, this one included, or use --join", c.ID)
	case !advertisable(c.Raft) || !advertisable(c.GRPC):
		return usage("--join needs the addresses at which others reach this server: give --peer %s=HOST:PORT=HOST:PORT, or --raft and --grpc", c.ID)
	default:
		cfg.Peers = append(cfg.Peers, serve.Peer{ID: c.ID, RaftAddress: c.Raft, GRPCAddress: c.GRPC})
	}
	return nil
}

func advertisable(address string) bool {
	host, port, err := net.SplitHostPort(address)
	return err == nil && host != "" && port != "0" && !net.ParseIP(host).IsUnspecified()
}

func orElse(text, other string) string {
	if text == "" {
		return other
	}
	return text
}

func parsePeer(text string) (serve.Peer, error) {
	parts := strings.Split(text, "=")
	if len(parts) != 3 || parts[0] == "" || parts[1] == "" || parts[2] == "" {
		return serve.Peer{}, usage("--peer %q: want ID=RAFT_ADDRESS=GRPC_ADDRESS, for example s1=127.0.0.1:7411=127.0.0.1:7401", text)
	}
	return serve.Peer{ID: parts[0], RaftAddress: parts[1], GRPCAddress: parts[2]}, nil
}

type agentCmd struct {
	process

	Node    string   `required:"" placeholder:"NAME" help:"The node's lasting name."`
	Data    string   `required:"" type:"path" placeholder:"FOLDER" help:"Folder of its lock file."`
	Servers []string `required:"" env:"WEIR_SERVERS" placeholder:"HOST:PORT,..." help:"Addresses of servers."`
	Cluster string   `placeholder:"ID" help:"Refuse servers of another cluster."`
	Ledger  string   `type:"path" placeholder:"FILE" help:"Note every lease edge and sink call in this file."`

	WaitForName time.Duration `default:"5s" help:"How long to wait for the name while an older process of it may still hold a lease."`

	Supervise bool `help:"Run the agent as a child process: start it again when it dies, kill it when it stands still, and tell the servers at once, so that its work does not wait for its lease."`
}

// Run carries the command out.
func (c *agentCmd) Run(x *call) error {
	cfg := serve.AgentConfig{
		Node: c.Node, DataDir: c.Data, Servers: c.Servers, Cluster: c.Cluster, Profile: c.Profile, StopTimeout: c.StopTimeout,
		LedgerFile: c.Ledger, WaitForName: c.WaitForName, MetricsAddress: c.Metrics, LogOutput: x.env.Stderr, LogLevel: c.LogLevel,
		TLS: c.files(), AllowDirs: c.dirs(), AllowHosts: c.AllowHost,
	}
	if c.Supervise {
		if cfg.Signs = serve.Signs(x.env.Getenv); cfg.Signs == nil {
			return c.supervise(x, cfg)
		}
		c.supervised = true
	}
	return c.run(x, func(ctx context.Context) error { return x.env.Agent(ctx, cfg) })
}

// supervise runs the same command line again, as a child that shows signs of life, and ends as it does.
func (c *agentCmd) supervise(x *call, cfg serve.AgentConfig) error {
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program, to start the agent: %w", err)
	}
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT)
	defer signal.Stop(signals)
	code, err := x.env.Supervise(serve.SuperviseConfig{
		Agent: cfg, Program: program, Args: x.args, Stdin: x.env.Stdin, Stdout: x.env.Stdout, Signals: signals,
	})
	if err != nil || code == ExitOK {
		return err
	}
	return exited{code}
}

// stopReserve is what is left to a process beyond its planned stop before it is ended the hard way.
const stopReserve = 5 * time.Second

// run runs a program until a signal, or until the parent has gone. A second signal, or a stop that takes too long, ends
// the process at once.
func (p *process) run(x *call, program func(context.Context) error) error {
	ctx, stop := context.WithCancel(x.Context)
	defer stop()
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	force := signals
	if p.supervised || p.StopOnEOF { // the parent forwards signals that this process may also receive directly
		force = make(chan os.Signal, 1)
		signal.Notify(force, serve.ForceStop)
		defer signal.Stop(force)
	}
	orphaned := make(chan struct{})
	if p.StopOnEOF {
		go func() {
			_, _ = io.Copy(io.Discard, x.env.Stdin) // any end of the pipe means the same
			close(orphaned)
		}()
	}
	done := make(chan error, 1)
	go func() { done <- program(ctx) }()
	select {
	case err := <-done:
		return err
	case s := <-signals:
		x.note("weir: %s: planned stop, at most %s; again: stop at once", s, p.StopTimeout)
	case <-orphaned:
		x.note("weir: the parent process is gone: planned stop, at most %s", p.StopTimeout)
	}
	stop()
	late := time.NewTimer(p.StopTimeout + stopReserve)
	defer late.Stop()
	select {
	case err := <-done:
		if errors.Is(err, context.Canceled) {
			return nil
		}
		return err
	case <-force:
		return failed("stopped at once, as asked; what it owned is given away when its lease is over")
	case <-late.C:
		return failed("the planned stop did not end within %s; the process ends now", p.StopTimeout+stopReserve)
	}
}

type devCmd struct {
	Dir     string        `type:"path" placeholder:"FOLDER" help:"Folder for all files. Default: a new temporary one, removed at the end unless --keep."`
	Keep    bool          `help:"Keep the temporary folder."`
	Servers int           `default:"3" help:"Number of servers: 1, 3 or 5."`
	Agents  int           `default:"3" help:"Number of agents."`
	Port    int           `default:"${dev_port}" help:"First port; the servers use it and those after it if all are free, else any free ones. 0: any free ones."`
	Demo    string        `enum:",shop" default:"" help:"Run a demo: shop replicates a real change log through a move and two kills."`
	Exit    bool          `help:"With --demo: end after it; status 0 only if everything was right."`
	Pace    time.Duration `default:"30s" help:"With --demo: how long the change log is stretched."`
	Seed    int64         `help:"With --demo: chooses what is moved and when is killed. Default: a new one, printed."`
	Profile string        `enum:"normal,fast" default:"normal" help:"Timing of servers and agents: normal or fast."`
}

// Run carries the command out.
func (c *devCmd) Run(x *call) error {
	switch {
	case c.Servers != 1 && c.Servers != 3 && c.Servers != 5:
		return usage("--servers %d: want 1, 3 or 5", c.Servers)
	case c.Agents < 0 || c.Agents > 32:
		return usage("--agents %d: want 0 to 32", c.Agents)
	case c.Port < 0 || c.Port > 65000:
		return usage("--port %d: want 0 to 65000", c.Port)
	case c.Demo == "" && c.Exit:
		return usage("--exit ends a demo; name one, for example --demo shop")
	case c.Demo != "" && (c.Servers < 3 || c.Agents < 2):
		return usage("--demo %s kills a server and an agent: want at least 3 servers and 2 agents", c.Demo)
	case c.Demo != "" && (c.Pace < time.Second || c.Pace > time.Hour):
		return usage("--pace %s: want 1s to 1h", c.Pace)
	}
	for _, name := range []string{"WEIR_TLS_CA", "WEIR_TLS_CERT", "WEIR_TLS_KEY"} {
		_ = os.Unsetenv(name) // the child processes must not inherit the user's credentials for another cluster
	}
	seed := c.Seed
	if seed == 0 {
		seed = time.Now().UnixNano() % 1_000_000_000
	}
	err := x.env.Dev(x.Context, dev.Config{
		Dir: c.Dir, Keep: c.Keep, Servers: c.Servers, Agents: c.Agents, FirstPort: c.Port, Demo: c.Demo, Exit: c.Exit,
		Pace: c.Pace, Seed: seed, Profile: c.Profile, Stdout: x.env.Stdout, Terminal: x.env.Terminal,
	})
	if err != nil {
		return fmt.Errorf("dev: %w", err)
	}
	return nil
}
