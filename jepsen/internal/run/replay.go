package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/sleep"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

// replay holds the state of [Replay].
type replay struct {
	*harness
	rand      *rand.Rand
	observer  *observer
	view      *workload.ClusterView
	clients   []*workload.Client
	snapshots int // restarts that had a snapshot
	restarts  int
}

// replayPlan holds the run's minimum counts.
type replayPlan struct{ commands, restarts int }

// operations returns the number of operations needed, allowing for duplicate requests.
func (p replayPlan) operations() int { return p.commands * 4 / 3 }

// compared returns the minimum number of indexes to compare across restarts.
func (p replayPlan) compared() int { return 10 * p.restarts }

// Replay checks that restarts reproduce the state. It sends a few thousand commands while it kills the servers in turn. Each
// restarts from its snapshot and log, and must then report the same state hashes as before, and as the other servers.
func Replay(ctx context.Context, o *Options) (err error) {
	b, err := startHarness(ctx, o, "replay", func(c *cluster.Config) error {
		c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = 200, time.Second, 100
		return nil
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	plan := replayPlan{commands: sized(o, 4000, 1000), restarts: sized(o, 12, 3)}
	r := &replay{harness: b, rand: rand.New(rand.NewPCG(o.Seed, 0x5eed)), view: workload.NewClusterView([]string{"n1", "n2", "n3"})}
	if err := r.prepare(ctx); err != nil {
		return err
	}
	if err := r.drive(ctx, plan); err != nil {
		return err
	}
	return r.finish(ctx, plan)
}

const replayFeed = "replayed"

func (r *replay) prepare(ctx context.Context) error {
	err := r.create(ctx, &feed{name: replayFeed, tables: changelog.SmallTables("p", 24)})
	if err != nil {
		return err
	}
	r.observer, err = newObserver(r.harness, r.view)
	if err != nil {
		return err
	}
	for i := range 6 {
		source := rand.New(rand.NewPCG(r.options.Seed, uint64(i)))
		mine, twin, err := r.pair(fmt.Sprintf("c%d", i+1), -1, source)
		if err != nil {
			return err
		}
		r.clients = append(r.clients, &workload.Client{Name: mine.Name, Doer: mine, Twin: twin, Clock: mine.Clock, Rand: source})
	}
	return nil
}

// drive sends commands and restarts servers until both minimum counts are met.
func (r *replay) drive(ctx context.Context, plan replayPlan) error {
	work, stop := context.WithCancel(ctx)
	defer stop()
	var wait sync.WaitGroup
	var requestErr error
	wait.Go(func() { r.observer.run(work) })
	admissions := &workload.Admissions{Clients: r.clients, Board: r.view, Rate: 200, TwinShare: 20}
	wait.Go(func() { requestErr = admissions.Run(work) })
	wait.Go(func() { r.sampleHashes(work) })
	err := r.restartAll(ctx, plan)
	for err == nil && r.recorder.Count() < plan.operations() && ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	stop()
	wait.Wait()
	return errors.Join(err, requestErr)
}

// sampleHashes keeps recording the servers' hashes at the newest index that all have applied.
func (r *replay) sampleHashes(ctx context.Context) {
	for last := uint64(0); ctx.Err() == nil; sleep.For(ctx, 40*time.Millisecond) {
		applied, _ := r.observer.applied(ctx)
		if len(applied) == len(r.servers) {
			if index := slices.Min(slices.Collect(maps.Values(applied))); index > last {
				r.observer.hashesAt(ctx, index)
				last = index
			}
		}
	}
}

// restartAll kills and restarts the servers in turn, and reads the recorded hashes again after each restart. It adds
// restarts if too few indexes were compared, as when a server took a snapshot just before the kill.
func (r *replay) restartAll(ctx context.Context, plan replayPlan) error {
	each := plan.operations() / (plan.restarts + 1)
	for n := 0; n < plan.restarts || r.compared() < plan.compared() && n < 5*plan.restarts; n++ {
		for r.recorder.Count() < min(n+1, plan.restarts)*each {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			time.Sleep(50 * time.Millisecond)
		}
		server := r.cluster.Servers[n%len(r.cluster.Servers)]
		r.awaitSnapshot(ctx, server.Name)
		r.awaitTail(ctx, n%len(r.servers), server.Name)
		incarnation, err := server.Kill()
		if err != nil {
			return err
		}
		found := r.snapshotsOf(server.Name)
		if found > 0 {
			r.snapshots++
		}
		time.Sleep(time.Duration(r.rand.IntN(700)) * time.Millisecond)
		if err := server.Start(); err != nil {
			return err
		}
		r.restarts++
		r.options.printf("restart %d: %s (pid %d killed), %d snapshots on disk, %d commands so far",
			n+1, server.Name, incarnation.PID, found, r.recorder.Count())
		if err := r.awaitRestart(ctx, n%len(r.servers)); err != nil {
			if ctx.Err() != nil {
				return err
			}
			r.summary.violate("after restart %d: %v", n+1, err)
			return nil
		}
		r.rereadHashes(ctx)
	}
	return nil
}

// compared counts the indexes that were compared across a restart so far.
func (r *replay) compared() int {
	return int(checker.Hashes(r.observer.samples()).Figures[checker.AcrossRestarts])
}

// awaitSnapshot waits some seconds for a server to have one.
func (r *replay) awaitSnapshot(ctx context.Context, server string) {
	for range 200 {
		if r.snapshotsOf(server) > 0 || ctx.Err() != nil {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// A server is killed when it has between minTail and minTail+tailSlack entries after its latest snapshot, so that its restart
// has entries to replay. The upper bound leaves time to record their hashes before the next snapshot, at 200 entries.
const minTail, tailSlack = 50, 60

// awaitTail waits until a server has enough entries after its latest snapshot, and records their hashes. Replay after the
// restart must reproduce them.
func (r *replay) awaitTail(ctx context.Context, server int, name string) {
	for range 400 {
		applied, _ := r.observer.applied(ctx)
		behind := applied[server] - min(applied[server], r.newestSnapshot(name))
		if behind >= minTail && behind <= minTail+tailSlack || ctx.Err() != nil {
			for index := applied[server] - minTail + 1; index <= applied[server] && ctx.Err() == nil; index++ {
				r.observer.hashesAt(ctx, index)
			}
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// newestSnapshot returns the index of a server's latest snapshot, whose directory is named term-index-time.
func (r *replay) newestSnapshot(server string) (newest uint64) {
	for _, dir := range r.snapshotFiles(server, "*-*-*") {
		if index, err := strconv.ParseUint(strings.Split(filepath.Base(dir), "-")[1], 10, 64); err == nil {
			newest = max(newest, index)
		}
	}
	return newest
}

// snapshotsOf counts complete snapshots in a server's data directory.
func (r *replay) snapshotsOf(server string) int { return len(r.snapshotFiles(server, "*/meta.json")) }

func (r *replay) snapshotFiles(server, pattern string) (paths []string) {
	for _, dir := range []string{"snapshots", "*/snapshots"} {
		list, _ := filepath.Glob(filepath.Join(r.cluster.DataDir(server), dir, pattern)) // fails only for a malformed pattern
		paths = append(paths, list...)
	}
	return paths
}

// awaitRestart waits until a restarted server has applied entries again, and all servers respond.
func (r *replay) awaitRestart(ctx context.Context, server int) error {
	ctx, cancel := context.WithTimeout(ctx, 60*time.Second)
	defer cancel()
	for {
		if applied, _ := r.observer.applied(ctx); applied[server] > 0 && len(applied) == len(r.servers) {
			return nil
		}
		if crashed := r.cluster.Crashed(); len(crashed) > 0 {
			return errors.New(crashed[0])
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return fmt.Errorf("%s does not serve 60 s after its restart", r.servers[server].ID)
		}
	}
}

// rereadHashes rereads the most recently recorded hashes, which a restarted server has recomputed from its snapshot and log.
func (r *replay) rereadHashes(ctx context.Context) {
	const newest = 60
	seen := map[uint64]bool{}
	for _, h := range r.observer.samples() {
		seen[h.Index] = true
	}
	indexes := slices.Sorted(maps.Keys(seen))
	for _, index := range indexes[max(0, len(indexes)-newest):] {
		r.observer.hashesAt(ctx, index)
	}
}

func (r *replay) finish(ctx context.Context, plan replayPlan) error {
	ops, err := r.checkDurable(ctx)
	if err != nil {
		return err
	}
	for _, state := range []weirv1.OperatorState{weirv1.OperatorState_OPERATOR_STATE_FINISHED, weirv1.OperatorState_OPERATOR_STATE_RUNNING} {
		if err := r.observer.pollOperators(ctx, state); err != nil {
			r.summary.violate("operators cannot be listed: %v", err)
		}
	}
	r.rereadHashes(ctx)
	r.stop()
	if err := r.observer.save(); err != nil {
		return err
	}
	hashes := checker.Hashes(r.observer.samples())
	s := r.summary
	s.add(hashes, checker.RealTime(ops), checker.UniqueEffects(ops), checker.OneOperator(ops, r.observer.listed()))
	s.note("3 servers that snapshot after 200 entries and keep 100; %d restarts after kill -9, %d of them with a snapshot",
		r.restarts, r.snapshots)
	s.count("commands", float64(decided(ops)), float64(plan.commands))
	s.count("restarts from snapshot and log", float64(r.snapshots), float64(plan.restarts))
	s.count("indexes compared on three servers", float64(hashes.Figures["indexes compared on three servers"]), float64(plan.commands/20))
	s.count("indexes compared before and after a restart", float64(hashes.Figures[checker.AcrossRestarts]), float64(plan.compared()))
	s.outcomes(ops)
	r.removeBinary()
	return s.finish(r.options)
}

// decided counts requests that got a verdict.
func decided(ops []*history.Operation) int {
	seen := map[string]bool{}
	for _, op := range ops {
		if op.Answer.Outcome.Acknowledged() {
			seen[op.Request] = true
		}
	}
	return len(seen)
}
