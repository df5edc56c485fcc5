package run

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/network"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// nearby is the tolerance for a fault to count as hitting a lease expiry.
const nearby = 5 * time.Millisecond

// pauseAgent is the only fault of this workload's quota that does not partition its target.
const pauseAgent = "pause-agent"

// FenceFaults partitions and pauses agents around their lease expiry while they write to each kind of database. It checks
// that owners never overlap and that no database accepts a stale write. A control run then uses a build whose gate stays open:
// owners must overlap, and fencing tokens alone must protect the databases.
func FenceFaults(ctx context.Context, o *Options) (err error) {
	normal := compose(ctx, o, fenceWorkload(false))
	if normal != nil && !errors.Is(normal, ErrFailed) {
		return normal
	}
	control := *o
	control.rerun = o.Rerun("fence-faults")
	control.Binary, err = brokenBuild(ctx, o)
	if err != nil {
		return err
	}
	return errors.Join(normal, compose(ctx, &control, fenceWorkload(true)))
}

// brokenBuild returns the binary whose gate stays open. It uses the file BINARY-weirfault beside the binary under test if that
// exists, and builds one otherwise.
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
	return process.Build(ctx, o.Dir, tag)
}

func fenceWorkload(control bool) *Workload {
	name, variables := "fence-faults", []string(nil)
	if control {
		name, variables = "fence-faults-open", []string{"WEIR_ACCEPT_PLANTED_FAULT=yes"}
	}
	return &Workload{
		Name: name, Does: "six agents write to SQLite, PostgreSQL and MariaDB, and are partitioned and paused around lease expiry",
		Tune: func(c *cluster.Config) {
			c.Agents, c.Cuttable, c.Profile, c.Disks, c.Env = 6, true, "fast", true, variables
		},
		New:    func(env *Environment) Execution { return &fenceFaults{Environment: env, control: control} },
		Checks: []Check{checkHashes, checkAvailability}, scripted: true, failStop: true,
	}
}

type fenceFaults struct {
	*Environment
	control bool // the gate stays open
	targets []*target
	load    []task
	// unbalanced suspends rebalancing.
	unbalanced atomic.Bool
	faults     []fault.Record
	takeovers  []takeover
}

// target is a changefeed into one database.
type target struct {
	feed
	testDatabase // zero for SQLite
	title        string
	reader       *evidence.Sink
}

// addTarget creates a changefeed into a database, or into a SQLite file if d is zero.
func (f *fenceFaults) addTarget(ctx context.Context, title string, d testDatabase, tables int) (t *target, err error) {
	name := strings.ToLower(title)
	t = &target{title: title, testDatabase: d, name: name, tables: changelog.SmallTables(name, tables), rate: 60}
	if d.server != nil {
		t.sink, t.reader = withLedger(d.at.URL()), evidence.SinkOf(d.db)
	} else {
		t.reader, err = evidence.OpenSink(f.path(t.sinkFile()))
		if err != nil {
			return nil, err
		}
	}
	f.onClose(t.reader.Close)
	f.targets = append(f.targets, t)
	return t, f.create(ctx, &t.feed)
}

// Prepare creates a changefeed into each kind of database, and waits until every agent has work.
func (f *fenceFaults) Prepare(ctx context.Context) error {
	const tables = 8
	if _, err := f.addTarget(ctx, "SQLite", testDatabase{}, tables); err != nil {
		return err
	}
	for _, kind := range []database.Kind{database.PostgreSQL, database.MariaDB} {
		d, err := f.startDatabase(ctx, kind)
		if err != nil {
			return err
		}
		if _, err := f.addTarget(ctx, kind.String(), d, tables); err != nil {
			return err
		}
	}
	for _, t := range f.targets {
		f.load = append(f.load, t.write)
	}
	return f.awaitWorking(ctx)
}

// working reports whether an agent is live and owns something.
func (f *fenceFaults) working(ctx context.Context, agent string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	node, err := f.admin.Node(ctx, agent, nil)
	return err == nil && node.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE && node.GetPlacements() > 0
}

func (f *fenceFaults) awaitWorking(ctx context.Context) error {
	return sleep.Until(ctx, time.Minute, func() error {
		if idle := slices.DeleteFunc(f.agents(), func(name string) bool { return f.working(ctx, name) }); len(idle) > 0 {
			return fmt.Errorf("agents %v have no work", idle)
		}
		return nil
	})
}

// Load appends rows and keeps the dispatchers balanced.
func (f *fenceFaults) Load(ctx context.Context) error {
	r := rand.New(rand.NewPCG(f.Seed, 0x5b4ead))
	return concurrently(ctx, append(f.load, every(100*time.Millisecond, func(ctx context.Context) { f.rebalance(ctx, r) }))...)
}

