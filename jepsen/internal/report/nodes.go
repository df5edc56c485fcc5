package report

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// nodeRow is an agent's timeline row: its gate states and sink call rate.
type nodeRow struct {
	Name string `json:"name"`
	// Gate has (from, to, state) for each interval in which the gate had one state.
	Gate []int64 `json:"gate"`
	// Why holds the reason for each gate transition.
	Why []string `json:"why"`
}

// States of a gate. While a process is gone it has none.
const (
	gateOpen int64 = iota + 1
	gateClosed
	gateFenced
)

func (tb *timelineBuilder) nodeRows() []nodeRow {
	rows := make([]nodeRow, len(tb.nodes))
	for i, name := range tb.nodes {
		rows[i] = nodeRow{Name: name, Gate: []int64{}, Why: []string{}}
		tb.gate(&rows[i])
	}
	return rows
}

// gate fills in a node's gate intervals. A gate is closed from its deadline on, even if the node notices later.
func (tb *timelineBuilder) gate(row *nodeRow) {
	var edges []evidence.GateTransition
	for _, e := range tb.run.Agents.Edges {
		if e.Node == row.Name {
			edges = append(edges, e)
		}
	}
	slices.SortStableFunc(edges, func(a, b evidence.GateTransition) int { return cmp.Compare(a.NoticedAt, b.NoticedAt) })
	for i, e := range edges {
		from, to := effectiveAt(&e), tb.run.End
		if i+1 < len(edges) {
			to = effectiveAt(&edges[i+1])
		}
		if gone := tb.goneAfter(row.Name, from); gone != 0 {
			to = min(to, gone)
		}
		state := gateOpen
		switch e.Kind {
		case "closed":
			state = gateClosed
		case "fenced":
			state = gateFenced
		}
		row.Gate = append(row.Gate, tb.at(from), tb.at(max(from, to)), state)
		row.Why = append(row.Why, e.Reason)
	}
}

// effectiveAt returns when a gate transition took effect, which for an expiry is the lease deadline.
func effectiveAt(e *evidence.GateTransition) int64 {
	if e.Kind != "opened" && e.Deadline != 0 {
		return min(e.Deadline, e.NoticedAt)
	}
	return e.NoticedAt
}

// goneAfter returns the exit time of the process that ran at the given time, or 0 if unknown.
func (tb *timelineBuilder) goneAfter(node string, at int64) int64 {
	for _, incarnation := range tb.run.Setting.Lives {
		if incarnation.Process == node && incarnation.Started <= at && incarnation.Gone >= at {
			return incarnation.Gone
		}
	}
	return 0
}

// barrierRow is the timeline row of a changefeed's barriers.
type barrierRow struct {
	Changefeed string `json:"changefeed"`
	// Events has three times for each barrier: when the first dispatcher waited at it, when it was written, and when the last
	// dispatcher passed it. A step that was not seen is 0. Keys has the position of each barrier.
	Events []int64  `json:"events"`
	Keys   []string `json:"keys"`
}

func (tb *timelineBuilder) barriers() []barrierRow {
	type event struct {
		feed, key string
		run       uint64
	}
	times := map[event]*[3]int64{}
	var order []event
	for _, s := range tb.run.Agents.Steps {
		e := event{s.Changefeed, s.Key, s.Run}
		t := times[e]
		if t == nil {
			t = &[3]int64{}
			times[e] = t
			order = append(order, e)
		}
		switch s.Kind {
		case "waiting":
			if t[0] == 0 || s.At < t[0] {
				t[0] = s.At
			}
		case "written":
			t[1] = s.At
		case "passed":
			t[2] = max(t[2], s.At)
		}
	}
	slices.SortFunc(order, func(a, b event) int {
		return cmp.Or(cmp.Compare(a.feed, b.feed), cmp.Compare(times[a][0], times[b][0]))
	})
	rows := []barrierRow{}
	for _, e := range order {
		if n := len(rows); n == 0 || rows[n-1].Changefeed != e.feed {
			rows = append(rows, barrierRow{Changefeed: e.feed})
		}
		row := &rows[len(rows)-1]
		for _, at := range times[e] {
			if at != 0 {
				at = tb.at(at)
			}
			row.Events = append(row.Events, at)
		}
		row.Keys = append(row.Keys, e.key)
	}
	return rows
}
