package fsm

import (
	"cmp"
	"fmt"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// A node's labels and weight belong to its name, so they are kept when the node restarts as a new incarnation.

// Bounds of a node's weight, which is its capacity relative to the other nodes.
const (
	DefaultWeight = 100
	MaxWeight     = 10_000
)

// NodeSettings describe a node to the scheduler.
type NodeSettings struct {
	Labels Labels
	// Weight is zero if none was set; see [Node.EffectiveWeight].
	Weight uint32
}

// EffectiveWeight returns the node's weight, or DefaultWeight if none was set.
func (n *Node) EffectiveWeight() uint32 { return cmp.Or(n.Weight, DefaultWeight) }

// configured returns the labels and the weight that n has after a change.
func (d *data) configured(n Node, change NodeSettings, removed []string) (NodeSettings, Verdict) {
	settings := NodeSettings{Labels: n.Labels, Weight: cmp.Or(change.Weight, n.Weight)}
	if change == (NodeSettings{}) && len(removed) == 0 {
		return settings, accepted(Facts{})
	}
	if v := d.RequireLevel(Level4); !v.OK() {
		return settings, v
	}
	err := change.check(removed)
	if err == nil {
		settings.Labels, err = n.Labels.changed(change.Labels, removed)
	}
	if err != nil {
		return settings, malformed(err.Error())
	}
	return settings, accepted(Facts{})
}

func (n *NodeSettings) check(removed []string) error {
	if n.Weight > MaxWeight {
		return fmt.Errorf("the weight %d is not within 1 and %d", n.Weight, MaxWeight)
	}
	if len(removed) > MaxLabels {
		return fmt.Errorf("%d labels are to be removed, and the limit is %d", len(removed), MaxLabels)
	}
	for _, key := range removed {
		if err := CheckLabelKey(key); err != nil {
			return err
		}
		if _, set := n.Labels.Get(key); set {
			return fmt.Errorf("the label %s is both set and removed", key)
		}
	}
	return n.Labels.check()
}

// ConfigureNode changes the labels and the weight of a node, which need not be live. It moves nothing: the scheduler does that.
type ConfigureNode struct {
	Node NodeName
	// SetLabels are added, and replace labels with the same keys.
	SetLabels Labels
	// RemoveLabels are keys. A key that the node lacks is ignored.
	RemoveLabels []string
	// Weight replaces the weight, unless it is zero.
	Weight uint32
}

func (m *ConfigureNode) apply(s *State, _ entryContext) Verdict {
	n, ok := s.Node(m.Node)
	if !ok {
		return rejected(UnknownNode, Facts{Node: m.Node})
	}
	settings, v := s.configured(n, NodeSettings{Labels: m.SetLabels, Weight: m.Weight}, m.RemoveLabels)
	if !v.OK() {
		return v
	}
	n.NodeSettings = settings
	s.setNode(n)
	return accepted(nodeFacts(n))
}

// RemoveNode forgets a node whose incarnation has ended, with its labels, weight and drain, and the pins to it. [Facts.Unpinned]
// is the number of those pins.
//
// Deleting the row is safe, because an ended incarnation owns nothing and its number is never issued again. A process that still
// uses that number is rejected, as it was before the removal, and must register again.
type RemoveNode struct{ Node NodeName }

func (m *RemoveNode) apply(s *State, _ entryContext) Verdict {
	n, ok := s.Node(m.Node)
	switch {
	case !ok:
		return rejected(UnknownNode, Facts{Node: m.Node})
	case !n.ended():
		return rejected(NodeLive, nodeFacts(n))
	}
	pins := s.pins.len()
	s.evictNode(n)
	return accepted(removedNodeFacts(n, pins-s.pins.len()))
}

// Kind implements [Command].
func (*ConfigureNode) Kind() CommandKind { return KindConfigureNode }

// Kind implements [Command].
func (*RemoveNode) Kind() CommandKind { return KindRemoveNode }

// Code implements [Command].
func (m *ConfigureNode) Code(c *wire.Coder) {
	wire.Str(c, &m.Node)
	wire.Str(c, &m.SetLabels)
	wire.Slice(c, &m.RemoveLabels, wire.Str[string])
	wire.Uint32(c, &m.Weight)
}

// Code implements [Command].
func (m *RemoveNode) Code(c *wire.Coder) { wire.Str(c, &m.Node) }

func (n *NodeSettings) code(c *wire.Coder) {
	wire.Str(c, &n.Labels)
	wire.Uint32(c, &n.Weight)
}
