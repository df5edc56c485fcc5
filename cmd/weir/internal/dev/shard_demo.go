package dev

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/advice"
)

const (
	shardsDemo      = "shards"
	shardsPerWorker = 4
	// recoveryLimit bounds each wait of the demo. It exceeds the scheduler's cooldowns.
	recoveryLimit = 2 * time.Minute
)

// shardDemo kills and pauses the workers of a shard group, and resizes it. It learns the owners from the workers' database, and not from Weir.
type shardDemo struct {
	cfg   *Config
	fleet *fleet
	api   *client.Client
	out   *screen
	began time.Time

	db     *sql.DB
	jobs   []job
	shards int
	owners map[string][]string // the shards of each worker
}

func (d *shardDemo) logf(format string, args ...any) {
	d.out.line("%5.1fs  "+format, append([]any{time.Since(d.began).Seconds()}, args...)...)
}

func (d *shardDemo) conclusion() []string { return nil }

// queues is also the count that the group is resized to.
func (d *shardDemo) queues() int { return 2 * shardsPerWorker * d.cfg.Agents }

func (d *shardDemo) run(ctx context.Context) (err error) {
	d.db, err = openJobs(d.fleet.dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.db.Close()) }()
	if err := d.perform(ctx); err != nil {
		return err
	}
	d.out.line("\npassed: every job was written once and in order, and no old owner wrote after the next one (seed %d)", d.cfg.Seed)
	return nil
}

// checkShardDemo returns an error if the demo cannot run in dir.
func checkShardDemo(dir string) error {
	if pauseSignal == nil {
		return advice.Errorf("the demo shards pauses processes, which needs Linux or macOS").Next("try --demo shop")
	}
	if _, err := os.Stat(filepath.Join(dir, jobsFile)); err == nil {
		return advice.Errorf("directory %s holds an earlier demo", dir).
			Next("use another, or omit --demo to restart its cluster")
	}
	return nil
}

func (d *shardDemo) perform(ctx context.Context) error {
	if _, err := d.db.ExecContext(ctx, jobsSchema); err != nil {
		return err
	}
	for queue := range d.queues() {
		if _, err := d.db.ExecContext(ctx, "INSERT INTO fence (queue) VALUES (?)", queue); err != nil {
			return err
		}
	}
	d.shards = d.queues() / 2
	create := &weirv1.CreateGroupRequest{Name: demoGroup, Count: uint32(d.shards)}
	if _, err := weirv1.NewGroupsClient(d.api).CreateGroup(ctx, create); err != nil {
		return err
	}
	d.out.line("\n%d workers share the %d shards of the group %s, with a lease of %s. Each shard has 2 queues, whose numbered jobs\nits owner writes to %s\n",
		d.cfg.Agents, d.shards, demoGroup, demoLease, filepath.Join(d.fleet.dir, jobsFile))
	r := rand.New(rand.NewPCG(uint64(d.cfg.Seed), 0))
	faults := []func(context.Context, *child) error{d.kill, d.pause, d.killLeader}
	if err := d.awaitOwners(ctx, ""); err != nil {
		return err
	}
	for _, inject := range faults {
		if err := errors.Join(clock.Sleep(ctx, clock.SystemTimers{}, d.cfg.Pace/10), d.awaitOwners(ctx, "")); err != nil {
			return err
		}
		busy := slices.Sorted(maps.Keys(d.owners))
		if err := inject(ctx, d.fleet.byName(busy[r.IntN(len(busy))])); err != nil {
			return err
		}
	}
	if err := d.resize(ctx); err != nil {
		return err
	}
	return d.verify(ctx)
}

func (d *shardDemo) resize(ctx context.Context) error {
	d.shards = d.queues()
	d.logf("weir group resize %s --shards %d; each shard is split in two while the others work", demoGroup, d.shards)
	request := &weirv1.ResizeGroupRequest{Name: demoGroup, Count: uint32(d.shards)}
	if _, err := weirv1.NewGroupsClient(d.api).ResizeGroup(ctx, request); err != nil {
		return err
	}
	err := d.await(ctx, "the resize", func() (bool, error) {
		group, err := d.api.Group(ctx, demoGroup, nil)
		return group.GetResizeLeft() == 0, err
	})
	return errors.Join(err, d.awaitOwners(ctx, ""))
}

func (d *shardDemo) kill(ctx context.Context, worker *child) error {
	d.logf("kill -9 %s (pid %d); its shards move when another worker has reported its exit, or its lease has expired", worker.name, worker.pid())
	if !worker.kill() {
		return fmt.Errorf("%s had already exited", worker.name)
	}
	if err := d.awaitOwners(ctx, worker.name); err != nil {
		return err
	}
	d.logf("restarting %s", worker.name)
	return d.fleet.start(worker)
}

