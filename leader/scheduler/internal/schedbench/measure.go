package schedbench

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// Result holds the figures of one world.
type Result struct {
	Seed  uint64
	Nodes int
	// Imbalance is the rate of the busiest node, relative to its weight, divided by the lower bound: the mean, or the busiest
	// dispatcher on the heaviest node.
	Imbalance float64
	// SettleSeconds is the time from the shift of the hot spots to the last move before a quiet period. SteadyMoves counts the
	// moves in the next five minutes.
	SettleSeconds float64
	SteadyMoves   int
	// Violations counts the proposals that Apply rejected and, after each phase, the changefeeds that break a placement rule.
	Violations int
	// Interruptions is the largest number of running dispatchers that were moved to a broken node within one probe interval.
	Interruptions int
	// Stranded counts the dispatchers that were not running after five minutes beside the broken node.
	Stranded int
	// Handoffs is the number of starts per dispatcher during a rolling restart. HandoffsToBalance includes the moves that follow it.
	Handoffs, HandoffsToBalance float64
	// LeastHandoffs is the lower bound of Handoffs. Every dispatcher must leave its node, and those of the first node can only go
	// to nodes that restart later.
	LeastHandoffs float64
	// Streams is the mean number of nodes of a PostgreSQL changefeed.
	Streams float64
	// Tenants is measured in a cluster of its own.
	Tenants TenantResult
}

const (
	// quietSeconds exceeds every wait of the scheduler, the longest of which follows a restart.
	quietSeconds = 135
	// giveUpSeconds bounds the wait for a quiet period.
	giveUpSeconds = 1_200
	watchSeconds  = 300
)

// settle runs until there is a quiet period, and returns the seconds until the last move.
func (w *world) settle() float64 {
	began := w.nowMS()
	w.movedMS = began
	for w.nowMS()-w.movedMS < quietSeconds*1_000 && w.nowMS()-began < giveUpSeconds*1_000 {
		w.run(5)
	}
	return float64(w.movedMS-began) / 1_000
}

// Measure takes the world of a seed through a start, a shift of its hot spots, a rolling restart and a broken node.
func Measure(seed uint64) Result {
	w := newWorld(seed)
	r := Result{Seed: seed, Nodes: len(w.nodes), Tenants: measureTenants(seed)}
	w.settle()
	r.Violations += w.violations()

	w.shiftHotSpots()
	r.SettleSeconds = w.settle()
	converged := w.moves
	w.run(watchSeconds)
	r.SteadyMoves = w.moves - converged
	r.Imbalance = w.imbalance()
	r.Streams = w.streams()
	r.Violations += w.violations()

	before := w.starts
	dispatchers := float64(w.state.DispatcherCount())
	first, _ := w.state.Node(w.nodes[0])
	r.LeastHandoffs = 1 + float64(w.state.Load(first.Incarnation).Placements)/dispatchers
	w.restartAll()
	r.Handoffs = float64(w.starts-before) / dispatchers
	w.settle()
	r.HandoffsToBalance = float64(w.starts-before) / dispatchers
	r.Violations += w.violations()

	w.broken = w.addNode(len(w.nodes), fsm.DefaultWeight)
	w.run(watchSeconds)
	r.Interruptions = mostWithin(w.interruptedMS, scheduler.DefaultLimits().ProbeMS)
	r.Stranded = w.stranded()
	r.Violations += w.rejected
	return r
}

// restartAll restarts the nodes in turn. Each is away for 1 to 3 s, and the next stops 2 to 8 s after it has returned.
func (w *world) restartAll() {
	away, gap := 1+w.random.IntN(3), 2+w.random.IntN(7)
	for i, name := range w.nodes {
		if i > 0 {
			w.run(gap)
		}
		w.shutDown(name)
		w.run(away)
		w.register(name)
	}
}

func (w *world) imbalance() float64 {
	var busiest, total, weights, heaviest float64
	for n := range w.state.Nodes() {
		rate, _ := w.loads.Node(n.Incarnation)
		weight := float64(cmp.Or(n.Weight, fsm.DefaultWeight))
		busiest = max(busiest, float64(rate)/weight)
		total += float64(rate)
		weights += weight
		heaviest = max(heaviest, weight)
	}
	largest := float64(slices.Max(slices.Collect(maps.Values(w.loads.rates))))
	return busiest / max(total/weights, largest/heaviest)
}

func (w *world) streams() float64 {
	feeds, streams := 0, 0
	for f := range w.state.Changefeeds() {
		if fromPostgres(f) {
			feeds++
			streams += len(slices.Collect(w.state.RunningIncarnations(f.ID)))
		}
	}
	return float64(streams) / float64(max(feeds, 1))
}

// violations counts the changefeeds that run on a node without their required labels, or whose zones differ by more than one
// dispatcher.
func (w *world) violations() int {
	count := 0
	for f := range w.state.Changefeeds() {
		held := make(map[string]int)
		misplaced := false
		for n := range w.state.Nodes() {
			running, _ := w.state.RunningSet(f.ID, n.Incarnation)
			if !n.Labels.Includes(f.Placement.Require) {
				misplaced = misplaced || running > 0
				continue
			}
			zone, _ := n.Labels.Get(f.Placement.SpreadBy)
			held[zone] += int(running)
		}
		counts := slices.Collect(maps.Values(held))
		if misplaced || slices.Max(counts)-slices.Min(counts) > 1 {
			count++
		}
	}
	return count
}

// stranded counts the dispatchers that do not run at any of ten moments, a second apart. A probe lasts less than that.
func (w *world) stranded() int {
	ran := make(map[fsm.DispatcherID]bool)
	for range 10 {
		for row := range w.state.Dispatchers() {
			if row.Phase == fsm.Running {
				ran[row.ID] = true
			}
		}
		w.run(1)
	}
	return w.state.DispatcherCount() - len(ran)
}

// mostWithin returns the largest number of the ascending times that fall into one interval.
func mostWithin(times []uint64, interval uint64) int {
	most, first := 0, 0
	for last, at := range times {
		for at-times[first] >= interval {
			first++
		}
		most = max(most, last-first+1)
	}
	return most
}
