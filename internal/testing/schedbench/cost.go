package schedbench

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"time"

	"github.com/weir-project/weir/fsm"
)

// Cost is the median time that each policy takes to plan a round in one situation.
type Cost struct {
	Situation string
	Times     []time.Duration
}

const (
	costRounds    = 21
	spansPerTable = 1_000
)

// MeasureCost times the policies on a cluster with spansPerTable running dispatchers on each node. Every changefeed has one
// table, whose spans are on ten nodes.
func MeasureCost(nodes int, policies []Policy) []Cost {
	c := newLargeCluster(nodes)
	costs := []Cost{c.timePlans("all dispatchers are idle", policies)}

	random := rand.New(rand.NewPCG(1, 0)) //nolint:gosec // the rates must be reproducible
	for row := range c.state.Dispatchers() {
		c.loads.rates[row.ID] = uint64(random.ExpFloat64() * 20)
	}
	clear(c.loads.nodes)
	costs = append(costs, c.timePlans("the load is even", policies))

	c.register("new")
	c.wait(60)
	costs = append(costs, c.timePlans("a node has joined", policies))

	c.shutDown(largeNode(0))
	return append(costs, c.timePlans("a node has left", policies))
}

func largeNode(number int) fsm.NodeName { return fsm.NodeName(fmt.Sprintf("n%04d", number)) }

func newLargeCluster(nodes int) *cluster {
	c := newCluster()
	for i := range nodes {
		c.register(largeNode(i))
	}
	table := fsm.TableSpec{Schema: "public", Name: "t"}
	for i := range spansPerTable - 2 { // with the trigger, that makes spansPerTable dispatchers
		table.SplitKeys = append(table.SplitKeys, fmt.Sprintf("%08d", i))
	}
	for i := range nodes {
		name := fmt.Sprint("f", i)
		c.must(&fsm.CreateChangefeed{Name: name, Source: "postgres:" + name, Sink: "sink:" + name, SinkFenced: true, Tables: []fsm.TableSpec{table}})
		feed, _ := c.state.Changefeed(name)
		for span, row := range slices.Collect(c.state.AbsentDispatchers(feed.ID)) {
			c.must(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: largeNode((i + span%10) % nodes)})
		}
		c.obey()
	}
	c.wait(3_600)
	return c
}

func (c *cluster) wait(seconds int) {
	for range seconds {
		c.must(&fsm.Tick{ElapsedMS: 1_000})
	}
}

// timePlans plans the same round repeatedly. The policies take turns, so that they share the machine's changes of speed.
func (c *cluster) timePlans(situation string, policies []Policy) Cost {
	view := c.state.View()
	c.loads.update(view)
	runtime.GC()
	times := make([][]time.Duration, len(policies))
	for range costRounds {
		for i, policy := range policies {
			plan := policy.New()
			began := time.Now() //nolint:forbidigo // real time is what is measured
			plan(view, c.loads)
			times[i] = append(times[i], time.Since(began)) //nolint:forbidigo // likewise
		}
	}
	cost := Cost{Situation: situation}
	for _, samples := range times {
		slices.Sort(samples)
		cost.Times = append(cost.Times, samples[len(samples)/2])
	}
	return cost
}
