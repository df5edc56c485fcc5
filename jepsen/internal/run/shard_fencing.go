package run

import (
	"cmp"
	"context"
	"database/sql"
	_ "embed" // for the schema
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/sleep"
	"github.com/weir-project/weir/jepsen/internal/standby"
)

//go:embed shard_schema.sql
var shardSchema string

// ShardFencing runs Go workers, Python workers and `weir run` in one shard group, under faults and a restore. It checks that owners
// never overlap, that PostgreSQL accepts no stale write, that every shard has a working owner, and that Weir reports it truthfully.
//
// A short control run comes first. Its workers ignore the end of their leases, and half of its shards check no tokens. The same
// checkers must find overlaps and stale writes there.
func ShardFencing(ctx context.Context, o *Options) error { return mixedWorkers.run(ctx, o) }

func (u *shardSetup) run(ctx context.Context, o *Options) error {
	if !hosts.Isolated() {
		return errors.New(u.name + " needs network namespaces; run it as root, with iproute2 and /dev/net/tun")
	}
	control := *o
	control.rerun = o.Rerun(u.name)
	var err error
	controls := cmp.Or(u.controls, u)
	if !u.failsafe { // in which workers outlast their leases anyway
		err = compose(ctx, &control, controls.workload(true))
	}
	if err == nil && u.resizes {
		err = compose(ctx, &control, controls.unfencedWorkload())
	}
	if err != nil && !errors.Is(err, ErrFailed) {
		return err
	}
	o.printf("")
	if err != nil {
		defer o.printf("the control run has failed; see its summary above")
	}
	return errors.Join(err, compose(ctx, o, u.workload(false)))
}

func (u *shardSetup) workload(control bool) *Workload {
	name, check := u.name, u.check
	if control {
		name, check = u.name+"-open", u.checkControl
	}
	if control && u.resizes {
		check = u.checkResizeControl
	}
	return &Workload{
		Name: name, Does: u.does,
		Tune: func(c *cluster.Config) {
			c.Profile, c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = "fast", 1000, time.Second, 256
			c.Metrics = true
		},
		New: func(env *Environment) Execution {
			return &shardFencing{Environment: env, shardSetup: u, control: control, sampler: groupSampler{env: env}}
		},
		install: func(ctx context.Context, o *Options, c *cluster.Config) error {
			return u.installWorkers(ctx, o, c, control)
		},
		Checks: []Check{check, checkHashes, checkAvailability}, scripted: true, failStop: true, isolated: true,
	}
}

type shardFencing struct {
	*Environment
	*shardSetup
	control bool
	store   testDatabase
	sampler groupSampler
	// windows are the times in which every shard must make progress: the whole run except for the restore.
	windows []checker.Window
	moves   atomic.Int64
	// holdMoves suspends the harness's moves, so that a recovery is the scheduler's own work.
	holdMoves atomic.Bool
	// pair is set only in failsafe mode.
	pair      *standby.Pair
	failovers []checker.StoreFailover
}

// Prepare starts the database, for which the workers are waiting. One of them has created the group.
func (f *shardFencing) Prepare(ctx context.Context) error {
	// Shards move every few seconds here. By default they would never run long enough for their failures to be forgotten, and
	// would spend most of the run in the longest backoff.
	if err := f.updatePolicy(ctx, func(p *weirv1.Policy) { p.HealthyMs = 3000 }); err != nil {
		return err
	}
	url, err := f.startStore(ctx)
	if err != nil {
		return err
	}
	if _, err := f.store.db.ExecContext(ctx, shardSchema); err != nil {
		return err
	}
	url += "&connect_timeout=2" // as the manual advises for networks that drop packets
	file := f.path("database.url")
	if err := errors.Join(os.WriteFile(file+".new", []byte(url), 0o600), os.Rename(file+".new", file)); err != nil {
		return err
	}
	f.options.printf("the workers are of these kinds: %v", f.kindOf)
	return f.converge(ctx, "")
}

// startStore returns the database's URL for the workers.
func (f *shardFencing) startStore(ctx context.Context) (url string, err error) {
	if f.failsafe {
		return f.startPair(ctx)
	}
	f.store, err = f.startDatabase(ctx, database.PostgreSQL)
	if err != nil {
		return "", err
	}
	return f.Reach(f.store.at.URL())
}

// Load moves shards, and samples what Weir says about them. The workers generate the writes, apart from events.
func (f *shardFencing) Load(ctx context.Context) error {
	r := rand.New(rand.NewPCG(f.Seed, 0x54a2d))
	moves := every(700*time.Millisecond, func(ctx context.Context) { f.move(ctx, r) })
	if f.resizes { // the metrics count shards, and do not say how many keys those have
		return concurrently(ctx, slices.Concat(f.resizeTasks(), f.producerTasks(), []task{moves, f.sampler.repeat(f.sampleByKey)})...)
	}
	return concurrently(ctx, append(f.producerTasks(), f.sampler.run, moves)...)
}

func (f *shardFencing) shards(ctx context.Context) ([]*weirv1.Shard, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	page, err := weirv1.NewGroupsClient(f.admin).ListShards(ctx, &weirv1.ListShardsRequest{Group: shardGroup})
	return page.GetShards(), err
}

