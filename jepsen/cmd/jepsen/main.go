// Jepsen runs Weir as real processes, injects faults under load, and checks its guarantees.
package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/jepsen/internal/hosts"
	programs "github.com/weir-project/weir/jepsen/internal/program"
	"github.com/weir-project/weir/jepsen/internal/programrun"
	"github.com/weir-project/weir/jepsen/internal/run"
)

// flags are common to all runs.
type flags struct {
	Seed   uint64 `help:"Seed for requests and faults. Default: random, and printed."`
	Short  bool   `help:"Use fewer faults and lower minimum counts, as in CI."`
	Binary string `type:"path" placeholder:"FILE" help:"The weir binary to test. Default: build it from source."`
	Keep   bool   `help:"Keep the directory of a successful run. Failed runs are always kept."`
	Dir    string `type:"path" default:"jepsen/store" help:"Parent of the run directories."`

	Plaintext bool `help:"Turn mutual TLS off in run, case and soak, and use loopback addresses."`
}

type program struct {
	flags

	Run struct {
		Workload string        `default:"ownership" help:"Workload to run; see list."`
		Faults   []string      `placeholder:"KIND,..." help:"Faults from list, or none. Default: all but upgrades and restores."`
		Time     time.Duration `default:"2m" help:"Duration of fault injection."`
		Require  []string      `placeholder:"KIND,..." help:"Additional faults, each injected at least once."`
		Aged     bool          `help:"Age the cluster first, so that agents and clients have outlived the request retention."`
	} `cmd:"" help:"Run a workload under faults."`
	Case struct {
		Name string        `arg:"" help:"Name of the case; see list."`
		Time time.Duration `help:"Duration of fault injection. Default: 1m."`
	} `cmd:"" help:"Run the workload and faults of a reported incident."`
	List struct{} `cmd:"" help:"List workloads, cases and faults."`

	Soak   soakCommand   `cmd:"" help:"Run repeatedly with varying workloads, faults and seeds. Resumes after an interruption."`
	Report reportCommand `cmd:"" help:"Write a self-contained HTML report of one or more runs."`
	Rerun  rerunCommand  `cmd:"" help:"Repeat a run with the same seed."`
	Check  struct {
		Directory string `arg:"" type:"existingdir" help:"A run directory."`
	} `cmd:"" help:"Rerun the checkers on a run directory."`
	// Search is the subprocess of the linearizability checker.
	Search struct {
		Directory string `arg:"" type:"existingdir"`
	} `cmd:"" hidden:""`

	AdmitRace struct{} `cmd:"" help:"Race Add against Move for one absent dispatcher through two servers."`
	Failover  struct {
		Trials int `help:"Trials per failure mode. Default: 50, or 3 with --short."`
	} `cmd:"" help:"Measure replication stalls after an owner failure, a move or a drain."`
	PgE2e struct {
		Postgres int `default:"15" enum:"15,18" help:"Version of the source: 15 (the system's package) or 18."`

		Time time.Duration `help:"Use small tables, and inject kills, pauses and partitions for this long, as soak does."`
	} `cmd:"" name:"pg-e2e" help:"Replicate pgbench and a schema with migrations under faults of the sink, kills, pauses and partitions."`
	Replay         struct{}        `cmd:"" help:"Compare state hashes across servers, snapshots and restarts."`
	FenceFaults    struct{}        `cmd:"" help:"Partition and pause agents around lease expiry, with each kind of sink database."`
	Lockout        struct{}        `cmd:"" help:"Keep one agent from the source or the sink while it sends heartbeats."`
	ShardFaults    programsCommand `cmd:"" help:"Run generated programs of a shard group under operations and faults, and shrink those that fail (as root)."`
	PerformProgram struct {
		Job string `arg:"" type:"existingfile"`
	} `cmd:"" hidden:""`
	ShardFencing struct {
		Time time.Duration `help:"Duration of fault injection. Default: 30m, or one round of faults with --short."`
	} `cmd:"" help:"Run Go workers, Python workers and weir run in one shard group, under faults and a restore (as root)."`
	ShardResize struct {
		Time time.Duration `help:"How long to inject faults. Default: 30m, or one round with --short."`
	} `cmd:"" help:"Resize an outbox continually under the faults of shard-fencing; needs root and PostgreSQL."`
	ShardFailsafe struct {
		Time time.Duration `help:"How long to inject faults. Default: 30m, or one round with --short."`
	} `cmd:"" help:"Run shard-resize in failsafe mode, with outages of the cluster and failovers of PostgreSQL (as root)."`
	BadWorker struct {
		Time time.Duration `help:"Duration of the misbehavior. Default: 10m, or 30s with --short."`
	} `cmd:"" help:"Run a worker that floods the servers beside a healthy group and an administrator (as root)."`
}

