package run

import (
	"context"
	"fmt"
	"maps"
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

// shardSetup is what the workloads for shards differ in.
type shardSetup struct {
	name, does string
	kindOf     map[string]workerKind // by node
	// keys is the number of units by which the evidence is checked. Unless the group resizes, those are its shards.
	keys     int
	resizes  bool
	failsafe bool
	// consumes adds a cursor; see shard_cursor.go.
	consumes bool
	// unfenced selects the second kind of control run; see shard_unfenced.go.
	unfenced bool
	// controls is the setup of the control runs, if that is another one.
	controls *shardSetup
}

var (
	mixedWorkers = &shardSetup{
		name: "shard-fencing", keys: shardCount, consumes: true,
		does: "Go workers, Python workers and weir run share a shard group and write to PostgreSQL, through faults and a restore",
		kindOf: map[string]workerKind{
			"n1": goWorker, "n2": goWorker, "n3": pythonWorker, "n4": pythonWorker, "n5": wrappedWorker, "n6": wrappedWorker,
		},
	}
	resizedOutbox = &shardSetup{
		name: "shard-resize", keys: outboxKeys, resizes: true, consumes: true,
		does:   "Go and Python workers relay an outbox and follow a cursor while their group is resized, through faults and a restore",
		kindOf: map[string]workerKind{"n1": goWorker, "n2": goWorker, "n3": goWorker, "n4": pythonWorker, "n5": goWorker, "n6": pythonWorker},
		controls: &shardSetup{ // only Go has builds with a broken fence
			name: "shard-resize", keys: outboxKeys, resizes: true,
			does:   "Go workers relay an outbox in PostgreSQL while their group is resized",
			kindOf: map[string]workerKind{"n1": goWorker, "n2": goWorker, "n3": goWorker, "n4": goWorker, "n5": goWorker, "n6": goWorker},
		},
	}
	failsafeOutbox = &shardSetup{
		name: "shard-failsafe", keys: outboxKeys, resizes: true, failsafe: true,
		does:   "workers in failsafe mode relay an outbox through the faults of shard-resize, outages of the cluster and failovers of PostgreSQL",
		kindOf: map[string]workerKind{"n1": goWorker, "n2": goWorker, "n3": goWorker, "n4": pythonWorker, "n5": goWorker, "n6": pythonWorker},
	}
)

func (u *shardSetup) kinds() []workerKind {
	return slices.Compact(slices.Sorted(maps.Values(u.kindOf)))
}

func (u *shardSetup) keyNames() (names []string) {
	for i := range u.keys {
		names = append(names, strconv.Itoa(i))
	}
	return names
}

// installWorkers builds the programs in jepsen/internal/shardworker, and makes them the cluster's agents.
func (u *shardSetup) installWorkers(ctx context.Context, o *Options, cfg *cluster.Config, control bool) (err error) {
	const source = "jepsen/internal/shardworker"
	var script []string
	if slices.Contains(u.kinds(), pythonWorker) {
		script, err = python.Command(ctx, source+"/worker.py", "psycopg2")
	}
	if err != nil {
		return err
	}
	program, wrapper, tags := filepath.Join(cfg.Dir, "shardworker"), cfg.Binary, ""
	flags := []string{"--group", shardGroup, "--lease-ms", strconv.FormatInt(shardLease.Milliseconds(), 10)}
	if u.failsafe {
		flags = append(flags, "--failsafe")
	}
	if u.consumes {
		flags = append(flags, "--consume")
	}
	if u.unfenced {
		tags = "weirunfenced"
	} else if control {
		tags = "weirfault"
		flags = append(flags, "--control")
		cfg.Env = []string{"WEIR_ACCEPT_PLANTED_FAULT=yes"}
	}
	if control && slices.Contains(u.kinds(), wrappedWorker) {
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
	cfg.Group, cfg.Agents = shardGroup, len(u.kindOf)
	cfg.Worker = func(name string) []string {
		return slices.Concat([]string{"env", "WEIR_LOCK_DIR=" + lockDirOf(name, cfg.Dir)}, u.command(name, program, wrapper, script), flags, []string{"--name", name})
	}
	return nil
}

// lockDirOf lets most workers prove each other's exits, as on one machine. The shards of n2 always wait for its lease, like those of
// the Python workers.
func lockDirOf(name, dir string) string {
	if name == "n2" {
		return "off"
	}
	return dir
}

func (u *shardSetup) command(name, program, wrapper string, script []string) []string {
	namespace := "always"
	if name == "n6" { // as for a user without privileges
		namespace = "never"
	}
	switch kind := u.kindOf[name]; {
	case u.resizes && kind == pythonWorker:
		return slices.Concat(script, []string{"--outbox", strconv.Itoa(shardCount)})
	case u.resizes: // operators then have destinations of both kinds
		return []string{program, "--outbox", strconv.Itoa(shardCount), "--warm-up=" + strconv.FormatBool(name <= "n"+strconv.Itoa(len(u.kindOf)-2))}
	case kind == goWorker:
		return []string{program}
	case kind == pythonWorker:
		return script
	default: // the writer is the command's child, in a session of its own, so killing the command or its process group misses it
		return []string{
			wrapper, "run", shardGroup, "--shards", strconv.Itoa(shardCount), "--name", name, "--lease", shardLease.String(),
			"--stop-grace", "1s", "--pid-namespace", namespace, "--", "sh", "-c", `setsid "$@" & wait $!`, "sh", program,
		}
	}
}
