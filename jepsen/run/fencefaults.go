package run

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/changelog"
	"github.com/weir-project/weir/jepsen/checker"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/nemesis"
	"github.com/weir-project/weir/jepsen/workload"
)

const (
	// fenceLease and fenceHeartbeat are those of the profile "fast".
	fenceLease     = time.Second
	fenceHeartbeat = 250 * time.Millisecond
	// nearby is the tolerance for a fault to count as hitting a lease expiry.
	nearby = 5 * time.Millisecond
)

// fencePlan holds the parameters and minimum counts of one phase.
type fencePlan struct {
	cuts, stops int // partitions and pauses that hit a write in flight
	edges       int // faults that combine both
	together    int
	longest     time.Duration
	scenes      bool
}

// fenceFaults is one phase of [FenceFaults], with either the normal build or the one whose gate stays open.
type fenceFaults struct {
	*harness
	plan    fencePlan
	targets []*target
	open    bool // the gate stays open
	disks   bool // each server has its own file system
	still   atomic.Bool
	scenes  []scenario
	ended   []string // exits; owned by the supervising goroutine until underLoad returns
}

// FenceFaults partitions and pauses agents around their lease expiry while they write to each kind of database. It checks
// that owners never overlap and that no database accepts a stale write. It then repeats with a build whose gate stays open:
// owners must overlap, and fencing tokens alone must protect the databases.
func FenceFaults(ctx context.Context, o *Options) (err error) {
	servers, err := startDatabases(ctx, o)
	if err != nil {
		return err
	}
	defer func() {
		for _, s := range servers {
			err = errors.Join(err, s.Stop())
		}
	}()
	plan, open := fencePlan{cuts: 200, stops: 200, edges: 60, together: 3, longest: 25 * time.Minute, scenes: true},
		fencePlan{cuts: 50, stops: 40, together: 3, longest: 10 * time.Minute}
	if o.Short {
		plan = fencePlan{cuts: 7, stops: 6, edges: 3, together: 3, longest: 3 * time.Minute, scenes: true}
		open = fencePlan{cuts: 6, stops: 4, together: 3, longest: 3 * time.Minute}
	}
	first := fencePart(ctx, o, "fence-faults", o.Rerun("fence-faults"), servers, plan, false)
	if first != nil && !errors.Is(first, ErrFailed) {
		return first
	}
	without := *o
	if without.Binary, err = brokenBuild(ctx, o); err != nil {
		return err
	}
	return errors.Join(first, fencePart(ctx, &without, "fence-faults-open", o.Rerun("fence-faults"), servers, open, true))
}

// brokenBuild returns the binary whose gate stays open. It looks next to the binary under test before building one.
func brokenBuild(ctx context.Context, o *Options) (string, error) {
	const tag = "weirfault"
	if o.Binary != "" {
		if _, err := os.Stat(o.Binary + "-" + tag); err == nil {
			return o.Binary + "-" + tag, nil
		}
	}
	if err := os.MkdirAll(o.Dir, 0o750); err != nil {
		return "", fmt.Errorf("make run directory: %w", err)
	}
	o.printf("building the program with its gate left open")
	return cluster.Build(ctx, o.Dir, tag)
}

func startDatabases(ctx context.Context, o *Options) (map[database.Kind]*database.Server, error) {
	servers := map[database.Kind]*database.Server{}
	for _, kind := range []database.Kind{database.PostgreSQL, database.MariaDB} {
		o.printf("starting %s", kind)
		s, err := database.Start(ctx, kind)
		if err != nil {
			for _, started := range servers {
				err = errors.Join(err, started.Stop())
			}
			return nil, err
		}
		servers[kind] = s
	}
	return servers, nil
}

