package model

import "iter"

// Placement is the model's state of a dispatcher.
type Placement struct {
	// Phase is absent, starting, running or stopping.
	Phase string
	// Node and Epoch identify the placement. Operator is the running operator, if any.
	Node            string
	Epoch, Operator uint64
}

// Placement returns a dispatcher, false if there is none of that number.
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

// Play applies entries to a new model until the first error. It calls look, if not nil, after each entry.
func Play(entries iter.Seq2[*Entry, error], look func(*Model)) (*Model, error) {
	m := New()
	for e, err := range entries {
		if err == nil {
			err = m.Apply(e)
		}
		if err != nil {
			return m, err
		}
		if look != nil {
			look(m)
		}
	}
	return m, nil
}
