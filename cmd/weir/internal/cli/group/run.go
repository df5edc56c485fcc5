package group

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/cmd/weir/internal/proctree"
	"github.com/weir-project/weir/cmd/weir/internal/serve"
	"github.com/weir-project/weir/cmd/weir/internal/shardcommand"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/shardkey"
	"github.com/weir-project/weir/shards"
)

// RunCmd is the command weir run.
type RunCmd struct {
	Group   string   `arg:"" help:"Name of the shard group."`
	Command []string `arg:"" help:"The program and its arguments, after --."`

	Shards    int      `placeholder:"N" help:"Number of shards. A missing group is created with it, and an existing one must have it. Default: any, and 1 for a new group."`
	Resizable bool     `help:"The command uses each shard's own WEIR_SHARD_COUNT, so the group may be resized. --shards then only creates it."`
	Name      string   `placeholder:"NAME" help:"Name of this worker within the group. Default: the host name with a random suffix, and the label host."`
	Address   string   `placeholder:"HOST:PORT" help:"Address that weir group owner and routers return for this worker."`
	Label     []string `placeholder:"KEY=VALUE" help:"Label of this worker; repeat it, or separate with commas."`
	Weight    *uint32  `placeholder:"N" help:"Capacity relative to the other workers, 1 to 10000. Default: 100."`

	Lease        time.Duration `default:"10s" help:"How long commands may run without contact to the cluster, 1s to 30s. A failover takes as long."`
	StopGrace    time.Duration `default:"10s" help:"Time from SIGTERM to SIGKILL in a planned stop."`
	MaxWrite     time.Duration `placeholder:"TIME" help:"How long a write can take effect after its process has died, at a store that checks no tokens. Successors wait that long."`
	PIDNamespace string        `name:"pid-namespace" enum:"auto,always,never" default:"auto" help:"Run each command in a PID namespace: auto (if privileged), always (in a user namespace if necessary) or never."`

	HealthCheck    string        `placeholder:"COMMAND" help:"Shell command that exits with status 0 while a shard's command works. It gets the same environment. Default: none."`
	HealthInterval time.Duration `default:"5s" help:"Time between health checks."`
	HealthDeadline time.Duration `default:"30s" help:"Restart a command whose health check has not passed for this long, from its start on."`
	HTTP           string        `name:"http" placeholder:"HOST:PORT" help:"Serve /metrics, /healthz and /readyz over plain HTTP, without authentication. Default: disabled."`

	Servers   []string `env:"WEIR_SERVERS" placeholder:"HOST:PORT" help:"Server addresses. Default: those found in --dir, or else the default ports of weir dev."`
	Dir       string   `env:"WEIR_DIR" type:"path" placeholder:"DIR" help:"Connect to the weir dev that runs in this directory."`
	LogLevel  string   `enum:"trace,debug,info,warn,error" default:"info" help:"Level of the log on standard error: trace, debug, info, warn or error."`
	LogFormat string   `enum:"text,json" default:"text" help:"Format of the log: text, or json with one object per line."`

	call.TLSFlags
}

// killAllowance is how long a command may outlive SIGKILL before it is reported as hung.
const killAllowance = 5 * time.Second

// Help is the command's detailed help.
func (*RunCmd) Help() string {
	return "Start the same line on several machines:\n\n  weir run nightly -- ./job.sh\n\n" +
		"The command runs once for each shard that this worker owns, with WEIR_GROUP, WEIR_SHARD, WEIR_SHARD_COUNT and WEIR_TOKEN in its " +
		"environment. If it exits, even with status 0, it is started again. All its processes are gone before a successor " +
		"starts: a watchdog kills them before the lease ends, even if weir run is paused or killed. This needs Linux.\n\n" +
		"Only the token covers a paused machine or container, a write that is still in the network, work handed to another service " +
		"(such as docker run or ssh), and a watchdog that fails together with weir run. To be safe in those cases, send WEIR_TOKEN with " +
		"each write, and make the store reject a token that is lower than one it has seen for the shard."
}

