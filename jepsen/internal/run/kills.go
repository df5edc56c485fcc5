package run

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/nemesis"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

// Kills kills leaders, followers and owners under load. It checks that acknowledged requests are durable, owners never
// overlap, and all changes are delivered.
func Kills(ctx context.Context, o *Options) error { return compose(ctx, o, killsWorkload()) }

func killsWorkload() *Workload {
	return &Workload{
		Name: "kills", Does: "30 clients race operators on three changefeeds while leaders, followers and agents are killed",
		New: func(env *Environment) (Execution, error) { return &kills{Environment: env}, nil }, scripted: true,
		Checks: []Check{checkHistory, checkHashes, checkLedgers, checkHarness, checkAvailability, checkConvergence},
	}
}

type kills struct {
	*Environment
	feeds []*feed
	load  []task
	// seconds is the duration of the load, and rows is what it added to the busy log.
	seconds, rows float64
}

// Prepare creates a busy changefeed, one of many small tables, and one whose tables are dropped and added.
func (k *kills) Prepare(ctx context.Context) error {
	churn := &feed{name: "churn", group: workload.Churn, tables: changelog.SmallTables("r", 6), rate: 15, seed: 2}
	k.feeds = []*feed{
		{name: "busy", group: workload.Busy, tables: changelog.MainTables(), rate: 1250, every: 150_000},
		{name: "small", group: workload.Small, tables: changelog.SmallTables("s", 40), rate: 60, seed: 1},
		churn,
	}
	for _, f := range k.feeds {
		if err := k.create(ctx, f); err != nil {
			return err
		}
		k.Group(f.name, f.group)
		k.load = append(k.load, f.write)
	}
	clients, err := k.newClients(clientMix{Roaming: 24, GoClients: 6, Batching: 4, Pinned: 2})
	if err != nil {
		return err
	}
	own, _, err := k.pair(churn.name, -1, rand.New(rand.NewPCG(k.Seed, 77)))
	if err != nil {
		return err
	}
	churner := &workload.Churner{
		Client: &workload.Client{Name: own.Name, Doer: own, Clock: own.Clock, Rand: own.Rand},
		Board:  k.Board, Changefeed: churn.name, Pause: 300 * time.Millisecond, Away: 2 * time.Second,
	}
	for _, t := range churn.tables {
		churner.Tables = append(churner.Tables, t.Name)
	}
	k.load = append(k.load, churner.Run, (&workload.Admissions{Clients: clients, Board: k.Board, Rate: 300, TwinShare: 20, Most: 45_000}).Run)
	return k.awaitCaughtUp(ctx, k.feeds...)
}

// Load runs the clients and log writers.
func (k *kills) Load(ctx context.Context) error {
	busy := k.feeds[0].log
	begun, before := time.Now(), busy.Rows()
	return concurrently(ctx, append(k.load, func(ctx context.Context) error {
		<-ctx.Done()
		k.seconds, k.rows = time.Since(begun).Seconds(), float64(busy.Rows()-before)
		return nil
	})...)
}

func (k *kills) inject(ctx context.Context, faults *fault.Scheduler) error {
	n := sized(k.options, 17, 3)
	killer := &nemesis.Killer{
		Want:     map[nemesis.Class]int{nemesis.Leader: n, nemesis.Follower: n - 1, nemesis.Owner: n},
		PauseMin: 800 * time.Millisecond, PauseMax: 2400 * time.Millisecond, DownMax: 3 * time.Second,
	}
	records, _ := k.fill(ctx, faults, killer.Quota(), sized(k.options, 8*time.Minute, 3*time.Minute))
	_, err := saveNemesisLog(k.Environment, records, nemesis.KillOf)
	return err
}

