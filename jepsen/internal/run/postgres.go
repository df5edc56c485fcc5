package run

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/link"
)

// Postgres replicates pgbench and a shop with migrations between two PostgreSQL servers under kills, pauses, partitions,
// moves, splits and a sink that loses commits. It checks that the tables are equal whenever health is ok, and that no stale owner
// wrote.
func Postgres(ctx context.Context, o *Options) error { return compose(ctx, o, postgresWorkload()) }

func postgresWorkload() *Workload {
	return &Workload{
		Name: PostgresWorkload,
		Does: "pgbench and DDL are replicated with pgoutput through sink-rollback, sink-replaced, kills, pauses and partitions",
		New: func(env *Environment) Execution {
			plan := postgresPlanOf(env.options)
			moves := &shuffler{Environment: env, rand: rand.New(rand.NewPCG(env.Seed, 1)), accounts: plan.accounts}
			return &postgres{Environment: env, plan: plan, shuffler: moves}
		},
		Checks: []Check{checkHashes, checkAvailability}, scripted: true,
	}
}

// PostgresWorkload is the name of the workload of [Postgres].
const PostgresWorkload = "pg-e2e"

const benchFeed = "bench"

type postgres struct {
	*Environment
	plan                 postgresPlan
	upstream, downstream relayedDatabase
	shuffler             *shuffler
	lag                  lag
	migrated, churned    atomic.Int64

	// writing is held shared by the load, so that a comparison can suspend it.
	writing        sync.RWMutex
	holdMigrations atomic.Bool
	sinkFaultsDone atomic.Bool
	sinkFaultEdges atomic.Int64 // counts their starts and ends, and so is odd during one
	reader         replicaReader
	repaired       int // sink faults after which the changefeed became healthy by itself
	comparisons    []checker.Comparison
}

// postgresPlan holds the run's parameters and minimum counts.
type postgresPlan struct {
	// The load lasts at least minDuration and at most maxDuration. In between, it stops once all minimum counts are met.
	minDuration, maxDuration time.Duration
	faults                   replicationFaults // the minimum counts of faults that hit a write in flight
	moves                    int
	splits                   int
	commits                  int64
	accounts                 int
	rate                     int // pgbench's transactions per second
	arrive                   time.Duration

	rollbacks, replacements int // of the sink
}

// replicationFaults has a count for each kind of fault that interrupts replication.
type replicationFaults struct{ agentKills, leaderKills, pauses, sourcePartitions, sinkPartitions int }

// accountsPerBranch is the number of accounts that pgbench creates per unit of its scale factor.
const accountsPerBranch = 100_000

func postgresPlanOf(o *Options) postgresPlan {
	each := func(n int) replicationFaults {
		return replicationFaults{agentKills: 2 * n, leaderKills: n, pauses: n, sourcePartitions: n, sinkPartitions: n}
	}
	switch {
	case o.Time > 0: // as in a soak, where the tables are small so that the time goes to faults instead of copies
		return postgresPlan{
			minDuration: o.Time, maxDuration: o.Time + overtime, moves: 3, splits: 1, commits: 200, accounts: 5000, rate: 100,
			arrive: 2 * time.Minute, faults: replicationFaults{agentKills: 1, sinkPartitions: 1}, rollbacks: 2, replacements: 1,
		}
	case o.Short:
		return postgresPlan{
			minDuration: 40 * time.Second, maxDuration: 4 * time.Minute, moves: 5, splits: 1, commits: 1000, accounts: accountsPerBranch, rate: 300,
			arrive: 2 * time.Minute, faults: each(1), rollbacks: 2, replacements: 1,
		}
	default:
		return postgresPlan{
			minDuration: 3 * time.Minute, maxDuration: 9 * time.Minute, moves: 30, splits: 5, commits: 10_000, accounts: 3 * accountsPerBranch,
			rate: 300, arrive: 3 * time.Minute, faults: each(4), rollbacks: 4, replacements: 2,
		}
	}
}

// relayedDatabase is a database that the agents reach at uri, through a link that can be partitioned.
type relayedDatabase struct {
	testDatabase
	link *link.Link
	uri  string
}

func (p *postgres) startRelayed(ctx context.Context, kind database.Kind) (s relayedDatabase, err error) {
	s.testDatabase, err = p.startDatabase(ctx, kind)
	if err != nil {
		return s, err
	}
	s.link, err = link.New(s.at.Address())
	if err != nil {
		return s, err
	}
	p.onClose(s.link.Close)
	relayed := s.at
	relayed.Port = s.link.Port()
	s.uri = relayed.URL()
	return s, nil
}

// Prepare starts both databases, initializes pgbench and creates the changefeed.
func (p *postgres) Prepare(ctx context.Context) (err error) {
	kind := database.Logical
	if p.options.Postgres == 18 {
		kind = database.Logical18
	}
	p.upstream, err = p.startRelayed(ctx, kind)
	if err != nil {
		return err
	}
	p.downstream, err = p.startRelayed(ctx, database.PostgreSQL)
	if err != nil {
		return err
	}
	if err := p.pgbench(ctx, "-i", "-q", "-s", strconv.Itoa(max(1, p.plan.accounts/accountsPerBranch))); err != nil {
		return err
	}
	if err := p.execNumbered(ctx, "DELETE FROM pgbench_accounts WHERE aid > #; ANALYZE pgbench_accounts", p.plan.accounts); err != nil {
		return err
	}
	// Replication needs a primary key, which pgbench_history lacks.
	if _, err := p.upstream.db.ExecContext(ctx, "ALTER TABLE pgbench_history ADD COLUMN id bigserial PRIMARY KEY"); err != nil {
		return fmt.Errorf("add a primary key to pgbench_history: %w", err)
	}
	if _, err := p.upstream.db.ExecContext(ctx, shopSchema); err != nil {
		return fmt.Errorf("create the shop's tables: %w", err)
	}
	if err := p.weir(ctx, "source", "install", p.upstream.uri); err != nil {
		return err
	}
	// The faults should hit several streams, although one agent could carry this load.
	if err := p.updatePolicy(ctx, func(policy *weirv1.Policy) { policy.SpreadChangefeeds = new(true) }); err != nil {
		return err
	}
	return p.create(ctx)
}

