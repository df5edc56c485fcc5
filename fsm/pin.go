package fsm

import (
	"iter"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// A pin restricts a dispatcher to one node name. Pins are rows of their own, because few of the millions of dispatchers have
// one.
//
// A pin applies to a key range, so the children of a split inherit it. So does the result of a merge, whose sources must all have
// the same pin. A pin is deleted with its dispatcher, or when its node is removed. It survives a restore, because nodes keep
// their names.

// MaxPins bounds the number of pins, which the scheduler visits in every round. It is checked when a pin is added and when a
// split is admitted, so concurrent splits of pinned dispatchers can exceed it.
const MaxPins = 10_000

// limitPins names MaxPins in a verdict.
const limitPins = "pinned dispatchers"

type pin struct {
	Dispatcher DispatcherID
	Node       NodeName
	// At and By are the log index and the requester of the PinDispatcher.
	At uint64
	By string
}

// Pin returns the node to which a dispatcher is pinned.
func (d *data) Pin(id DispatcherID) (NodeName, bool) {
	p, ok := d.pins.get(id)
	return p.Node, ok
}

// Pins yields the pinned dispatchers and their nodes, by id.
func (d *data) Pins() iter.Seq2[DispatcherID, NodeName] {
	return func(yield func(DispatcherID, NodeName) bool) {
		d.pins.all()(func(p pin) bool { return yield(p.Dispatcher, p.Node) })
	}
}

// PinDispatcher pins a dispatcher to a node, which need not be live, or unpins it if Node is empty. It moves nothing: the
// scheduler does that.
type PinDispatcher struct {
	Dispatcher DispatcherID
	Node       NodeName
}

func (m *PinDispatcher) apply(s *State, x entryContext) Verdict {
	row, ok := s.Dispatcher(m.Dispatcher)
	if !ok {
		return rejected(UnknownDispatcher, Facts{Dispatcher: m.Dispatcher})
	}
	// The sources of a merge had the same pin at its admission, and must still have it when the result inherits it.
	if op, _ := s.operators.get(row.Slot); op.Kind == OpMerge {
		conflict := operatorFacts(op)
		conflict.Dispatcher = row.ID
		return rejected(OperatorExists, conflict)
	}
	if m.Node == "" {
		s.pins.drop(&s.hash, row.ID)
		return accepted(Facts{Dispatcher: row.ID})
	}
	if v := s.checkPin(row, m.Node); !v.OK() {
		return v
	}
	s.pins.put(&s.hash, pin{Dispatcher: row.ID, Node: m.Node, At: x.index, By: x.by})
	n, _ := s.Node(m.Node)
	return accepted(Facts{Dispatcher: row.ID, Node: n.Name, Incarnation: n.Incarnation})
}

// checkPin rejects a pin that contradicts an earlier request of a user: one to a node that is being drained, or that lacks the
// changefeed's required labels. It also enforces MaxPins.
func (d *data) checkPin(row Dispatcher, name NodeName) Verdict {
	n, ok := d.Node(name)
	switch {
	case !ok:
		return rejected(UnknownNode, Facts{Node: name})
	case n.Draining:
		return rejected(NodeDraining, nodeFacts(n))
	}
	v := d.checkEligible(row, n)
	if _, pinned := d.Pin(row.ID); pinned || !v.OK() {
		return v
	}
	return d.roomForPins(1)
}

func (d *data) roomForPins(more int) Verdict {
	if need := d.pins.len() + more; need > MaxPins {
		return rejected(LimitReached, limitFacts(limitPins, uint64(need), MaxPins))
	}
	return accepted(Facts{})
}

// checkSplitRules checks the targets of a split against the rules that the children inherit.
func (d *data) checkSplitRules(row Dispatcher, a admissionArgs) Verdict {
	for _, target := range a.targets {
		n, named := d.Node(target.Node)
		if !named {
			continue
		}
		if v := d.checkAllowed(row, n); !v.OK() {
			return v
		}
	}
	if _, pinned := d.Pin(row.ID); pinned {
		return d.roomForPins(len(a.spans) - 1)
	}
	return accepted(Facts{})
}

// checkMergePins requires the sources of a merge to be pinned to one node, or not at all.
func (d *data) checkMergePins(rows []Dispatcher) Verdict {
	first, _ := d.Pin(rows[0].ID)
	for _, row := range rows {
		switch node, pinned := d.Pin(row.ID); {
		case node == first:
		case pinned:
			return rejected(DispatcherPinned, Facts{OperatorKind: OpMerge, Dispatcher: row.ID, Node: node})
		default:
			return rejected(DispatcherPinned, Facts{OperatorKind: OpMerge, Dispatcher: rows[0].ID, Node: first})
		}
	}
	return accepted(Facts{})
}

// inheritPin gives a new dispatcher the pin of one that it replaces. The zero pin stands for none.
func (s *State) inheritPin(p pin, heir DispatcherID) {
	if p.Node != "" {
		p.Dispatcher = heir
		s.pins.put(&s.hash, p)
	}
}

// unpinFrom ends the pins to a node. Otherwise their dispatchers would wait for a node that no list shows.
func (s *State) unpinFrom(name NodeName) {
	var ids []DispatcherID
	for id, node := range s.Pins() {
		if node == name {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		s.pins.drop(&s.hash, id)
	}
}

// Kind implements [Command].
func (*PinDispatcher) Kind() CommandKind { return KindPinDispatcher }

// Code implements [Command].
func (m *PinDispatcher) Code(c *wire.Coder) {
	wire.Uint(c, &m.Dispatcher)
	wire.Str(c, &m.Node)
}

func (p *pin) code(c *wire.Coder) {
	wire.Uint(c, &p.Dispatcher)
	wire.Str(c, &p.Node)
	c.Uint64(&p.At)
	wire.Str(c, &p.By)
}
