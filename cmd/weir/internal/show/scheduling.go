package show

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
)

// Labels formats labels as --label takes them.
func Labels(labels map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		pairs = append(pairs, key+"="+labels[key])
	}
	return strings.Join(pairs, ",")
}

// PlacementSummary describes a changefeed's placement rules in one cell. It is empty if there are none.
func (c *Changefeed) PlacementSummary() string {
	var parts []string
	if len(c.Require) > 0 {
		parts = append(parts, "requires "+Labels(c.Require))
	}
	if c.SpreadBy != "" {
		parts = append(parts, "spread by "+c.SpreadBy)
	}
	return strings.Join(parts, "; ")
}

// PlacementExplanation is the scheduler's account of a dispatcher.
type PlacementExplanation struct {
	Code  string            `json:"code"`
	Text  string            `json:"text"`
	Nodes []NodeExplanation `json:"nodes"`
}

// NodeExplanation says why the scheduler does not choose a node for the dispatcher.
type NodeExplanation struct {
	Node string `json:"node"`
	Code string `json:"code"`
	Text string `json:"text"`
}

// PlacementExplanationRow converts an API explanation, which may be nil.
func PlacementExplanationRow(e *weirv1.PlacementExplanation) *PlacementExplanation {
	if e == nil {
		return nil
	}
	row := &PlacementExplanation{Code: e.GetCode(), Text: e.GetText(), Nodes: []NodeExplanation{}}
	for _, n := range e.GetNodes() {
		row.Nodes = append(row.Nodes, NodeExplanation{Node: n.GetNode(), Code: n.GetCode(), Text: n.GetText()})
	}
	return row
}

// Grid is the text table of the other nodes.
func (e *PlacementExplanation) Grid() *Grid {
	g := NewGrid("NODE", "CODE", "WHY NOT THERE")
	for _, n := range e.Nodes {
		g.Add(n.Node, n.Code, n.Text)
	}
	return g
}

// Plan is one round of the scheduler.
type Plan struct {
	// Steps is truncated, and StepCount is complete.
	Steps      []PlannedStep  `json:"steps"`
	StepCount  uint32         `json:"step_count"`
	Checks     []PlannedCheck `json:"checks"`
	BalanceOff bool           `json:"balance_off"`
}

// PlannedStep is a command that the scheduler would propose.
type PlannedStep struct {
	Action      string   `json:"action"`
	Dispatchers []uint64 `json:"dispatchers"`
	Changefeed  string   `json:"changefeed"`
	Table       string   `json:"table"`
	From        string   `json:"from"`
	To          string   `json:"to"`
	Why         string   `json:"why"`
}

// PlannedCheck is a check of a destination that a move waits for.
type PlannedCheck struct {
	Node       string `json:"node"`
	Changefeed string `json:"changefeed"`
}

// PlanRow converts an API plan.
func PlanRow(r *weirv1.GetPlanResponse) Plan {
	plan := Plan{Steps: []PlannedStep{}, StepCount: r.GetStepCount(), Checks: []PlannedCheck{}, BalanceOff: r.GetBalanceOff()}
	for _, s := range r.GetSteps() {
		step := PlannedStep{
			Action: s.GetAction(), Dispatchers: append([]uint64{}, s.GetDispatchers()...), Changefeed: s.GetChangefeed(),
			Table: Table(s.GetSchema(), s.GetTable()), From: s.GetFrom(), To: s.GetTo(), Why: s.GetWhy(),
		}
		if step.Changefeed != "" && s.GetTable() == "" {
			step.Table = TriggerTable
		}
		plan.Steps = append(plan.Steps, step)
	}
	for _, c := range r.GetChecks() {
		plan.Checks = append(plan.Checks, PlannedCheck{Node: c.GetNode(), Changefeed: c.GetChangefeed()})
	}
	return plan
}

// Grid is the text table of the steps. If the cluster does not replicate, they are all about shards.
func (p *Plan) Grid(replicates bool) *Grid {
	if !replicates {
		g := NewGrid("ACTION", "GROUP", "SHARD", "FROM", "TO", "WHY")
		for _, s := range p.Steps {
			g.Add(s.Action, s.Changefeed, s.Table, s.From, s.To, s.Why)
		}
		return g
	}
	g := NewGrid("ACTION", "DISPATCHER", "CHANGEFEED", "TABLE", "FROM", "TO", "WHY")
	for _, s := range p.Steps {
		ids := Rows(s.Dispatchers, func(id uint64) string { return strconv.FormatUint(id, 10) })
		g.Add(s.Action, strings.Join(ids, ","), s.Changefeed, TableLabel(s.Table), s.From, s.To, s.Why)
	}
	return g
}

// Remarks are the lines that follow the table.
func (p *Plan) Remarks() []string {
	var lines []string
	if more := int(p.StepCount) - len(p.Steps); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	for _, c := range p.Checks {
		lines = append(lines, fmt.Sprintf("a move to node %s waits for a check that it reaches the source and the sink of changefeed %s",
			c.Node, c.Changefeed))
	}
	if p.BalanceOff {
		lines = append(lines, "balancing is off, so moves that only improve the balance wait for: weir policy set balance_off=false")
	}
	return lines
}
