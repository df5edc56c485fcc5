package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/scenario"
)

// The model knows a single label key, so a node or a changefeed has one label or none.

func (m *model) placementCommand(c fsm.Command) modelVerdict {
	if m.level < fsm.Level4 {
		return reject(fsm.FeatureLevel)
	}
	switch c := c.(type) {
	case *fsm.ConfigureNode:
		if m.nodes[c.Node] == nil {
			return reject(fsm.UnknownNode)
		}
		m.nodes[c.Node].label = c.SetLabels
	case *fsm.RemoveNode:
		return m.removeNode(c.Node)
	case *fsm.SetPlacement:
		return m.setPlacement(c)
	case *fsm.PinDispatcher:
		return m.pin(c)
	}
	return accept()
}

func (m *model) removeNode(name fsm.NodeName) modelVerdict {
	switch n := m.nodes[name]; {
	case n == nil:
		return reject(fsm.UnknownNode)
	case !n.ended():
		return reject(fsm.NodeLive)
	}
	delete(m.nodes, name)
	for _, d := range m.dispatchers {
		if d.pin == name {
			d.pin = ""
		}
	}
	return accept()
}

func (m *model) setPlacement(c *fsm.SetPlacement) modelVerdict {
	for _, f := range m.feeds {
		if f.name == c.Changefeed && f.status == fsm.ChangefeedIsRemoving {
			return reject(fsm.ChangefeedRemoving)
		}
		if f.name == c.Changefeed {
			f.required = c.Rules.Require
			return accept()
		}
	}
	return reject(fsm.UnknownChangefeed)
}

func (m *model) pin(c *fsm.PinDispatcher) modelVerdict {
	d, n := m.dispatchers[c.Dispatcher], m.nodes[c.Node]
	switch {
	case d == nil:
		return reject(fsm.UnknownDispatcher)
	case d.slot != 0 && m.operators[d.slot].kind == fsm.OpMerge:
		return modelVerdict{reason: fsm.OperatorExists, operator: d.slot}
	case c.Node == "":
	case n == nil:
		return reject(fsm.UnknownNode)
	case n.draining:
		return reject(fsm.NodeDraining)
	case !m.hasLabel(d, n):
		return reject(fsm.LabelsMissing)
	}
	d.pin = c.Node
	return accept()
}

func (m *model) hasLabel(d *dispatcher, n *node) bool {
	return cmp.Or(m.feedOf(d).required, n.label) == n.label
}

// allows checks the named nodes against the dispatcher's pin and its changefeed's label.
func (m *model) allows(d *dispatcher, names ...fsm.NodeName) modelVerdict {
	for _, name := range names {
		switch {
		case name == "":
		case d.pin != "" && d.pin != name:
			return reject(fsm.DispatcherPinned)
		case m.nodes[name].group != m.feedOf(d).group:
			return reject(fsm.NodeNotEligible)
		case !m.hasLabel(d, m.nodes[name]):
			return reject(fsm.LabelsMissing)
		}
	}
	return accept()
}

func (w *world) placementCommand() fsm.Command {
	label := []fsm.Labels{"", "zone=a", "zone=a", "zone=b"}[w.pick(4)]
	ids := append(slices.Sorted(maps.Keys(w.m.dispatchers)), 999)
	feeds := append(inOrder(w.m.feeds), &feed{name: "unknown"})
	switch w.pick(8) {
	case 0:
		return &fsm.RemoveNode{Node: w.nodeName()}
	case 1:
		return &fsm.SetPlacement{Changefeed: feeds[w.pick(len(feeds))].name, Rules: fsm.PlacementRules{Require: label}}
	case 2, 3:
		if label == "" {
			return &fsm.ConfigureNode{Node: w.nodeName(), RemoveLabels: []string{"zone"}}
		}
		return &fsm.ConfigureNode{Node: w.nodeName(), SetLabels: label}
	case 4:
		return &fsm.PinDispatcher{Dispatcher: ids[w.pick(len(ids))]}
	default:
		return &fsm.PinDispatcher{Dispatcher: ids[w.pick(len(ids))], Node: w.nodeName()}
	}
}

// Placement rules keep many dispatchers from running, which would make the other logs shallower. They get logs of their own.
func TestModelAgreesOnPlacementRules(t *testing.T) {
	reached := map[string]bool{}
	for seed := range uint64(12) {
		p := newPair(scenario.Seeded(seed))
		p.w.placementRules = true
		for range commands {
			require.NoError(t, p.step(), "seed %d", seed)
			reached[fmt.Sprint(p.lastCommand, " ", p.lastReason)] = true
		}
	}
	for _, outcome := range []string{
		"admit-operator DISPATCHER_PINNED", "admit-operator LABELS_MISSING", "pin-dispatcher ACCEPTED", "remove-node ACCEPTED",
	} {
		require.True(t, reached[outcome], outcome)
	}
}