// Run works for the group until a signal arrives.
func (c *RunCmd) Run(x *call.Call) error {
	config, err := c.config()
	if err != nil {
		return err
	}
	if _, err := exec.LookPath(c.Command[0]); err != nil {
		return call.Usage("%v", err)
	}
	wrapper, err := proctree.NewWrapper(proctree.Namespaces(c.PIDNamespace))
	if err != nil {
		return err
	}
	x.OpenLog(c.LogFormat, c.LogLevel)
	log := x.Log.Logger("run")
	config.Logger = log
	// Exiting would let the lease expire, and a successor would start beside the surviving process.
	config.Abort = func(err error) {
		log.Error("a process has survived SIGKILL; its shard stays here until it is gone", "error", err)
	}
	log.Info("joining the group", "group", c.Group, "pid_namespace", wrapper.UsesNamespaces())

	if c.HTTP != "" {
		stop, err := serve.Probes("the HTTP address", c.HTTP, shards.DefaultProcess, log)
		if err != nil {
			return err
		}
		defer stop()
	}
	command := &shardcommand.Command{
		Wrapper: wrapper, Log: log, Args: c.Command, Lease: c.Lease, StopGrace: c.StopGrace,
		Check: c.HealthCheck, CheckInterval: c.HealthInterval, CheckTimeout: c.HealthDeadline / 2,
	}

	// A closing terminal sends SIGHUP twice, so it never forces the shutdown, and stays handled until the exit. nohup ignores it.
	var ctx context.Context = x
	if !signal.Ignored(syscall.SIGHUP) {
		ctx, _ = signal.NotifyContext(ctx, syscall.SIGHUP)
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	done := make(chan error, 1)
	go func() { done <- c.Work(ctx, config, command.Handle) }()
	for range 2 { // the first signal cancels x
		select {
		case err := <-done:
			return err
		case <-signals:
		}
	}
	return call.Failed("forced shutdown; the commands are killed, and their shards are reassigned when the lease expires, at the latest")
}

func (c *RunCmd) config() (config shards.Config, err error) {
	if c.Lease < time.Second || c.StopGrace < 0 || c.MaxWrite < 0 {
		return config, call.Usage("a duration is too short").
			Next("use a --lease of at least 1s, and a --stop-grace and --max-write of at least 0s")
	}
	config = shards.Config{
		Group: c.Group, Count: cmp.Or(c.Shards, 1), Name: c.Name, Address: c.Address, TLS: shards.TLSFiles(c.Files()),
		Lease: c.Lease, StopGrace: c.StopGrace + killAllowance, MaxWrite: c.MaxWrite, Resizable: c.Resizable, NoBarriers: true,
	}
	if c.MaxWrite > c.Lease/2 {
		return config, call.Usage("--max-write %v is invalid", c.MaxWrite).Next("use at most half of --lease, which is %v", c.Lease)
	}
	if c.HealthCheck != "" {
		if c.HealthInterval <= 0 || c.HealthInterval > c.HealthDeadline/2 {
			return config, call.Usage("--health-interval %v is invalid", c.HealthInterval).
				Next("use more than 0s, and at most half of --health-deadline, which is %v", c.HealthDeadline)
		}
		config.ProgressDeadline = c.HealthDeadline
	}
	if err := config.Validate(); err != nil {
		return config, call.Usage("%v", err)
	}
	config.Labels, err = cluster.ParseLabels("--label", c.Label)
	if err != nil {
		return config, err
	}
	config.Weight, err = cluster.ParseWeight(c.Weight)
	if err != nil {
		return config, err
	}
	config.Servers, err = (&call.Connection{Servers: c.Servers, Dir: c.Dir}).Addresses()
	return config, err
}

// Work runs the worker. Without --shards it first asks for a singleton, which creates a missing group, and then for any count.
func (c *RunCmd) Work(ctx context.Context, config shards.Config, handler shards.Handler) error {
	if c.Shards == 0 { // a mismatch does not turn this worker away, so the servers must not report one
		ctx = metadata.AppendToOutgoingContext(ctx, shardkey.MetaExpectedCount, shardkey.AnyCount)
	}
	err := shards.Run(ctx, config, handler)
	switch {
	case !errors.Is(err, shards.ErrCountMismatch):
		return err
	case c.Shards != 0:
		return call.Saying(client.Error{Class: client.Rejected, Err: err}, advice.Of(err))
	default:
		config.Count = 0
		return shards.Run(ctx, config, handler)
	}
}