func fencePart(ctx context.Context, o *Options, name, rerun string, servers map[database.Kind]*database.Server, plan fencePlan, open bool) (err error) {
	disks := false
	b, err := newHarness(ctx, o, name, func(c *cluster.Config) {
		c.Agents, c.Cuttable, c.Profile = 6, true, "fast"
		disks = cluster.CanMount(ctx, c.Dir)
		c.Disks = disks
		if open {
			c.Env = []string{"WEIR_ACCEPT_PLANTED_FAULT=yes"}
		}
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	b.summary.Rerun = rerun
	f := &fenceFaults{harness: b, plan: plan, open: open, disks: disks}
	if f.targets, err = makeTargets(ctx, b, servers); err != nil {
		return err
	}
	if err := f.prepare(ctx); err != nil {
		return err
	}
	troubles, err := f.underLoad(ctx)
	if err != nil {
		return err
	}
	if err := f.check(ctx, troubles); err != nil {
		return err
	}
	b.remove()
	return b.summary.finish(o)
}

// prepare makes the changefeeds and waits until every agent works.
func (f *fenceFaults) prepare(ctx context.Context) error {
	for _, t := range f.targets {
		if err := t.create(ctx, f.harness); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, a := range f.cluster.Agents {
		for !f.working(ctx, a.Name) {
			select {
			case <-ctx.Done():
				return fmt.Errorf("agent %s has no work a minute after the changefeeds were made", a.Name)
			case <-time.After(100 * time.Millisecond):
			}
		}
	}
	return nil
}

// working reports whether an agent is live and owns something.
func (f *fenceFaults) working(ctx context.Context, agent string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	node, err := f.admin.Node(ctx, agent, nil)
	return err == nil && node.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE && node.GetPlacements() > 0
}

// underLoad injects the faults under continuous write load.
func (f *fenceFaults) underLoad(ctx context.Context) ([]nemesis.Trouble, error) {
	work, stop := context.WithCancel(ctx)
	defer stop()
	var wait sync.WaitGroup
	errs := make(chan error, len(f.targets))
	background := func(do func() error) {
		wait.Go(func() {
			if err := do(); err != nil {
				errs <- err
				stop()
			}
		})
	}
	for _, t := range f.targets {
		background(func() error { return workload.Feed(work, t.log, t.rate) })
	}
	keeping, rest := context.WithCancel(ctx)
	defer rest()
	kept := make(chan error, 1)
	go func() { kept <- f.supervise(keeping) }()
	wait.Go(func() { f.spread(work) })
	bounded, cancel := context.WithTimeout(work, f.plan.longest)
	defer cancel()
	begun := time.Now()
	troubler := &nemesis.Troubler{
		Cluster: f.cluster, Seed: f.options.Seed, Together: f.plan.together, Lease: fenceLease, Heartbeat: fenceHeartbeat,
		Want:  map[nemesis.Kind]int{nemesis.Cut: f.plan.cuts - f.plan.edges, nemesis.Stop: f.plan.stops - f.plan.edges, nemesis.Edge: f.plan.edges},
		Ready: f.working, LogFile: f.path("nemesis.jsonl"), Tell: f.onFault,
	}
	troubles, err := troubler.Run(bounded)
	for err == nil {
		if troubler.Want = f.missing(troubles); len(troubler.Want) == 0 {
			break
		}
		if troubles, err = troubler.Run(bounded); bounded.Err() != nil {
			err = nil // the summary says what is missing
			break
		}
	}
	f.summary.note("3 servers, 6 agents with a lease of %v; %d troubles in %.0f s, up to %d at once", fenceLease, len(troubles), time.Since(begun).Seconds(), f.plan.together)
	if err == nil && f.plan.scenes {
		err = f.runScenarios(work)
	}
	stop()
	wait.Wait()
	close(errs)
	rest()
	err = errors.Join(err, <-errs, <-kept)
	f.summary.Notes = append(f.summary.Notes, f.ended...)
	return troubles, err
}

// missing returns the faults still needed. A fault that hit no write does not count, and a stale owner causes no rejection
// if its database session was terminated first.
func (f *fenceFaults) missing(troubles []nemesis.Trouble) map[nemesis.Kind]int {
	want := map[nemesis.Kind]int{}
	agents, err := f.ledgers()
	if err != nil {
		return want // the final check reports the error
	}
	had := hits(troubles, agents)
	if n := f.plan.cuts - had.cuts; n > 0 {
		want[nemesis.Cut] = n
	}
	if n := f.plan.stops - had.stops; n > 0 {
		want[nemesis.Stop] = n
	}
	for _, t := range f.targets {
		if f.open && checker.Refused(agents, t.uri) == 0 {
			want[nemesis.Cut], want[nemesis.Stop] = max(4, want[nemesis.Cut]), max(2, want[nemesis.Stop])
		}
	}
	return want
}

func (f *fenceFaults) onFault(t nemesis.Trouble) {
	if t.N%10 == 0 || f.options.Short {
		f.options.printf("trouble %d: %s of %s", t.N, t.Kind, t.Victim)
	}
}

// spread moves dispatchers to the least loaded agent, so that a recovered agent soon has work.
func (f *fenceFaults) spread(ctx context.Context) {
	r := rand.New(rand.NewPCG(f.options.Seed, 0x5b4ead))
	for ctx.Err() == nil {
		if !f.still.Load() {
			f.spreadOne(ctx, r)
		}
		select {
		case <-ctx.Done():
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (f *fenceFaults) spreadOne(ctx context.Context, r *rand.Rand) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	nodes, err := f.admin.Nodes(ctx, nil)
	if err != nil {
		return
	}
	var least, most *weirv1.Node
	for _, n := range nodes {
		if n.GetStatus() != weirv1.NodeStatus_NODE_STATUS_LIVE {
			continue
		}
		if least == nil || n.GetPlacements() < least.GetPlacements() {
			least = n
		}
		if most == nil || n.GetPlacements() > most.GetPlacements() {
			most = n
		}
	}
	if least == nil || most.GetPlacements() < least.GetPlacements()+2 {
		return
	}
	var owned []uint64
	for d, err := range f.admin.Dispatchers(ctx, &weirv1.ListDispatchersRequest{PageSize: 500}) {
		if err != nil {
			return
		}
		if d.GetNode() == most.GetName() && d.GetOperator() == 0 && !d.GetTrigger() {
			owned = append(owned, d.GetId())
		}
	}
	if len(owned) > 0 { // a rejection only means a lost race
		_, _ = f.admin.AdmitOperator(ctx, &weirv1.OperatorSpec{
			Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: owned[r.IntN(len(owned))], From: most.GetName(), To: least.GetName(),
		})
	}
}

// check runs the checkers on the agent and sink ledgers.
func (f *fenceFaults) check(ctx context.Context, troubles []nemesis.Trouble) error {
	for _, t := range f.targets {
		if err := t.log.Close(); err != nil {
			return err
		}
	}
	f.stop()
	agents, err := f.ledgers()
	if err != nil {
		return err
	}
	gates := checker.Gates(agents, f.lives())
	if f.open {
		f.summary.count("owners that overlapped, the gate being open", float64(gates.Figures[checker.Overlaps]), 1)
	} else {
		f.summary.add(gates)
	}
	f.summary.add(checker.Starts(agents, nil, nil))
	for _, t := range f.targets {
		if err := f.checkTarget(ctx, t, agents); err != nil {
			return err
		}
	}
	f.countTroubles(troubles, agents)
	f.checkScenarios(agents)
	return nil
}

func (f *fenceFaults) checkTarget(ctx context.Context, t *target, agents *evidence.Agents) (err error) {
	sink, err := t.read()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, sink.Close()) }()
	entries, err := sink.Entries(ctx)
	if err != nil {
		return err
	}
	order := checker.SinkOrder(t.name, entries)
	f.summary.add(order)
	f.summary.note("%s accepted %d writes, %d of them stale, and refused %d", t.name, len(entries), order.Count, checker.Refused(agents, t.uri))
	if f.open {
		f.summary.count("stale claims and writes that "+t.name+" refused", float64(checker.Refused(agents, t.uri)), 1)
	}
	return nil
}

// hit counts the faults that hit a write in flight or a lease expiry.
type hit struct{ cuts, stops, near int }

func hits(troubles []nemesis.Trouble, agents *evidence.Agents) (h hit) {
	for _, t := range troubles {
		if t.Cut != 0 && checker.InFlight(agents, t.Victim, t.Cut) > 0 {
			h.cuts++
		}
		if t.Stopped == 0 {
			continue
		}
		if checker.InFlight(agents, t.Victim, t.Stopped) > 0 {
			h.stops++
		}
		if checker.NearLeaseEnd(agents, t.Victim, t.Stopped, nearby) || checker.NearLeaseEnd(agents, t.Victim, t.Resumed, nearby) {
			h.near++
		}
	}
	return h
}

// countTroubles records the hit counts and verifies that long partitions closed the gate.
func (f *fenceFaults) countTroubles(troubles []nemesis.Trouble, agents *evidence.Agents) {
	for _, t := range troubles {
		lasted := time.Duration(t.Healed - t.Cut)
		if !f.open && lasted > fenceLease+fenceHeartbeat && checker.OpenThroughout(agents, t.Victim, t.Cut, t.Healed) {
			f.summary.violate("trouble %d: %s could write all the time although its network was cut for %v: either it was not cut, or the lease does not end", t.N, t.Victim, lasted)
		}
	}
	had, p := hits(troubles, agents), f.plan
	f.summary.count("network cuts that hit a write in flight", float64(had.cuts), float64(p.cuts))
	f.summary.count("stops that hit a write in flight", float64(had.stops), float64(p.stops))
	if p.edges > 0 {
		f.summary.count(fmt.Sprintf("stops that began or ended within %v of the end of a lease", nearby), float64(had.near), float64(max(1, p.edges/4)))
	}
}

// target is a changefeed into one database.
type target struct {
	name, uri string
	tables    []changelog.Table
	rate      int // rows a second
	log       *changelog.Writer
	read      func() (*evidence.Sink, error)
	// server is nil for SQLite.
	server *database.Server
	at     database.Database
	file   string
}

// makeTargets names a database of each kind.
func makeTargets(ctx context.Context, b *harness, servers map[database.Kind]*database.Server) ([]*target, error) {
	file := b.path("sqlite.db")
	list := []*target{{name: "SQLite", uri: b.sinkURI("sqlite.db"), file: file, read: func() (*evidence.Sink, error) { return evidence.OpenSink(file) }}}
	for _, kind := range []database.Kind{database.PostgreSQL, database.MariaDB} {
		s := servers[kind]
		d, err := s.Create(ctx, strings.ReplaceAll(b.summary.Run, "-", "_"))
		if err != nil {
			return nil, err
		}
		uri := d.URL() + "?ledger=true"
		if strings.Contains(d.URL(), "?") {
			uri = d.URL() + "&ledger=true"
		}
		list = append(list, &target{name: kind.String(), uri: uri, server: s, at: d, read: func() (*evidence.Sink, error) {
			db, err := d.Open()
			if err != nil {
				return nil, fmt.Errorf("open sink: %w", err)
			}
			return evidence.SinkOf(db), nil
		}})
	}
	for _, t := range list {
		t.tables, t.rate = changelog.SmallTables(strings.ToLower(t.name), 8), 60
	}
	return list, nil
}

// holds reports whether a transaction has been idle at the database for longer than any step of a healthy agent.
func (t *target) holds(ctx context.Context) (bool, error) {
	if t.server == nil {
		return locked(ctx, t.file)
	}
	db, err := t.at.Open()
	if err != nil {
		return false, fmt.Errorf("look at %s: %w", t.name, err)
	}
	defer db.Close() //nolint:errcheck // it was only read
	time.Sleep(stallThreshold)
	query := "SELECT count(*) > 0 FROM pg_stat_activity WHERE state = 'idle in transaction' AND state_change < clock_timestamp() - interval '90 ms' AND datname = current_database()"
	if t.server.Kind == database.MariaDB {
		query = "SELECT count(*) > 0 FROM information_schema.innodb_trx t JOIN information_schema.processlist p ON p.id = t.trx_mysql_thread_id " +
			"WHERE p.command = 'Sleep' AND p.time_ms > 90 AND p.db = database()"
	}
	var held bool
	if err := db.QueryRowContext(ctx, query).Scan(&held); err != nil {
		return false, fmt.Errorf("look for open transactions of %s: %w", t.name, err)
	}
	return held, nil
}

const stallThreshold = 100 * time.Millisecond

// locked reports whether a SQLite file stays locked for stallThreshold.
func locked(ctx context.Context, file string) (bool, error) {
	db, err := sql.Open("sqlite", "file:"+file+"?_pragma=busy_timeout(0)")
	if err != nil {
		return false, fmt.Errorf("look at the sink's file: %w", err)
	}
	defer db.Close() //nolint:errcheck // nothing was written
	db.SetMaxOpenConns(1)
	for end := time.Now().Add(stallThreshold); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if _, err := db.ExecContext(ctx, "BEGIN IMMEDIATE"); err == nil {
			_, err = db.ExecContext(ctx, "ROLLBACK")
			return false, err
		}
	}
	return true, nil
}

func (t *target) create(ctx context.Context, b *harness) (err error) {
	file := strings.ToLower(t.name) + ".wal2json"
	if t.log, err = changelog.Create(b.path(file), t.tables, b.options.Seed); err != nil {
		return err
	}
	if err := t.log.Touch(); err != nil {
		return err
	}
	var tables []*weirv1.TableSpec
	for _, table := range t.tables {
		tables = append(tables, &weirv1.TableSpec{Schema: "public", Name: table.Name})
	}
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	_, err = b.admin.CreateChangefeed(ctx, &weirv1.CreateChangefeedRequest{
		Name: strings.ToLower(t.name), Source: b.sourceURI(file), Sink: t.uri, SinkFenced: true, Tables: tables,
		Start: &weirv1.Position{Ts: changelog.Start},
	})
	if err != nil {
		return fmt.Errorf("create changefeed into %s: %w", t.name, err)
	}
	return nil
}
