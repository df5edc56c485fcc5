package run

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/link"
	"github.com/weir-project/weir/jepsen/nemesis"
)

// postgres holds the state of [Postgres].
type postgres struct {
	*harness
	plan postgresPlan
	// upstream and downstream are the source and sink. Agents connect through relays that can be partitioned, and the
	// harness connects directly.
	upstream, downstream *side
	lag                  *lag
}

// side is a database with the link by which the agents reach it.
type side struct {
	server *database.Server
	at     database.Database
	db     *sql.DB
	link   *link.Link
}

// postgresPlan holds the run's parameters and minimum counts.
type postgresPlan struct {
	// load and most bound the duration. In between, the load stops once all minimum counts are met.
	load, most time.Duration
	faults     map[nemesis.Class]int // that hit a write in flight
	moves      int
	splits     int
	commits    int64
	branches   int // pgbench's scale: 100,000 accounts each
	arrive     time.Duration
}

func postgresPlanOf(short bool) postgresPlan {
	if short {
		return postgresPlan{
			load: 40 * time.Second, most: 4 * time.Minute, moves: 5, splits: 1, commits: 1000, branches: 1, arrive: 2 * time.Minute,
			faults: map[nemesis.Class]int{nemesis.Owner: 2, nemesis.Leader: 1, nemesis.Pause: 1, nemesis.SourceCut: 1, nemesis.SinkCut: 1},
		}
	}
	return postgresPlan{
		load: 3 * time.Minute, most: 9 * time.Minute, moves: 30, splits: 5, commits: 10_000, branches: 3, arrive: 3 * time.Minute,
		faults: map[nemesis.Class]int{nemesis.Owner: 8, nemesis.Leader: 4, nemesis.Pause: 4, nemesis.SourceCut: 4, nemesis.SinkCut: 4},
	}
}

const benchFeed = "bench"

// Postgres replicates pgbench between two PostgreSQL servers under kills, pauses, partitions, moves and splits. It checks
// that the tables end up equal and that no stale owner wrote.
func Postgres(ctx context.Context, o *Options) (err error) {
	b, err := newHarness(ctx, o, "pg-e2e", nil)
	if err != nil {
		return err
	}
	p := &postgres{harness: b, plan: postgresPlanOf(o.Short)}
	defer func() { err = errors.Join(err, b.close(), p.close()) }()
	if err := p.prepare(ctx); err != nil {
		return err
	}
	found, err := p.underLoad(ctx)
	if err != nil {
		return err
	}
	o.printf("load and faults are over; waiting for everything to run and arrive")
	if err := p.settle(ctx, found); err != nil {
		return err
	}
	if err := p.check(ctx); err != nil {
		return err
	}
	b.remove()
	return b.summary.finish(o)
}

