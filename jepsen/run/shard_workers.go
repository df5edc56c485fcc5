package run

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/python"
)

const (
	shardGroup = "jobs"
	shardCount = 12
	shardLease = 2 * time.Second
)

// workerKind is a way to own shards.
type workerKind string

const (
	goWorker      workerKind = "go"
	pythonWorker  workerKind = "python"
	wrappedWorker workerKind = "run"
)

var (
	workerKinds = []workerKind{goWorker, pythonWorker, wrappedWorker}
	kindOfNode  = map[string]workerKind{
		"n1": goWorker, "n2": goWorker, "n3": pythonWorker, "n4": pythonWorker, "n5": wrappedWorker, "n6": wrappedWorker,
	}
)

// installWorkers builds the programs in jepsen/internal/shardworker, and makes them the cluster's agents.
func installWorkers(ctx context.Context, o *Options, cfg *cluster.Config, control bool) error {
	const source = "jepsen/internal/shardworker"
	script, err := python.Command(ctx, cfg.Dir, source+"/worker.py", "psycopg2")
	if err != nil {
		return err
	}
	program, wrapper, tags := filepath.Join(cfg.Dir, "shardworker"), cfg.Binary, ""
	flags := []string{"--group", shardGroup, "--lease-ms", strconv.FormatInt(shardLease.Milliseconds(), 10)}
	if control {
		tags = "weirfault"
		flags = append(flags, "--control")
		cfg.Env = []string{"WEIR_ACCEPT_PLANTED_FAULT=yes"}
		wrapper, err = brokenBuild(ctx, o)
		if err != nil {
			return err
		}
	}
	wrapper, err = filepath.Abs(wrapper)
	if err != nil {
		return err
	}
	o.printf("building the workers")
	build := exec.CommandContext(ctx, "go", "build", "-tags", tags, "-o", program, "github.com/weir-project/weir/"+source)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the worker: %w\n%s", err, out)
	}
	cfg.Group, cfg.Agents = shardGroup, len(kindOfNode)
	cfg.Worker = func(name string) []string {
		namespace := "always"
		if name == "n6" { // as for a user without privileges
			namespace = "never"
		}
		commands := map[workerKind][]string{
			goWorker:     {program},
			pythonWorker: script,
			// The writer is the command's child, in a session of its own, so killing the command or its process group misses it.
			wrappedWorker: {
				wrapper, "run", shardGroup, "--shards", strconv.Itoa(shardCount), "--name", name, "--lease", shardLease.String(),
				"--stop-grace", "1s", "--pid-namespace", namespace, "--", "sh", "-c", `setsid "$@" & wait $!`, "sh", program,
			},
		}
		return slices.Concat(commands[kindOfNode[name]], flags, []string{"--name", name})
	}
	return nil
}
