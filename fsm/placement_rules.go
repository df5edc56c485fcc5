package fsm

import (
	"cmp"
	"fmt"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// Required labels and pins restrict where a dispatcher may be placed. Apply checks them when it admits an operator. A change
// of the rules never stops a dispatcher or aborts an operator, so a dispatcher may run on a node that the rules exclude until
// the scheduler has moved it.

// PlacementRules say on which nodes the dispatchers of a changefeed run. They are zero below [Level4].
type PlacementRules struct {
	// Require are the labels that a node must have.
	Require Labels
	// SpreadBy is the key of a label, such as "zone", over whose values the scheduler spreads the dispatchers. It is a
	// preference, so Apply does not enforce it.
	SpreadBy string
}

func (d *data) checkPlacementRules(r PlacementRules) Verdict {
	if r == (PlacementRules{}) {
		return accepted(Facts{})
	}
	if v := d.RequireLevel(Level4); !v.OK() {
		return v
	}
	err := r.Require.check()
	if err == nil && r.SpreadBy != "" {
		err = CheckLabelKey(r.SpreadBy)
	}
	if err != nil {
		return malformed(err.Error())
	}
	return accepted(Facts{})
}

// SetPlacement replaces the placement rules of a changefeed, which may be running.
type SetPlacement struct {
	Changefeed string
	Rules      PlacementRules
}

func (m *SetPlacement) apply(s *State, _ entryContext) Verdict {
	if v := s.checkPlacementRules(m.Rules); !v.OK() {
		return v
	}
	feed, v := s.feedNamed(m.Changefeed)
	if v.OK() {
		feed.Placement = m.Rules
		s.setChangefeed(feed)
	}
	return v
}

// checkAllowed rejects a node that the dispatcher's pin excludes, or that is not eligible for it.
func (d *data) checkAllowed(row Dispatcher, n Node) Verdict {
	if pinned, ok := d.Pin(row.ID); ok && pinned != n.Name {
		return rejected(DispatcherPinned, Facts{Dispatcher: row.ID, Node: pinned})
	}
	return d.checkEligible(row, n)
}

// checkEligible rejects a node that does another kind of work, or lacks a required label.
func (d *data) checkEligible(row Dispatcher, n Node) Verdict {
	feed, _ := d.ChangefeedByID(ChangefeedID(d.feedOf(row)))
	if !n.Serves(&feed) {
		return rejected(NodeNotEligible, Facts{Dispatcher: row.ID, Node: n.Name, Changefeed: feed.Name, ChangefeedID: feed.ID, Detail: n.Group})
	}
	if required := feed.Placement.Require; !n.Labels.Includes(required) {
		return rejected(LabelsMissing, Facts{
			Dispatcher: row.ID, Node: n.Name, Changefeed: feed.Name, ChangefeedID: feed.ID, Detail: string(required),
		})
	}
	return accepted(Facts{})
}

// PlacementObstacle reports whether the dispatcher's pin or its changefeed's required labels leave no node that takes work. The
// reason is then DispatcherPinned or LabelsMissing, and the text names the remedy. It takes time proportional to the number of
// nodes.
func (d *data) PlacementObstacle(row Dispatcher) (reason Reason, text string, found bool) {
	reason, e := d.obstacle(row)
	return reason, e.String(), reason != 0
}

// ExplainObstacle is PlacementObstacle with the text in parts. The reason is 0 if there is no obstacle.
func (d *data) ExplainObstacle(row Dispatcher) (reason Reason, summary, nextStep string) {
	reason, e := d.obstacle(row)
	return reason, e.summary, e.nextStep
}

func (d *data) obstacle(row Dispatcher) (Reason, explanation) {
	if pinned, ok := d.Pin(row.ID); ok {
		return d.pinObstacle(row, pinned)
	}
	feed, _ := d.ChangefeedByID(ChangefeedID(d.feedOf(row)))
	required := feed.Placement.Require
	if required == "" {
		return 0, explanation{}
	}
	for n := range d.Nodes() {
		if n.Status == NodeStatusLive && !n.Draining && n.Serves(&feed) && n.Labels.Includes(required) {
			return 0, explanation{}
		}
	}
	if feed.IsGroup() {
		return LabelsMissing, says("group %s requires the labels %s, and no worker has them%s", feed.Name, required, d.someLabels(feed.Name)).
			next("start a worker with those labels, or change the rule with: weir group update %s --require KEY=VALUE", feed.Name)
	}
	return LabelsMissing, says("changefeed %s requires the labels %s, and no node that takes work has them", feed.Name, required).
		next("start such a node, or label one with: weir node set NODE --label %s", required)
}

// someLabels quotes the labels of one live worker, which shows a misspelling at a glance.
func (d *data) someLabels(group string) string {
	for n := range d.Workers(group) {
		if n.Status == NodeStatusLive && !n.Draining {
			return fmt.Sprintf(" (%s has %s)", n.Name, cmp.Or(string(n.Labels), "none"))
		}
	}
	return ""
}

func (d *data) pinObstacle(row Dispatcher, pinned NodeName) (Reason, explanation) {
	n, _ := d.Node(pinned)
	var why, remedy string
	switch labels := d.checkEligible(row, n); {
	case n.Status != NodeStatusLive:
		why, remedy = "is "+n.Status.String(), "start that "+pinned.Noun()
	case n.Draining:
		why, remedy = "is being drained", "end the drain"
	case labels.Reason == NodeNotEligible:
		why, remedy = "now does other work", "restart that "+pinned.Noun()+" as it was"
	case !labels.OK():
		why, remedy = "lacks the required labels "+labels.Facts.Detail, "label that "+pinned.Noun()
	default:
		return 0, explanation{}
	}
	unpin := fmt.Sprintf("weir dispatcher unpin %d", row.ID)
	if shard, ok := d.ShardOf(row.ID); ok {
		unpin = "weir group unpin " + GroupArguments(shard.Group, shard.Name)
	}
	return DispatcherPinned, says("%s is pinned to %s, which %s", d.DescribeDispatcher(row.ID), pinned.Describe(), why).
		next("%s, or run: %s", remedy, unpin)
}

// explainRules lists the rules that restrict the dispatcher's placement.
func (d *data) explainRules(e *Explanation, row Dispatcher) {
	if p, ok := d.pins.get(row.ID); ok {
		e.addf(p.At, p.By, "it is pinned to %s", p.Node.Describe())
	}
	feed, _ := d.ChangefeedByID(ChangefeedID(d.feedOf(row)))
	if feed.Placement.Require != "" {
		e.addf(0, "", "%s %s runs only on nodes with the labels %s", feed.Noun(), feed.Name, feed.Placement.Require)
	}
	if _, text, found := d.PlacementObstacle(row); found {
		e.addf(0, "", "%s", text)
	}
}

// checkPlacementSettings verifies that labels are canonical, and that every pin names a dispatcher and a node that exist.
func (d *data) checkPlacementSettings() error {
	const rule = "labels are canonical"
	for n := range d.Nodes() {
		if err := n.Labels.check(); err != nil {
			return violated(rule, "node %s: %v", n.Name, err)
		}
	}
	for feed := range d.ChangefeedsAndGroups() {
		if err := feed.Placement.Require.check(); err != nil {
			return violated(rule, "changefeed %s: %v", feed.Name, err)
		}
	}
	for id, name := range d.Pins() {
		_, hasDispatcher := d.Dispatcher(id)
		_, hasNode := d.Node(name)
		if !hasDispatcher || !hasNode {
			return violated("no orphans", "the pin of dispatcher %d to node %s outlived one of them", id, name)
		}
	}
	return nil
}

func placementSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		DispatcherPinned: func(f Facts) explanation {
			if f.OperatorKind == OpMerge {
				return says("dispatcher %d is pinned to node %s and another source of the merge is not; pin them all to one node, "+
					"or run: weir dispatcher unpin %d", f.Dispatcher, f.Node, f.Dispatcher)
			}
			return says("dispatcher %d is pinned to node %s; pin it to the destination instead, or first run: weir dispatcher unpin %d",
				f.Dispatcher, f.Node, f.Dispatcher)
		},
		LabelsMissing: func(f Facts) explanation {
			if f.Node.IsWorker() {
				return says("group %s requires the labels %s, which worker %s does not all have", f.Changefeed, f.Detail, f.Node).
					next("choose another worker, or restart that one with those labels")
			}
			return says("changefeed %s requires the labels %s, which node %s does not all have", f.Changefeed, f.Detail, f.Node).
				next("choose another node, or run: weir node set %s --label %s", f.Node, f.Detail)
		},
	}
}

// Kind implements [Command].
func (*SetPlacement) Kind() CommandKind { return KindSetPlacement }

// Code implements [Command].
func (m *SetPlacement) Code(c *wire.Coder) {
	wire.Str(c, &m.Changefeed)
	m.Rules.code(c)
}

func (r *PlacementRules) code(c *wire.Coder) {
	wire.Str(c, &r.Require)
	wire.Str(c, &r.SpreadBy)
}