// rebalance moves a dispatcher to the least loaded agent, so that a recovered agent soon has work.
func (f *fenceFaults) rebalance(ctx context.Context, r *rand.Rand) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	nodes, err := f.admin.Nodes(ctx, nil)
	if err != nil || f.unbalanced.Load() {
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

// agentFaults has a count for each kind of fault.
type agentFaults struct{ partitions, pauses, pausesAtExpiry int }

// want returns the minimum counts of faults.
func (f *fenceFaults) want() agentFaults {
	o := f.options
	if f.control {
		return agentFaults{partitions: sized(o, 50, 6), pauses: sized(o, 40, 4)}
	}
	return agentFaults{partitions: sized(o, 200, 7), pauses: sized(o, 200, 6), pausesAtExpiry: sized(o, 60, 3)}
}

// quota returns the schedule. Partitions and pauses last 0.1 to 3 leases, and count only if they hit a sink call. A pause at the expiry
// is timed by the lease of a partitioned agent instead, and always counts.
func (f *fenceFaults) quota() *fault.Quota {
	want := f.want()
	partition := fault.RelayPartition(network.Both, network.Both, network.Both, network.ToServers, network.ToAgent)
	q := &fault.Quota{Concurrency: 3, PauseMax: 20 * time.Millisecond, Ready: f.working, Goals: []fault.Goal{
		{Kind: partition.WithDuration(f.Lease/10, 3*f.Lease), Count: want.partitions},
		{Kind: fault.Named(pauseAgent).WithDuration(f.Lease/10, 3*f.Lease), Count: want.pauses},
		{Kind: fault.Named("pause-edge").WithDuration(f.Lease, 4*f.Lease), Count: want.pausesAtExpiry, CountMisses: true},
	}}
	q.Goals = slices.DeleteFunc(q.Goals, func(g fault.Goal) bool { return g.Count == 0 })
	return q
}

func (f *fenceFaults) inject(ctx context.Context, faults *fault.Scheduler) error {
	q, timeout := f.quota(), 25*time.Minute
	if f.control {
		q.More, timeout = f.lacksRejection, 10*time.Minute
	}
	var ok bool
	f.faults, ok = f.fill(ctx, faults, q, sized(f.options, timeout, 3*time.Minute))
	if !ok || f.control {
		return nil
	}
	return f.runScenarios(ctx, faults)
}

// lacksRejection reports whether some sink has not yet rejected a stale owner. The control run injects further faults until
// each has. One fault is not always enough, because the new owner may terminate the stale owner's database session before it
// writes.
func (f *fenceFaults) lacksRejection(context.Context) bool {
	agents, err := f.ledgers() // the final check reports the error
	return err == nil && slices.ContainsFunc(f.targets, func(t *target) bool { return checker.FencedCalls(agents, t.sink) == 0 })
}

// Settle does not wait, because the checks concern ownership and not delivery.
func (f *fenceFaults) Settle(context.Context) error { return nil }

// Collect has nothing to add.
func (f *fenceFaults) Collect(context.Context) error { return nil }

func (f *fenceFaults) verify(ctx context.Context, agents *evidence.Agents) error {
	s := f.summary
	if gates := checker.Gates(agents, f.incarnations()); f.control {
		s.count("overlaps of owners with the gate disabled", float64(gates.Figures[checker.Overlaps]), 1)
	} else {
		s.add(gates)
		f.checkLeases(agents)
		f.checkTakeovers(agents)
	}
	s.add(checker.Starts(agents, nil, nil))
	for _, t := range f.targets {
		entries, err := t.reader.Entries(ctx)
		if err != nil {
			return err
		}
		order, rejected := checker.SinkOrder(t.title, entries), checker.FencedCalls(agents, t.sink)
		s.add(order)
		s.note("%s accepted %d writes, %d of them stale, and rejected %d", t.title, len(entries), order.Count, rejected)
		if f.control {
			s.count("stale claims and writes that "+t.title+" rejected", float64(rejected), 1)
		}
	}
	return nil
}

// checkLeases checks that long partitions closed the gate, and that enough pauses hit a lease expiry.
func (f *fenceFaults) checkLeases(agents *evidence.Agents) {
	near := 0.0
	for i := range f.faults {
		r := &f.faults[i]
		agent, lasted, pauseEdges := r.Targets[0], time.Duration(r.Mended-r.Injected), r.Instants
		if r.Kind == pauseAgent {
			pauseEdges = []int64{r.Injected, r.Mended}
		} else if lasted > f.Lease+f.Heartbeat && checker.OpenThroughout(agents, agent, r.Injected, r.Mended) {
			f.summary.violate("fault %d: the gate of %s stayed open during a partition of %v", r.N, agent, lasted)
		}
		if slices.ContainsFunc(pauseEdges, func(at int64) bool { return checker.NearLeaseEnd(agents, agent, at, nearby) }) {
			near++
		}
	}
	minimum := max(1, f.want().pausesAtExpiry/4)
	f.summary.count(fmt.Sprintf("pauses that began or ended within %v of a lease expiry", nearby), near, float64(minimum))
}