// The commands `case NAME`, and that of a generated program's subprocess.
const (
	caseCommand    = "case <name>"
	performCommand = programrun.PerformCommand + " <job>"
)

func main() { os.Exit(start(os.Args[1:])) }

func start(args []string) int {
	var p program
	parser, err := kong.New(&p, kong.Name("jepsen"), kong.Description("Checks Weir's guarantees on real processes under injected faults."))
	if err != nil {
		fmt.Fprintln(os.Stderr, "jepsen:", err)
		return 2
	}
	parsed, err := parser.Parse(args)
	if err != nil {
		fmt.Fprintln(os.Stderr, "jepsen:", err)
		return 2
	}
	if p.Seed == 0 {
		p.Seed = rand.Uint64N(1<<32) + 1
	}
	command := parsed.Command()
	if r := &p.Run; command == "run" && run.Scripted(r.Workload) && len(r.Faults)+len(r.Require) == 0 && !r.Aged {
		command = r.Workload
	}
	isolated := []string{"run", "list", caseCommand, "bad-worker", "shard-fencing", "shard-resize", "shard-failsafe", performCommand}
	if slices.Contains(isolated, command) {
		if code, done := isolate(); done {
			return code
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	options := &run.Options{
		Seed: p.Seed, Short: p.Short, Binary: p.Binary, Dir: p.Dir, Keep: p.Keep, Out: os.Stdout,
		Trials: p.Failover.Trials, Postgres: p.PgE2e.Postgres, Kept: page, Plaintext: p.Plaintext,
		Time: max(p.PgE2e.Time, p.ShardFencing.Time, p.ShardResize.Time, p.ShardFailsafe.Time, p.BadWorker.Time),
	}
	err = p.perform(ctx, command, options)
	switch {
	case err == nil:
		return 0
	case errors.Is(err, run.ErrFailed), errors.Is(err, programrun.ErrFailed):
		return 1
	case strings.HasSuffix(command, "<directory>"), command == performCommand: // there is no seed to print
		fmt.Fprintln(os.Stderr, "jepsen:", err)
		return 1
	default:
		if command == caseCommand {
			command = "run"
		}
		fmt.Fprintf(os.Stderr, "jepsen: %v\nseed %d\nrerun: %s\n", err, p.Seed, options.Rerun(command))
		return 1
	}
}

// perform executes a subcommand.
func (p *program) perform(ctx context.Context, command string, options *run.Options) error {
	switch command {
	case "run":
		options.Workload, options.Faults, options.Time = p.Run.Workload, p.Run.Faults, p.Run.Time
		options.Aged, options.Require = p.Run.Aged, p.Run.Require
		return run.Compose(ctx, options)
	case caseCommand:
		options.Time = p.Case.Time
		if err := options.UseCase(p.Case.Name); err != nil {
			return err
		}
		return run.Compose(ctx, options)
	case "list":
		run.List(options)
		fmt.Println("words of the programs of shard-faults")
		return programs.Describe(os.Stdout)
	case "shard-faults":
		return p.ShardFaults.run(ctx, &p.flags)
	case performCommand:
		return programrun.Perform(ctx, p.PerformProgram.Job, os.Stdout)
	case "check <directory>":
		return run.Recheck(ctx, options, p.Check.Directory)
	case "search <directory>":
		return run.Search(p.Search.Directory, os.Stdout)
	case "soak":
		return p.Soak.run(ctx, options)
	case "report <directory>":
		return page(p.Report.Directory)
	case "rerun <directory>":
		return p.Rerun.run(p.Binary)
	}
	named := map[string]func(context.Context, *run.Options) error{
		"admit-race": run.AdmitRace, "failover": run.Failover, "pg-e2e": run.Postgres, "replay": run.Replay,
		"fence-faults": run.FenceFaults, "lockout": run.Lockout, "shard-fencing": run.ShardFencing, "bad-worker": run.BadWorker,
		"shard-resize": run.ShardResize, "shard-failsafe": run.ShardFailsafe,
	}
	execute, known := named[command]
	switch {
	case !known:
		return fmt.Errorf("command %q is not implemented", command)
	case options.Short:
		return run.RetryInconclusive(ctx, options, execute)
	default:
		return execute(ctx, options)
	}
}

// isolate re-executes the harness in private namespaces if possible. done is false in the process that should run the
// command.
func isolate() (code int, done bool) {
	code, done, why := hosts.Isolate()
	if !done && why != "" {
		fmt.Fprintf(os.Stderr, "jepsen: the processes share this machine's network: %s; `list` says which faults are missing\n", why)
	}
	return code, done
}
