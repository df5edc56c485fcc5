package model

import (
	"fmt"
	"iter"
)

// Placement is the model's state of a dispatcher.
type Placement struct {
	// Phase is absent, starting, running or stopping.
	Phase string
	// Node and Epoch identify the placement. Operator is the running operator, if any.
	Node            string
	Epoch, Operator uint64
}

// Placement returns the state of a dispatcher, or false if it does not exist.
func (m *Model) Placement(id uint64) (Placement, bool) {
	d := m.all[id]
	if d == nil {
		return Placement{}, false
	}
	p := Placement{
		Phase: [...]string{absent: "absent", starting: "starting", running: "running", stopping: "stopping"}[d.phase], Epoch: d.epoch,
	}
	if d.on != nil {
		p.Node = d.on.name
	}
	if d.in != nil {
		p.Operator = d.in.id
	}
	return p, true
}

// Operator reports whether an operator is running and whether it is aborting.
func (m *Model) Operator(id uint64) (runs, aborting bool) {
	op := m.operators[id]
	return op != nil, op != nil && op.aborting
}

// Objects returns the states of all dispatchers, running operators and nodes, by names such as "dispatcher 3".
func (m *Model) Objects() map[string]string {
	objects := map[string]string{}
	for id := range m.all {
		p, _ := m.Placement(id)
		objects[fmt.Sprint("dispatcher ", id)] = fmt.Sprint(p)
	}
	for id, op := range m.operators {
		objects[fmt.Sprint("operator ", id)] = OperatorState(op.aborting)
	}
	for name, n := range m.nodes {
		objects["node "+name] = NodeState(n.newest.number, n.newest.state == live, n.newest.state == fenced)
	}
	return objects
}

// OperatorState is a running operator's state in Objects.
func OperatorState(aborting bool) string { return fmt.Sprint("running, aborting: ", aborting) }

// NodeState is a node's state in Objects.
func NodeState(incarnation uint64, live, fenced bool) string {
	return fmt.Sprintf("incarnation %d, live: %t, fenced: %t", incarnation, live, fenced)
}

// Replay applies entries to a new model until the first error. It calls afterEntry, if not nil, after each entry.
func Replay(entries iter.Seq2[*Entry, error], afterEntry func(*Model)) (*Model, error) {
	m := New()
	for e, err := range entries {
		if err == nil {
			err = m.Apply(e)
		}
		if err != nil {
			return m, err
		}
		if afterEntry != nil {
			afterEntry(m)
		}
	}
	return m, nil
}
