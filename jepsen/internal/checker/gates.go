package checker

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// This file checks that no two agents can write the same keys at the same time.
//
// Comparing the writes that reached the sink is not enough: an old owner that happened to be idle, or whose write the sink
// rejected, would go unnoticed. The check therefore uses the agents' ledgers. An agent records each sink call, and when its
// gate (the lease check before every write) last permitted that call.
//
//  1. [OwnershipIntervals] reduces each placement's calls to one interval, from its first call to the last permitted one.
//  2. The intervals of a table are taken in epoch order. Each must begin after the end of every earlier interval whose key
//     range it overlaps. The distance between the two is the margin.
//  3. Separately, every permitted call must lie between an opening of the agent's gate and the end of that opening.

// Overlaps is the figure of [Gates] that counts owners who could still write when the next one had begun.
const Overlaps = "overlaps of owners"

// LongestOverlap is the figure of [Gates] that holds the duration of the longest overlap.
const LongestOverlap = "longest overlap ns"

// Margins names the figures for the nanoseconds between consecutive owners in [Gates].
const Margins = "margin ns"

// Gates checks that no two owners could write a range at the same time, and that writes were permitted only while the gate
// was open. A killed process is assumed able to write until it exited.
func Gates(agents *evidence.Agents, incarnations []cluster.Incarnation) *Report {
	r := Owners(agents, incarnations)
	insideGates(r, agents)
	return r
}

// Owners is the part of [Gates] that compares the owners of a range. It needs no record of the gates' transitions.
func Owners(agents *evidence.Agents, incarnations []cluster.Incarnation) *Report {
	r := &Report{Check: "one writer per range"}
	var m margins
	tables := map[sinkTable][]*OwnershipInterval{}
	for _, t := range OwnershipIntervals(agents, incarnations) {
		at := sinkTable{t.Sink, t.Table}
		m.follow(r, tables[at], t)
		tables[at] = append(tables[at], t)
	}
	recordDistribution(r, Margins, m.apart)
	r.figure(Overlaps, m.overlaps)
	if m.overlaps > 0 {
		r.figure(LongestOverlap, m.longest)
	}
	return r
}

// margins collects the times between the end of one owner's interval and the beginning of the next.
type margins struct {
	apart    []int64
	overlaps int64
	longest  int64
}

// follow compares an owner's interval with those of the earlier epochs that share keys with it.
func (m *margins) follow(r *Report, earlier []*OwnershipInterval, next *OwnershipInterval) {
	apart := int64(math.MaxInt64)
	for _, before := range earlier {
		if !before.Span.Overlaps(next.Span) {
			continue
		}
		r.Looked++
		gap := next.From - before.To
		switch {
		case before.Epoch == next.Epoch:
			r.violateAt(next.From, "%s at %s: epoch %v was used by %s and by %s", next.Table, next.Sink, next.Epoch, before, next)
		case gap <= 0:
			m.overlaps++
			m.longest = max(m.longest, -gap)
			r.violateAt(next.From, "%s at %s: %s could still write %v after %s had begun", next.Table, next.Sink, before, time.Duration(-gap), next)
		default:
			apart = min(apart, gap)
		}
	}
	if apart != math.MaxInt64 {
		m.apart = append(m.apart, apart)
	}
}

// opening identifies one period in which a gate was open. A gate can close and reopen within an incarnation, so its openings
// are numbered.
type opening struct {
	node, incarnation string
	number            uint64
}

// insideGates checks that each permitted call falls between its gate's opening and closing.
func insideGates(r *Report, agents *evidence.Agents) {
	opened, closed := map[opening]evidence.GateTransition{}, map[opening]evidence.GateTransition{}
	for _, e := range agents.Edges {
		at := opening{e.Node, e.Incarnation, e.Opening}
		if e.Kind == "opened" {
			opened[at] = e
		} else if _, before := closed[at]; !before {
			closed[at] = e
		}
	}
	grants := int64(0)
	for i := range agents.Calls {
		c := &agents.Calls[i]
		if c.Allowed == 0 {
			continue
		}
		grants++
		at := opening{c.Node, c.Incarnation, c.Opening}
		open, known := opened[at]
		if !known || c.Allowed < open.NoticedAt {
			r.violateAt(c.Allowed, "dispatcher %d under epoch %v on %s/%s was permitted to write at %d, before opening %d of the gate",
				c.Dispatcher, c.Epoch, c.Node, c.Incarnation, c.Allowed, c.Opening)
		}
		if closing, ended := closed[at]; ended && (c.Allowed >= closing.Deadline || c.Allowed > closing.NoticedAt) {
			r.violateAt(c.Allowed,
				"dispatcher %d under epoch %v on %s/%s was permitted to write at %d, after the gate was %s at %d with deadline %d",
				c.Dispatcher, c.Epoch, c.Node, c.Incarnation, c.Allowed, closing.Kind, closing.NoticedAt, closing.Deadline)
		}
	}
	r.Looked += int(grants)
	r.figure("writes and claims that were let through", grants)
	r.figure("edges of gates", int64(len(agents.Edges)))
}

// recordDistribution adds the count, minimum and median of values to the report's figures.
func recordDistribution(r *Report, name string, values []int64) {
	r.figure("pairs with a "+name, int64(len(values)))
	if len(values) == 0 {
		return
	}
	slices.Sort(values)
	r.figure("least "+name, values[0])
	r.figure("median "+name, values[len(values)/2])
}

// Starts checks that each start order was executed at most once, and that no dispatcher started without one. known maps a
// dispatcher's epochs to their assigned nodes; dispatchers that it lacks are not compared with their orders. Each of
// dispatchers must have started at least once.
func Starts(agents *evidence.Agents, dispatchers []uint64, known map[uint64]map[evidence.Epoch]string) *Report {
	r := &Report{Check: "each epoch starts at most once"}
	type start struct {
		dispatcher uint64
		epoch      evidence.Epoch
	}
	starts := map[start][]string{}
	for i := range agents.Calls {
		if c := &agents.Calls[i]; c.Kind == "claim" && c.Claim == 1 {
			s := start{c.Dispatcher, c.Epoch}
			starts[s] = append(starts[s], c.Node)
		}
	}
	for s, nodes := range starts {
		r.Looked++
		if len(nodes) > 1 {
			r.violate("dispatcher %d under epoch %v was started %d times, on %v", s.dispatcher, s.epoch, len(nodes), nodes)
		}
		placed, listed := known[s.dispatcher]
		if !listed {
			continue
		}
		if node, ordered := placed[s.epoch]; !ordered || node != nodes[0] {
			r.violate("dispatcher %d was started under epoch %v on %s; its placements are %v", s.dispatcher, s.epoch, nodes[0], placed)
		}
	}
	for _, d := range dispatchers {
		r.Looked++
		if !slices.ContainsFunc(slices.Collect(maps.Keys(starts)), func(s start) bool { return s.dispatcher == d }) {
			r.violate("dispatcher %d was never started", d)
		}
	}
	return r
}