func (d *shardDemo) pause(ctx context.Context, worker *child) error {
	if err := d.pauseUntilReplaced(ctx, worker); err != nil {
		return err
	}
	d.logf("kill -CONT %s; it still believes that its lease check has passed, and writes", worker.name)
	var stale job
	err := d.await(ctx, "the database to reject the stale write", func() (bool, error) {
		err := d.db.QueryRowContext(ctx, "SELECT queue, job, token FROM rejected WHERE worker = ?", worker.name).
			Scan(&stale.queue, &stale.number, &stale.token)
		if errors.Is(err, sql.ErrNoRows) {
			return false, nil
		}
		return true, err
	})
	if err == nil {
		d.logf("the database rejected job %d of queue %s from %s: token %d is older than %d",
			stale.number, stale.queue, worker.name, stale.token, auditJobs(d.jobs)[stale.queue].token)
	}
	return err
}

func (d *shardDemo) pauseUntilReplaced(ctx context.Context, worker *child) (err error) {
	t := trapOf(d.fleet.dir, worker.name)
	if err := os.WriteFile(t.armed, nil, 0o600); err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, os.RemoveAll(t.armed), os.RemoveAll(t.sprung), worker.signal(resumeSignal))
	}()
	if err := d.await(ctx, worker.name+" to begin a write", func() (bool, error) { return t.isSprung(), nil }); err != nil {
		return err
	}
	d.logf("kill -STOP %s (pid %d), between a lease check and its write", worker.name, worker.pid())
	if err := worker.signal(pauseSignal); err != nil {
		return err
	}
	return d.awaitOwners(ctx, worker.name)
}

func (d *shardDemo) killLeader(ctx context.Context, _ *child) error {
	status, err := d.api.Status(ctx, false, nil)
	if err != nil {
		return err
	}
	leader := d.fleet.byName(status.GetLeader())
	if leader == nil || !leader.kill() {
		return fmt.Errorf("the leader %q is not running", status.GetLeader())
	}
	d.logf("kill -9 %s, the leader of the servers", leader.name)
	if err := errors.Join(clock.Sleep(ctx, clock.SystemTimers{}, demoLease), d.awaitOwners(ctx, "")); err != nil {
		return err
	}
	d.logf("every shard is being written a lease later; restarting %s", leader.name)
	return d.fleet.start(leader)
}

// awaitOwners waits until every queue has a new job from another worker than absent, and prints the owners if they have changed.
func (d *shardDemo) awaitOwners(ctx context.Context, absent string) error {
	if err := d.readNewJobs(ctx); err != nil {
		return err
	}
	seen, writers := len(d.jobs), map[string]string{}
	err := d.await(ctx, "every shard to be written", func() (bool, error) {
		err := d.readNewJobs(ctx)
		for _, j := range d.jobs[seen:] {
			if j.worker != absent {
				writers[j.queue] = j.worker
			}
		}
		return len(writers) == d.queues(), err
	})
	owners := map[string][]string{}
	for i := range d.shards {
		shard := strconv.Itoa(i) // also the name of its first queue
		owners[writers[shard]] = append(owners[writers[shard]], shard)
	}
	if err != nil || maps.EqualFunc(owners, d.owners, slices.Equal) {
		return err
	}
	d.owners = owners
	var parts []string
	for _, worker := range slices.Sorted(maps.Keys(owners)) {
		parts = append(parts, fmt.Sprint(worker, " ", owners[worker]))
	}
	d.logf("owners: %s", strings.Join(parts, "  "))
	return nil
}

func (d *shardDemo) readNewJobs(ctx context.Context) error {
	jobs, err := readJobs(ctx, d.db, len(d.jobs))
	d.jobs = append(d.jobs, jobs...)
	return err
}

func (d *shardDemo) await(ctx context.Context, what string, done func() (bool, error)) error {
	for deadline := time.Now().Add(recoveryLimit); time.Now().Before(deadline); {
		if ok, err := done(); ok || err != nil {
			return errors.Join(err, ctx.Err())
		}
		if err := clock.Sleep(ctx, clock.SystemTimers{}, jobPeriod/2); err != nil {
			return err
		}
	}
	return fmt.Errorf("waited %s for %s", recoveryLimit, what)
}

// verify prints what the database shows about each queue.
func (d *shardDemo) verify(ctx context.Context) error {
	err := d.readNewJobs(ctx)
	audits := auditJobs(d.jobs)
	g := show.NewGrid("QUEUE", "JOBS", "REPEATED", "SKIPPED", "STALE", "OWNERS")
	for i := range d.queues() {
		a := audits[strconv.Itoa(i)]
		g.Add(strconv.Itoa(i), strconv.Itoa(a.jobs), strconv.Itoa(a.repeated), strconv.Itoa(a.skipped), strconv.Itoa(a.stale),
			strings.Join(a.owners, " > "))
		if a.repeated+a.skipped+a.stale > 0 {
			err = errors.Join(err, fmt.Errorf("queue %d has repeated, skipped or stale jobs", i))
		}
	}
	d.out.line("")
	d.out.grid(g, "")
	return err
}
