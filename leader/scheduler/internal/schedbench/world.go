package schedbench

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

const (
	minNodes = 3
	maxNodes = 100
	zones    = 3
	// ratePerWeight is the mean rate of a node of the default weight, in rows per second.
	ratePerWeight = 20_000
)

// world is a seeded cluster with a workload.
type world struct {
	*cluster
	random *rand.Rand
	cursor scheduler.Cursor
	nodes  []fsm.NodeName
	tables []fsm.DispatcherID // all dispatchers but the triggers
	zoned  bool

	moves    int
	movedMS  uint64 // the time of the latest
	rejected int
	// interruptedMS lists when a running dispatcher was moved to the broken node.
	interruptedMS []uint64
	// longWrites has the shards that are in a long transaction, and aborted counts their moves.
	longWrites map[fsm.DispatcherID]bool
	aborted    int
}

// newWorld draws the number of nodes log-uniformly. Half of the worlds have mixed weights, and a third have zones.
func newWorld(seed uint64) *world {
	w := &world{cluster: newCluster(), random: rand.New(rand.NewPCG(seed, 0))} //nolint:gosec // worlds must be reproducible
	nodes := int(minNodes * math.Pow(float64(maxNodes+1)/minNodes, w.random.Float64()))
	mixed := w.random.IntN(2) == 0
	w.zoned = w.random.IntN(3) == 0
	weights := 0.0
	for i := range nodes {
		weight := uint32(fsm.DefaultWeight)
		if mixed {
			weight *= []uint32{1, 1, 2, 4}[w.random.IntN(4)]
		}
		weights += float64(weight) / fsm.DefaultWeight
		w.nodes = append(w.nodes, w.addNode(i, weight))
	}
	for feed, want := 0, nodes*(6+w.random.IntN(25)); len(w.tables) < want; feed++ {
		w.addChangefeed(feed, 1+w.random.IntN(min(40, want/3)))
	}
	w.drawRates(weights * ratePerWeight)
	return w
}

func (w *world) addNode(number int, weight uint32) fsm.NodeName {
	name := fsm.NodeName(fmt.Sprintf("n%03d", number))
	w.register(name)
	labels := fmt.Sprintf("disk=%s,zone=z%d", []string{"ssd", "hdd"}[number%2], number%zones)
	w.must(&fsm.ConfigureNode{Node: name, SetLabels: fsm.Labels(labels), Weight: weight})
	return name
}

// addChangefeed creates a changefeed. Half of them read from PostgreSQL, and so are packed. One in ten requires a label that
// half of the nodes have, and in a world with zones one in three is spread by zone.
func (w *world) addChangefeed(number, tables int) {
	name := fmt.Sprint("f", number)
	create := &fsm.CreateChangefeed{
		Name: name, Source: []string{"postgres:", "file:"}[w.random.IntN(2)] + name, Sink: "sink:" + name, SinkFenced: true,
	}
	for i := range tables {
		create.Tables = append(create.Tables, fsm.TableSpec{Schema: "public", Name: fmt.Sprint("t", i)})
	}
	w.must(create)
	var rules fsm.PlacementRules
	if w.random.IntN(10) == 0 {
		rules.Require = "disk=ssd"
	}
	if w.zoned && w.random.IntN(3) == 0 {
		rules.SpreadBy = "zone"
	}
	if rules != (fsm.PlacementRules{}) {
		w.must(&fsm.SetPlacement{Changefeed: name, Rules: rules})
	}
	feed, _ := w.state.Changefeed(name)
	for row := range w.state.AbsentDispatchers(feed.ID) {
		if row.ID != feed.Trigger {
			w.tables = append(w.tables, row.ID)
		}
	}
}

// drawRates divides a total rate among the tables by a Zipf distribution with an exponent between 0.5 and 1.2.
func (w *world) drawRates(total float64) {
	exponent := 0.5 + 0.7*w.random.Float64()
	sum := 0.0
	for rank := range w.tables {
		sum += math.Pow(float64(rank+1), -exponent)
	}
	for rank, i := range w.random.Perm(len(w.tables)) {
		w.loads.rates[w.tables[i]] = uint64(total * math.Pow(float64(rank+1), -exponent) / sum)
	}
}

// shiftHotSpots makes each table of the busiest tenth trade its rate with a random table.
func (w *world) shiftHotSpots() {
	rates := w.loads.rates
	byRate := slices.Clone(w.tables)
	slices.SortStableFunc(byRate, func(a, b fsm.DispatcherID) int { return int(rates[b]) - int(rates[a]) })
	for _, hot := range byRate[:len(byRate)/10+1] {
		other := w.tables[w.random.IntN(len(w.tables))]
		rates[hot], rates[other] = rates[other], rates[hot]
	}
	clear(w.loads.nodes)
}

// run lets the policy work for some seconds. It plans five times a second, as a leader does, and once a second while
// nothing happens.
func (w *world) run(seconds int) {
	for end := w.nowMS() + uint64(seconds)*1_000; w.nowMS() < end; {
		active := w.obey()
		view := w.state.View()
		w.loads.update(view)
		proposals := w.plan(view)
		for _, p := range proposals {
			w.propose(p)
		}
		elapsedMS := uint32(1_000)
		if active || len(proposals) > 0 {
			elapsedMS = 200
		}
		w.must(&fsm.Tick{ElapsedMS: elapsedMS})
	}
}

func (w *world) propose(p fsm.Proposal) {
	if !w.apply(p).OK() {
		w.rejected++
		return
	}
	if req, ok := p.Command.(*fsm.AdmitOperator); ok && req.Op == fsm.OpMove {
		w.moves++
		w.movedMS = w.nowMS()
		if w.longWrites[req.Dispatcher] {
			w.aborted++
		}
		if req.To == w.broken {
			w.interruptedMS = append(w.interruptedMS, w.nowMS())
		}
	}
}

// plan lets no node perform checks, so that a broken node is found only by its failures, which is the harder case.
func (w *world) plan(view *fsm.View) []fsm.Proposal {
	plan := scheduler.Make(scheduler.Input{
		View: view, Limits: scheduler.DefaultLimits(), From: w.cursor, Loads: w.loads, Packed: fromPostgres,
		Supports:    func(fsm.Incarnation, fsm.Changefeed) bool { return true },
		InLongWrite: func(row fsm.Dispatcher) bool { return w.longWrites[row.ID] },
	})
	w.cursor = plan.Next
	return plan.Proposals
}

func fromPostgres(f fsm.Changefeed) bool { return strings.HasPrefix(f.Source, "postgres:") }
