package checker

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/evidence"
)

// Overlaps is the figure of [Gates] that counts owners who could still write when the next one had begun.
const Overlaps = "overlaps of owners"

// LongestOverlap is the figure of [Gates] that holds the duration of the longest overlap.
const LongestOverlap = "longest overlap ns"

// Margins names the histogram of nanoseconds between consecutive owners in [Gates]. Overlaps are negative.
const Margins = "margin ns"

// Gates checks that no two owners could write a range at the same time, and that writes were permitted only while the gate
// was open. A killed process is assumed able to write until it exited.
func Gates(agents *evidence.Agents, lives []cluster.Life) *Report {
	r := &Report{Check: "one writer per range"}
	m := margins{all: Spread{}}
	tables := map[place][]*Tenure{}
	for _, t := range Tenures(agents, lives) {
		at := place{t.Sink, t.Table}
		m.follow(r, tables[at], t)
		tables[at] = append(tables[at], t)
	}
	spread(r, Margins, m.apart)
	r.figure(Overlaps, m.overlaps)
	if m.overlaps > 0 {
		r.figure(LongestOverlap, m.longest)
	}
	r.Spreads = map[string]Spread{Margins: m.all}
	insideGates(r, agents)
	return r
}

// margins are the times between each owner and the one before it.
type margins struct {
	apart    []int64
	overlaps int64
	longest  int64
	all      Spread
}

// follow compares an owner with all its predecessors.
func (m *margins) follow(r *Report, earlier []*Tenure, next *Tenure) {
	apart, least := int64(math.MaxInt64), int64(math.MaxInt64)
	for _, before := range earlier {
		if !before.Span.Overlaps(next.Span) {
			continue
		}
		r.Looked++
		gap := next.From - before.To
		least = min(least, gap)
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
	if least != math.MaxInt64 {
		m.all.Add(least)
	}
}

type opening struct {
	node, incarnation string
	number            uint64
}

// insideGates checks that each permitted call falls between its gate's opening and closing.
func insideGates(r *Report, agents *evidence.Agents) {
	opened, closed := map[opening]evidence.Edge{}, map[opening]evidence.Edge{}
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
		if shut, ended := closed[at]; ended && (c.Allowed >= shut.Deadline || c.Allowed > shut.NoticedAt) {
			r.violateAt(c.Allowed,
				"dispatcher %d under epoch %v on %s/%s was permitted to write at %d, after the gate was %s at %d with deadline %d",
				c.Dispatcher, c.Epoch, c.Node, c.Incarnation, c.Allowed, shut.Kind, shut.NoticedAt, shut.Deadline)
		}
	}
	r.Looked += int(grants)
	r.figure("writes and claims that were let through", grants)
	r.figure("edges of gates", int64(len(agents.Edges)))
}

// spread records the count, minimum and median of values.
func spread(r *Report, name string, values []int64) {
	r.figure("pairs with a "+name, int64(len(values)))
	if len(values) == 0 {
		return
	}
	slices.Sort(values)
	r.figure("least "+name, values[0])
	r.figure("median "+name, values[len(values)/2])
}

// Starts checks that each start order was executed at most once and that no dispatcher started without one. known maps each
// dispatcher's epochs to their assigned nodes.
func Starts(agents *evidence.Agents, dispatchers []uint64, known map[uint64]map[evidence.Epoch]string) *Report {
	r := &Report{Check: "each epoch starts at most once"}
	type start struct {
		dispatcher uint64
		epoch      evidence.Epoch
	}
	obeyed := map[start][]string{}
	for i := range agents.Calls {
		if c := &agents.Calls[i]; c.Kind == "claim" && c.Claim == 1 {
			s := start{c.Dispatcher, c.Epoch}
			obeyed[s] = append(obeyed[s], c.Node)
		}
	}
	for s, nodes := range obeyed {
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
		if !slices.ContainsFunc(slices.Collect(maps.Keys(obeyed)), func(s start) bool { return s.dispatcher == d }) {
			r.violate("dispatcher %d was never started", d)
		}
	}
	return r
}