func startSide(ctx context.Context, kind database.Kind) (*side, error) {
	server, err := database.Start(ctx, kind)
	if err != nil {
		return nil, err
	}
	s := &side{server: server}
	if s.at, err = server.Create(ctx, "bench"); err == nil {
		s.db, err = s.at.Open()
	}
	if err == nil {
		s.link, err = link.New(s.at.Address())
	}
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// uri names the database for the agents.
func (s *side) uri() string {
	seen := s.at
	seen.Port = s.link.Port()
	return seen.URL()
}

func (s *side) close() error {
	var err error
	if s.db != nil {
		err = s.db.Close()
	}
	if s.link != nil {
		err = errors.Join(err, s.link.Close())
	}
	return errors.Join(err, s.server.Stop())
}

func (p *postgres) close() error {
	var err error
	for _, s := range []*side{p.upstream, p.downstream} {
		if s != nil {
			err = errors.Join(err, s.close())
		}
	}
	return err
}

// prepare starts both databases, initializes pgbench and creates the changefeed.
func (p *postgres) prepare(ctx context.Context) (err error) {
	if p.upstream, err = startSide(ctx, database.Logical); err != nil {
		return err
	}
	if p.downstream, err = startSide(ctx, database.PostgreSQL); err != nil {
		return err
	}
	if err := p.pgbench(ctx, "-i", "-q", "-s", strconv.Itoa(p.plan.branches)); err != nil {
		return err
	}
	// Replication needs a primary key, which pgbench_history lacks.
	if _, err := p.upstream.db.ExecContext(ctx, "ALTER TABLE pgbench_history ADD COLUMN id bigserial PRIMARY KEY"); err != nil {
		return fmt.Errorf("give the history a key: %w", err)
	}
	if _, err := p.weir(ctx, "source", "install", p.upstream.uri()); err != nil {
		return err
	}
	said, err := p.weir(ctx, "changefeed", "create", benchFeed, "--source", p.upstream.uri(), "--sink", p.downstream.uri()+"&ledger=true",
		"--table", "pgbench_accounts,split=4", "--table", "pgbench_branches", "--table", "pgbench_tellers", "--table", "pgbench_history", "--timeout", "60s")
	p.options.printf("%s", said)
	return err
}

// weir runs the program under test as a user does.
func (p *postgres) weir(ctx context.Context, args ...string) (string, error) {
	binary := p.options.Binary
	if binary == "" {
		binary = p.path("weir")
	}
	args = append(args, "--servers", strings.Join(p.cluster.Addresses(), ","))
	out, err := exec.CommandContext(ctx, binary, args...).CombinedOutput()
	said := strings.TrimSpace(string(out))
	if err != nil {
		return said, fmt.Errorf("weir %s: %w: %s", strings.Join(args, " "), err, said)
	}
	return said, nil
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

// underLoad runs pgbench, the shuffling of dispatchers, schema changes and the faults until the plan is fulfilled.
func (p *postgres) underLoad(ctx context.Context) ([]nemesis.Fault, error) {
	work, stop := context.WithTimeout(ctx, p.plan.most)
	defer stop()
	var wait sync.WaitGroup
	errs := make(chan error, 8)
	background := func(f func(context.Context) error) {
		wait.Go(func() {
			if err := f(work); err != nil {
				errs <- err
				stop()
			}
		})
	}
	p.lag = &lag{}
	seconds := strconv.Itoa(int(p.plan.most.Seconds()))
	background(func(ctx context.Context) error {
		return p.pgbench(ctx, "-n", "-c", "8", "-j", "2", "-R", "300", "-T", seconds, "--random-seed", strconv.FormatUint(p.options.Seed, 10))
	})
	background(func(ctx context.Context) error { p.watch(ctx); return nil })
	shuffler := &shuffler{harness: p.harness, rand: rand.New(rand.NewPCG(p.options.Seed, 1)), accounts: 100_000 * p.plan.branches}
	background(func(ctx context.Context) error {
		// A move restarts the initial copy, so frequent moves would keep it from finishing.
		for end := time.Now().Add(p.plan.load); !p.lag.hasCopied() && time.Now().Before(end) && ctx.Err() == nil; {
			time.Sleep(100 * time.Millisecond)
		}
		shuffler.run(ctx)
		return nil
	})
	background(p.changeSchemas)
	begun := time.Now()
	had := map[nemesis.Class]int{}
	breaker := &nemesis.Breaker{
		Cluster: p.cluster, Leader: p.leader, Rand: rand.New(rand.NewPCG(p.options.Seed, 2)), Want: p.plan.faults,
		Links: map[nemesis.Class]*link.Link{nemesis.SourceCut: p.upstream.link, nemesis.SinkCut: p.downstream.link},
		Tell: func(f nemesis.Fault) {
			p.options.printf("%v", f)
			had[f.Class]++
			if time.Since(begun) > p.plan.load && p.fulfilled(ctx, had, shuffler) {
				stop()
			}
		},
	}
	found, err := breaker.Run(work)
	wait.Wait()
	close(errs)
	moves, reshaped := shuffler.counts()
	p.summary.note("load and faults for %.0f s", time.Since(begun).Seconds())
	p.summary.count("moves admitted", float64(moves), float64(p.plan.moves))
	p.summary.count("splits and merges admitted", float64(reshaped), float64(p.plan.splits))
	return found, errors.Join(err, <-errs)
}

// fulfilled reports whether all minimum counts are met.
func (p *postgres) fulfilled(ctx context.Context, had map[nemesis.Class]int, s *shuffler) bool {
	for class, want := range p.plan.faults {
		if had[class] < want {
			return false
		}
	}
	moves, reshaped := s.counts()
	commits, err := p.commits(ctx)
	return err == nil && commits >= p.plan.commits && moves >= p.plan.moves && reshaped >= p.plan.splits
}

// commits is how many transactions of pgbench the upstream has.
func (p *postgres) commits(ctx context.Context) (n int64, err error) {
	if err := p.upstream.db.QueryRowContext(ctx, "SELECT count(*) FROM pgbench_history").Scan(&n); err != nil {
		return 0, fmt.Errorf("count pgbench's transactions: %w", err)
	}
	return n, nil
}

// leader returns the current leader, or "".
func (p *postgres) leader(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	status, err := p.admin.Status(ctx, false, nil)
	if err != nil {
		return ""
	}
	return status.GetLeader()
}

// changeSchemas periodically executes DDL on the source.
func (p *postgres) changeSchemas(ctx context.Context) error {
	for n := 1; ; n++ {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(p.plan.load / 8):
		}
		for _, statement := range []string{
			fmt.Sprintf("CREATE TABLE notes_%d (id int PRIMARY KEY, v text)", n),
			fmt.Sprintf("INSERT INTO notes_%d SELECT n, repeat('n', n) FROM generate_series(1, 100) n", n),
			fmt.Sprintf("ALTER TABLE pgbench_tellers ADD COLUMN note_%d text", n),
			fmt.Sprintf("UPDATE pgbench_tellers SET note_%d = 'noted' WHERE tid %% 3 = %d", n, n%3),
			fmt.Sprintf("DELETE FROM notes_%d WHERE id %% 7 = 0", n),
		} {
			if _, err := p.upstream.db.ExecContext(context.WithoutCancel(ctx), statement); err != nil {
				return fmt.Errorf("%s: %w", statement, err)
			}
		}
	}
}
