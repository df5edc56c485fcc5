package report

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/jepsen/evidence"
)

// nodeRow is an agent's timeline row: its gate states and sink call rate.
type nodeRow struct {
	Name string `json:"name"`
	// Gate has rows of from, to, state.
	Gate []int64 `json:"gate"`
	// Why holds the reason for each gate transition.
	Why []string `json:"why"`
	// Load is the number of sink calls per time bucket.
	Load []int `json:"load"`
}

// States of a gate. While a process is gone it has none.
const (
	gateOpen int64 = iota + 1
	gateClosed
	gateFenced
)

// parts is the number of time buckets in a plot, about one per pixel.
const parts = 1200

func (d *drawer) nodeRows() []nodeRow {
	rows := make([]nodeRow, len(d.nodes))
	for i, name := range d.nodes {
		rows[i] = nodeRow{Name: name, Gate: []int64{}, Why: []string{}, Load: make([]int, parts)}
		d.gate(&rows[i])
	}
	length := max(1, d.run.End-d.run.Begin)
	for i := range d.run.Agents.Calls {
		c := &d.run.Agents.Calls[i]
		part := (c.Begun - d.run.Begin) * parts / (length + 1)
		rows[d.node(c.Node)].Load[part]++
	}
	return rows
}

// gate fills in a node's gate intervals. A gate is closed from its deadline on, even if the node notices later.
func (d *drawer) gate(row *nodeRow) {
	var edges []evidence.Edge
	for _, e := range d.run.Agents.Edges {
		if e.Node == row.Name {
			edges = append(edges, e)
		}
	}
	slices.SortStableFunc(edges, func(a, b evidence.Edge) int { return cmp.Compare(a.NoticedAt, b.NoticedAt) })
	for i, e := range edges {
		from, to := since(&e), d.run.End
		if i+1 < len(edges) {
			to = since(&edges[i+1])
		}
		if gone := d.goneAfter(row.Name, from); gone != 0 {
			to = min(to, gone)
		}
		state := gateOpen
		switch e.Kind {
		case "closed":
			state = gateClosed
		case "fenced":
			state = gateFenced
		}
		row.Gate = append(row.Gate, d.at(from), d.at(max(from, to)), state)
		row.Why = append(row.Why, e.Reason)
	}
}

func since(e *evidence.Edge) int64 {
	if e.Kind != "opened" && e.Deadline != 0 {
		return min(e.Deadline, e.NoticedAt)
	}
	return e.NoticedAt
}

// goneAfter returns the exit time of the process that ran at the given time, or 0 if unknown.
func (d *drawer) goneAfter(node string, at int64) int64 {
	for _, life := range d.run.Setting.Lives {
		if life.Process == node && life.Started <= at && life.Gone >= at {
			return life.Gone
		}
	}
	return 0
}

// barrierRow is the timeline row of a changefeed's barriers.
type barrierRow struct {
	Changefeed string `json:"changefeed"`
	// Events has rows of first waiting, written, last passed; 0 for what was not seen.
	Events []int64  `json:"events"`
	Keys   []string `json:"keys"`
}

func (d *drawer) barriers() []barrierRow {
	type event struct {
		feed, key string
		run       uint64
	}
	times := map[event]*[3]int64{}
	var order []event
	for _, s := range d.run.Agents.Steps {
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
				at = d.at(at)
			}
			row.Events = append(row.Events, at)
		}
		row.Keys = append(row.Keys, e.key)
	}
	return rows
}