// move moves a random shard to the live worker that has the fewest, so that a recovered worker soon has work for the next fault.
func (f *shardFencing) move(ctx context.Context, r *rand.Rand) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	shards, _ := f.shards(ctx) // during a fault, a failed read only skips the move
	page, _ := weirv1.NewNodesClient(f.admin).ListNodes(ctx, &weirv1.ListNodesRequest{Group: shardGroup})
	nodes := slices.DeleteFunc(page.GetNodes(), func(n *weirv1.Node) bool { return n.GetStatus() != weirv1.NodeStatus_NODE_STATUS_LIVE })
	if len(shards) == 0 || len(nodes) == 0 || f.holdMoves.Load() {
		return
	}
	r.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	to := slices.MinFunc(nodes, func(a, b *weirv1.Node) int { return cmp.Compare(a.GetPlacements(), b.GetPlacements()) })
	_, err := f.admin.AdmitOperator(ctx, &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: shards[r.IntN(len(shards))].GetDispatcher(), FromAny: true, To: to.GetName(),
	})
	if err == nil {
		f.moves.Add(1)
	}
}

// converge waits until all workers are live, and every shard has committed a new write under the owner and token that Weir
// reports. No shard may be on the worker named avoid.
func (f *shardFencing) converge(ctx context.Context, avoid string) error {
	f.holdMoves.Store(true)
	defer f.holdMoves.Store(false)
	var before int64
	if err := f.store.db.QueryRowContext(ctx, "SELECT coalesce(max(id), 0) FROM commits").Scan(&before); err != nil {
		return err
	}
	return sleep.Until(ctx, 90*time.Second, func() error {
		if f.control && f.consumes { // a cursor can notice its skipped events after the producers have stopped
			f.resumeParked(ctx)
		}
		if live, err := f.liveNodes(ctx); live != len(f.cluster.Agents) {
			return errors.Join(fmt.Errorf("%d workers are live", live), err)
		}
		shards, listErr := f.shards(ctx)
		writes, err := f.commits(ctx, before)
		if err != nil || len(shards) == 0 || (len(shards) != f.keys && !f.resizes) {
			return errors.Join(fmt.Errorf("%d shards are listed", len(shards)), listErr, err)
		}
		latest := map[string]evidence.Entry{}
		for _, w := range writes {
			latest[w.Table] = w
		}
		for _, s := range shards {
			w := latest[s.GetName()]
			current := uint64(w.Epoch) == s.GetToken() && f.cluster.Node(w.Session) == s.GetNode()
			if s.GetPhase() != weirv1.Phase_PHASE_RUNNING || !current || w.Session == avoid {
				return fmt.Errorf("the shard is {%v}, and its latest new write is by %q under token %d", s, w.Session, uint64(w.Epoch))
			}
		}
		return nil
	})
}

// commits returns the writes after the given one, in commit order.
func (f *shardFencing) commits(ctx context.Context, after int64) ([]evidence.Entry, error) {
	return readCommits(ctx, f.store.db, after)
}

func readCommits(ctx context.Context, db *sql.DB, after int64) (list []evidence.Entry, err error) {
	rows, err := db.QueryContext(ctx, "SELECT id, shard, token, worker, at FROM commits WHERE id > $1 ORDER BY id", after)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	boot, previous := time.Now().UnixNano()-history.Now(), int64(0)
	for rows.Next() {
		e, shard := evidence.Entry{Op: "write"}, ""
		var at time.Time
		if err := rows.Scan(&e.ID, &shard, &e.Epoch, &e.Session, &at); err != nil {
			return nil, err
		}
		e.At = max(at.UnixNano()-boot, previous+1) // the database has only a wall clock, which can step back
		previous = e.At
		for _, e.Table = range keysOf(shard) {
			list = append(list, e)
		}
	}
	return list, rows.Err()
}

// Settle waits for every shard to be written by its owner.
func (f *shardFencing) Settle(ctx context.Context) error {
	if err := f.converge(ctx, ""); err != nil {
		f.summary.violate("the shards did not converge after the faults: %v", err)
	}
	if err := f.awaitEmptyOutbox(ctx); err != nil {
		f.summary.violate("the outbox was not relayed after the faults: %v", err)
	}
	return errors.Join(f.catchUp(ctx), ctx.Err())
}

// Collect has nothing to add, because the workers write until the cluster stops.
func (f *shardFencing) Collect(context.Context) error { return nil }

// verify copies the database's evidence and the samples to the run directory, for the checkers.
func (f *shardFencing) verify(ctx context.Context, _ *evidence.Agents) error {
	writes, err := f.commits(ctx, 0)
	if err != nil {
		return err
	}
	return errors.Join(
		jsonfile.WriteLines(f.path(commitsFile), writes), jsonfile.Write(f.path(windowsFile), f.windows),
		jsonfile.WriteLines(f.path(reportsFile), f.sampler.reports), f.saveDeliveries(ctx), jsonfile.WriteLines(f.path(failoversFile), f.failovers),
		f.saveEvents(ctx),
	)
}