// tables lists the source's tables that are replicated.
func (p *postgres) tables(ctx context.Context) ([]string, error) {
	return lines(ctx, p.upstream.db, "SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' "+
		"AND relname <> '"+keylessTable+"' ORDER BY 1")
}

// create creates the changefeed with the tables that the source has now, and all later ones.
func (p *postgres) create(ctx context.Context, flags ...string) error {
	tables, err := p.tables(ctx)
	if err != nil {
		return err
	}
	args := []string{"changefeed", "create", benchFeed, "--source", p.upstream.uri, "--sink", withLedger(p.downstream.uri), "--new-tables", "add"}
	for _, table := range tables {
		if table == "pgbench_accounts" {
			table += ",split=4"
		}
		args = append(args, "--table", table)
	}
	return p.weir(ctx, append(args, flags...)...)
}

// weir runs a CLI command against the cluster.
func (env *Environment) weir(ctx context.Context, args ...string) error {
	_, err := env.cluster.Offline(ctx, append(args, "--servers", strings.Join(env.cluster.Addresses(), ","), "--timeout", "60s")...)
	return err
}

// pgbench runs PostgreSQL's own load on the upstream.
func (p *postgres) pgbench(ctx context.Context, args ...string) error {
	program, err := database.Logical.Program("pgbench")
	if err != nil {
		return err
	}
	at := p.upstream.at
	args = append(args, "-h", "127.0.0.1", "-p", strconv.Itoa(at.Port), "-U", at.User, at.Name)
	out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("pgbench: %w: %s", err, out)
	}
	return nil
}

// Load runs pgbench, the shop, changes of the set of tables, moves, splits and merges.
func (p *postgres) Load(ctx context.Context) error {
	return concurrently(ctx, p.runShop, p.runPgbench, p.churnTables, every(100*time.Millisecond, p.readReplica),
		every(250*time.Millisecond, p.sampleLag), every(600*time.Millisecond, p.shuffler.once))
}

// runPgbench runs pgbench for two seconds at a time, so that it can be suspended without an open transaction.
func (p *postgres) runPgbench(ctx context.Context) (err error) {
	for seed := p.Seed; ctx.Err() == nil && err == nil; seed++ {
		p.writing.RLock()
		err = p.pgbench(ctx, "-n", "-c", "8", "-j", "2", "-R", strconv.Itoa(p.plan.rate), "-T", "2",
			"--random-seed", strconv.FormatUint(seed, 10))
		p.writing.RUnlock()
	}
	return err
}

func (p *postgres) inject(ctx context.Context, faults *fault.Scheduler) error {
	if err := p.injectSinkFaults(ctx, faults); err != nil {
		return err
	}
	// Weir skips a table without a primary key, and health is then not ok. The comparisons after the sink's faults need it to be
	// ok, so the table is created only now.
	if err := p.execNumbered(ctx, "CREATE TABLE "+keylessTable+" (line text)", 0); err != nil {
		return err
	}
	p.sinkFaultsDone.Store(true)
	q, begun := p.quota(), time.Now()
	q.More = func(ctx context.Context) bool {
		counts, err := p.counts(ctx)
		return err != nil || time.Since(begun) < p.plan.minDuration || slices.ContainsFunc(counts, func(c Count) bool { return c.Have < c.Floor })
	}
	p.fill(ctx, faults, q, p.plan.maxDuration)
	return nil
}

// quota returns a schedule with one fault at a time. Each waits for a sink call of any agent to be in flight, because an interrupted write
// is what can lose or repeat rows. Most pauses are longer than a lease.
func (p *postgres) quota() *fault.Quota {
	want := p.plan.faults
	return &fault.Quota{Concurrency: 1, PauseMin: 300 * time.Millisecond, PauseMax: 1500 * time.Millisecond, AnyWriter: true, Goals: []fault.Goal{
		{Kind: fault.Named("kill-agent").WithDuration(0, 2*time.Second), Count: want.agentKills},
		{Kind: fault.Named("kill-leader").WithDuration(0, 2*time.Second), Count: want.leaderKills},
		{Kind: fault.Named(pauseAgent).WithDuration(500*time.Millisecond, 6500*time.Millisecond), Count: want.pauses},
		{Kind: fault.LinkPartition("source", p.upstream.link), Count: want.sourcePartitions},
		{Kind: fault.LinkPartition("sink", p.downstream.link), Count: want.sinkPartitions},
	}}
}

// counts measures the load so far.
func (p *postgres) counts(ctx context.Context) ([]Count, error) {
	var commits float64
	if err := p.upstream.db.QueryRowContext(ctx, "SELECT count(*) FROM pgbench_history").Scan(&commits); err != nil {
		return nil, fmt.Errorf("count pgbench's transactions: %w", err)
	}
	return []Count{
		{"moves admitted", float64(p.shuffler.moves.Load()), float64(p.plan.moves)},
		{"splits and merges admitted", float64(p.shuffler.reshaped.Load()), float64(p.plan.splits)},
		{"migrations", float64(p.migrated.Load()), float64(len(shopMigrations))},
		{"rounds of tables added and dropped during a lag", float64(p.churned.Load()), 1},
		{"transactions of pgbench", commits, float64(p.plan.commits)},
	}, nil
}
