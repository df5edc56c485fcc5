package scenario

import (
	"strings"

	"github.com/weir-project/weir/fsm"
)

// This file builds and prints labels, weights, placement rules and pins.

// labels consumes key=K=V,... as written, so that scripts can test labels that are not canonical.
func (a *args) labels(key string) fsm.Labels {
	pairs, _ := a.list(key)
	return fsm.Labels(strings.Join(pairs, ","))
}

func (a *args) weight() uint32 { return uint32(a.number("weight", 0, 32)) }

// placementRules consumes require= and spread-by=.
func (a *args) placementRules() fsm.PlacementRules {
	return fsm.PlacementRules{Require: a.labels("require"), SpreadBy: a.text("spread-by", "")}
}

func buildConfigureNode(a *args) fsm.Command {
	removed, _ := a.list("remove")
	return &fsm.ConfigureNode{Node: a.node().node, SetLabels: a.labels("labels"), RemoveLabels: removed, Weight: a.weight()}
}

func buildRemoveNode(a *args) fsm.Command { return &fsm.RemoveNode{Node: a.node().node} }

func buildSetPlacement(a *args) fsm.Command {
	return &fsm.SetPlacement{Changefeed: a.word("a changefeed"), Rules: a.placementRules()}
}

func buildPin(a *args) fsm.Command {
	return &fsm.PinDispatcher{Dispatcher: a.dispatcher(), Node: a.node().node}
}

func buildUnpin(a *args) fsm.Command { return &fsm.PinDispatcher{Dispatcher: a.dispatcher()} }

// settingsLine formats a node's labels and weight. It is empty if the node has neither.
func settingsLine(n fsm.Node) string {
	var line fields
	line.addIf(n.Labels != "", "labels=%s", n.Labels)
	line.addIf(n.Weight != 0, "weight=%d", n.Weight)
	return line.String()
}

// rulesLine formats placement rules. It is empty if there are none.
func rulesLine(r fsm.PlacementRules) string {
	var line fields
	line.addIf(r.Require != "", "require=%s", r.Require)
	line.addIf(r.SpreadBy != "", "spread-by=%s", r.SpreadBy)
	return line.String()
}
