// Jepsen runs the shipped program as real processes, kills them under load, and checks that every promise was kept.
package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/jepsen/hosts"
	"github.com/weir-project/weir/jepsen/run"
)

// flags are common to all runs.
type flags struct {
	Seed   uint64 `help:"Chooses what is asked for and who is killed when. Default: a new one, printed."`
	Short  bool   `help:"The share of a continuous build: fewer faults, lower floors."`
	Binary string `type:"path" placeholder:"FILE" help:"The program under test. Default: it is built."`
	Keep   bool   `help:"Keep the run's folder although all was well; a failed run is always kept."`
	Dir    string `type:"path" default:"jepsen/store" help:"Where run folders are made."`

	Plaintext bool `help:"Turn mutual TLS off in run, case and soak, and use loopback addresses."`
}

type program struct {
	flags

	Run struct {
		Workload string        `default:"ownership" help:"What goes on while things break; see list."`
		Faults   []string      `placeholder:"KIND,..." help:"What breaks; see list. Default: all that works here, except upgrades and restores. none: nothing."`
		Time     time.Duration `default:"2m" help:"How long faults come."`
		Require  []string      `placeholder:"KIND,..." help:"Further kinds of faults, each of which must come at least once."`
		Aged     bool          `help:"Age the cluster first, so that agents and clients have outlived the request retention."`
	} `cmd:"" help:"A workload under faults of any kinds."`
	Case struct {
		Name string        `arg:"" help:"Which one; see list."`
		Time time.Duration `help:"How long faults come. Default: 1m."`
	} `cmd:"" help:"What has happened to others: a workload and the faults that it took."`
	List struct{} `cmd:"" help:"Name the workloads and the kinds of faults."`

	Soak   soakCommand   `cmd:"" help:"One run after the other, with changing workloads, faults and seeds. Goes on where it was interrupted."`
	Report reportCommand `cmd:"" help:"Draw a run's folder, or a folder of runs, as a page that stands alone."`
	Rerun  rerunCommand  `cmd:"" help:"Do the run of a folder again, with its seed."`
	Check  struct {
		Folder string `arg:"" type:"existingdir" help:"Of a run that was kept."`
	} `cmd:"" help:"Judge a kept run again, from its files alone."`
	// Search is what the checks start as a process of its own.
	Search struct {
		Folder string `arg:"" type:"existingdir"`
	} `cmd:"" hidden:""`

	Kills     struct{} `cmd:"" help:"kill -9 of leaders, followers and owners under admissions and writes."`
	AdmitRace struct{} `cmd:"" help:"Add against Move for one absent dispatcher through two servers."`
	Failover  struct {
		Trials int `help:"How often an owner is hit in each way. Default: 50, short 3."`
	} `cmd:"" help:"How long work stands still when its owner is lost, moved or drained."`
	PgE2e  struct{} `cmd:"" name:"pg-e2e" help:"pgbench from one PostgreSQL to another, through kills, pauses and cuts."`
	Replay struct{} `cmd:"" help:"Equal logs give equal states, also through snapshots and restarts."`
	// kong makes fence-faults of it.
	FenceFaults struct{} `cmd:"" help:"Agents cut off and stopped around the end of their leases, into every kind of database."`
}

// playCase is the command `case NAME`.
const playCase = "case <name>"

func main() { os.Exit(start(os.Args[1:])) }

func start(args []string) int {
	var p program
	parser, err := kong.New(&p, kong.Name("jepsen"), kong.Description("Checks Weir's promises on real processes."))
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
	if c := parsed.Command(); c == "run" || c == "list" || c == playCase {
		if code, done := isolate(); done {
			return code
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	options := &run.Options{Seed: p.Seed, Short: p.Short, Binary: p.Binary, Dir: p.Dir, Keep: p.Keep, Out: os.Stdout, Trials: p.Failover.Trials, Kept: page}
	options.Plaintext = p.Plaintext
	err = p.perform(ctx, parsed.Command(), options)
	switch {
	case err == nil:
		return 0
	case errors.Is(err, run.ErrFailed):
		return 1
	case strings.HasSuffix(parsed.Command(), "<folder>"): // it has no seed of its own
		fmt.Fprintln(os.Stderr, "jepsen:", err)
		return 1
	default:
		command := parsed.Command()
		if command == playCase {
			command = "run"
		}
		fmt.Fprintf(os.Stderr, "jepsen: %v\nseed %d\nrerun: %s\n", err, p.Seed, options.Rerun(command))
		return 1
	}
}

// perform does what a command says.
func (p *program) perform(ctx context.Context, command string, options *run.Options) error {
	switch command {
	case "run":
		options.Workload, options.Faults, options.Time = p.Run.Workload, p.Run.Faults, p.Run.Time
		options.Aged, options.Require = p.Run.Aged, p.Run.Require
		return run.Compose(ctx, options)
	case playCase:
		options.Time = p.Case.Time
		if err := options.Play(p.Case.Name); err != nil {
			return err
		}
		return run.Compose(ctx, options)
	case "list":
		run.List(options)
		return nil
	case "check <folder>":
		return run.Again(ctx, options, p.Check.Folder)
	case "search <folder>":
		return run.Search(p.Search.Folder, os.Stdout)
	case "soak":
		return p.Soak.run(ctx, options)
	case "report <folder>":
		return page(p.Report.Folder)
	case "rerun <folder>":
		return p.Rerun.run(p.Binary)
	}
	named := map[string]func(context.Context, *run.Options) error{
		"kills": run.Kills, "admit-race": run.AdmitRace, "failover": run.Failover, "pg-e2e": run.Postgres, "replay": run.Replay,
		"fence-faults": run.FenceFaults,
	}
	play, known := named[command]
	switch {
	case !known:
		return fmt.Errorf("command %q has nothing to do", command)
	case options.Short:
		return run.Share(ctx, options, play)
	default:
		return play(ctx, options)
	}
}

// isolate goes on in namespaces of our own, where that can be; done is false in the process that shall do the work.
func isolate() (code int, done bool) {
	code, done, why := hosts.Isolate()
	if !done && why != "" {
		fmt.Fprintf(os.Stderr, "jepsen: the processes share this machine's network: %s; `list` says which faults are missing\n", why)
	}
	return code, done
}