// Settle resends every request and waits for the cluster to converge.
func (k *kills) Settle(ctx context.Context) error {
	for _, f := range k.feeds {
		if err := f.log.Touch(); err != nil {
			return err
		}
	}
	ops, err := k.checkDurable(ctx)
	if err != nil {
		return err
	}
	decided, admitted, open := countAdmissions(ops)
	rate := sized(k.options, 200.0, 120)
	k.summary.count("admission requests decided per second", float64(decided)/k.seconds, rate)
	k.summary.count("operators admitted per second", float64(admitted)/k.seconds, rate/20)
	k.summary.count("operations without a verdict, resent afterwards", float64(open), 1)
	k.summary.count("rows per second in the busy log", k.rows/k.seconds, sized(k.options, 1000.0, 600))
	if err := k.restoreTables(ctx); err != nil {
		return err
	}
	return k.awaitConvergence(ctx, k.feeds)
}

// countAdmissions counts the admission requests that got a verdict, those among them that were admitted, and the operations of
// any kind that got no verdict.
func countAdmissions(ops []*history.Operation) (decided, admitted, open int) {
	seen := map[string]bool{}
	for _, op := range ops {
		if !op.Answer.Outcome.Acknowledged() {
			open++
			continue
		}
		changesTables := op.Spec.Kind == history.AddTable || op.Spec.Kind == history.DropTable
		if changesTables || seen[op.Request] {
			continue
		}
		seen[op.Request] = true
		decided++
		if op.Answer.Outcome == history.OK {
			admitted++
		}
	}
	return decided, admitted, open
}

// restoreTables adds those tables again that have no dispatcher. A removal that was lost during the run is applied when it is
// resent, and leaves its table without one.
func (k *kills) restoreTables(ctx context.Context) error {
	list, err := k.Observer.dispatchers(ctx)
	if err != nil {
		return err
	}
	there := map[string]bool{}
	for _, d := range list {
		if d.GetTrigger() {
			continue
		}
		there[d.GetChangefeed()+"."+d.GetTable()] = true
	}
	for _, f := range k.feeds {
		for _, t := range f.tables {
			if there[f.name+"."+t.Name] {
				continue
			}
			// The table may still exist without a dispatcher. If it does not, the rejection is harmless.
			_ = k.dropTable(ctx, f.name, t.Name)
			if err := k.addTable(ctx, f.name, t.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// Collect has nothing to add.
func (k *kills) Collect(context.Context) error { return nil }

func (k *kills) verify(ctx context.Context, agents *evidence.Agents) error {
	k.summary.note("leaders: %v", slices.Sorted(maps.Keys(k.Observer.leaders)))
	var convergence checker.Convergence
	err := jsonfile.Read(k.path(convergenceFile), &convergence)
	for _, f := range k.feeds {
		err = errors.Join(err, k.checkSink(ctx, f, agents, len(convergence.Left) == 0))
	}
	return err
}

func (k *kills) checkSink(ctx context.Context, f *feed, agents *evidence.Agents, converged bool) error {
	sink, err := evidence.OpenSink(k.path(f.sinkFile()))
	if err != nil {
		return err
	}
	k.onClose(sink.Close)
	entries, err := sink.Entries(ctx)
	if err != nil {
		return err
	}
	k.summary.add(checker.SinkOrder(f.name, entries))
	if !converged { // already a violation, which explains any missing rows
		return nil
	}
	var gaps map[string][]changelog.Gap
	if f.group == workload.Churn {
		gaps = checker.Gaps(entries, agents)
	}
	want, err := changelog.ReplayWithout(k.path(f.logFile()), gaps)
	if err != nil {
		return err
	}
	if f.every > 0 {
		barriers := checker.BarrierOrder(f.name, entries, agents.Steps, f.every, changelog.Start, f.log.Position())
		k.summary.add(barriers)
		k.summary.count("barriers written in the busy changefeed", float64(barriers.Figures["events written"]), sized(k.options, 20.0, 4))
	}
	k.summary.add(checker.Delivery(f.name, entries, want))
	return compareRows(ctx, k.summary, f.name, sink, want)
}
