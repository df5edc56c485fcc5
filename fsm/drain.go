package fsm

import (
	"github.com/weir-project/weir/fsm/internal/tree"
)

// The scheduler drains a node with ordinary Moves. The state machine only blocks new placements and tracks progress. A drain
// never stops a dispatcher that has no other node to go to.

func (m *StartDrain) apply(s *State, x entryContext) Verdict {
	n, ok := s.Node(m.Node)
	switch {
	case !ok:
		return rejected(UnknownNode, Facts{Node: m.Node})
	case n.Draining:
		return rejected(NodeDraining, nodeFacts(n))
	}
	n.Draining, n.DrainSince, n.DrainBy, n.DrainedAt = true, x.index, x.by, 0
	n.DrainFrom = s.Load(n.Incarnation).Placements
	s.setNode(n)
	return accepted(nodeFacts(n))
}

func (m *ClearDrain) apply(s *State, _ entryContext) Verdict {
	n, ok := s.Node(m.Node)
	switch {
	case !ok:
		return rejected(UnknownNode, Facts{Node: m.Node})
	case !n.Draining:
		return rejected(NodeNotDraining, nodeFacts(n))
	}
	n.Draining, n.DrainSince, n.DrainBy, n.DrainFrom, n.DrainedAt = false, 0, "", 0, 0
	s.setNode(n)
	return accepted(nodeFacts(n))
}

// A drain is complete when the node has no placements or incoming moves, and its current incarnation confirms that it is
// empty.
func (m *ConfirmDrain) apply(s *State, x entryContext) Verdict {
	n, v := s.currentNode(m.Node, m.Incarnation)
	switch {
	case !v.OK():
		return v
	case !n.Draining:
		return rejected(NodeNotDraining, nodeFacts(n))
	}
	if left := s.DrainLeft(n); left > 0 {
		return rejected(NotDrained, notDrainedFacts(n, left))
	}
	if n.DrainedAt == 0 {
		n.DrainedAt = x.index
		s.setNode(n)
	}
	return accepted(nodeFacts(n))
}

// DrainLeft returns the number of a node's placements and incoming moves.
func (d *data) DrainLeft(n Node) uint64 {
	coming, _ := tree.Get(&d.incoming, n.Incarnation)
	return uint64(d.Load(n.Incarnation).Placements) + uint64(coming)
}
