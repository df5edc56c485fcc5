package model

import (
	"errors"
	"slices"
)

// admit decides an AdmitOperator command.
func (m *Model) admit(f value) Verdict {
	if f.str("op") == "merge" {
		return m.merge(f)
	}
	d := m.all[f.num("dispatcher")]
	if d == nil {
		return reject("UNKNOWN_DISPATCHER")
	}
	names := append([]value{f.get("from"), f.get("to")}, f.all("targets")...)
	for _, name := range names {
		if name.word != "" && m.nodes[name.word] == nil {
			return reject("UNKNOWN_NODE")
		}
	}
	kind, expect := f.str("op"), f.num("expect_epoch")
	switch {
	case expect != 0 && expect != d.epoch:
		return m.owned("EPOCH_MISMATCH", d)
	case d.table.feed.paused && kind != "remove":
		return reject("CHANGEFEED_PAUSED")
	case d.table.trigger && kind != "add" && kind != "move":
		return reject("TRIGGER_DISPATCHER")
	case kind == "remove":
		return m.remove(d)
	}
	if v := m.conflict(d); v.Reason != "" {
		return v
	}
	var to *incarnation
	if name := f.str("to"); name != "" {
		to = m.nodes[name].newest
	}
	nowhere := kind == "move" && f.str("from") == "" && !f.is("from_any")
	switch {
	case kind == "split":
		return m.split(d, f)
	case kind == "add" || nowhere:
		if d.phase == running {
			return m.owned("ALREADY_OWNED", d)
		}
		if v := canTakeWork(to); v.Reason != "" {
			return v
		}
		return m.start(d, to)
	default:
		return m.move(d, f, to)
	}
}

// conflict rejects a dispatcher that has an operator, or whose range is still being removed.
func (m *Model) conflict(d *dispatcher) Verdict {
	if d.in != nil {
		return Verdict{Reason: "OPERATOR_EXISTS", Operator: d.in.id}
	}
	if d.phase == running {
		return Verdict{}
	}
	var holder *dispatcher
	for _, o := range m.byTable[d.table.at()] {
		if o != d && o.in != nil && o.in.kind == "remove" && o.overlaps(d) && (holder == nil || o.from < holder.from) {
			holder = o
		}
	}
	if holder != nil {
		return Verdict{Reason: "RANGE_REMOVING", Operator: holder.in.id}
	}
	return Verdict{}
}

func (m *Model) owned(reason string, d *dispatcher) Verdict {
	return Verdict{Reason: reason, Dispatcher: d.id, Epoch: d.epoch}
}

func canTakeWork(l *incarnation) Verdict {
	switch {
	case l.state == fenced:
		return reject("NODE_FENCED")
	case l.state == ended:
		return reject("NODE_EXPIRED")
	case l.node.draining:
		return reject("NODE_DRAINING")
	default:
		return Verdict{}
	}
}

func (m *Model) open(kind string, d *dispatcher, to *incarnation) *operator {
	op := &operator{id: m.next(), kind: kind, dispatcher: d, to: to, epoch: d.epoch}
	m.operators[op.id], d.in = op, op
	return op
}

func (op *operator) admitted() Verdict {
	return Verdict{Operator: op.id, Dispatcher: op.dispatcher.id, Epoch: op.epoch}
}

func (m *Model) start(d *dispatcher, to *incarnation) Verdict {
	op := m.open("add", d, to)
	m.place(d, op)
	return op.admitted()
}

func (m *Model) move(d *dispatcher, f value, to *incarnation) Verdict {
	switch from := f.str("from"); {
	case d.phase == absent:
		return m.owned("NOT_OWNER", d)
	case from != "" && from != d.on.name:
		return m.owned("NOT_OWNER", d)
	case to.name == d.on.name:
		return m.owned("SAME_NODE", d)
	}
	if v := canTakeWork(to); v.Reason != "" {
		return v
	}
	op := m.open("move", d, to)
	d.phase = stopping
	return op.admitted()
}

func (m *Model) split(d *dispatcher, f value) Verdict {
	if d.phase != running {
		return m.owned("NOT_RUNNING", d)
	}
	last := d.from
	var cuts []string
	for _, key := range f.all("split_keys") {
		if key.word <= last || (d.to != "" && key.word >= d.to) {
			return reject("SPANS_DO_NOT_TILE")
		}
		last = key.word
		cuts = append(cuts, last)
	}
	op := m.open("split", d, nil)
	op.cuts, d.phase = cuts, stopping
	for _, name := range f.all("targets") {
		if n := m.nodes[name.word]; n != nil {
			op.targets = append(op.targets, n.newest)
		} else {
			op.targets = append(op.targets, nil)
		}
	}
	return op.admitted()
}

func (m *Model) merge(f value) Verdict {
	var list []*dispatcher
	for _, id := range f.all("sources") {
		d := m.all[id.number()]
		if d == nil {
			return reject("UNKNOWN_DISPATCHER")
		}
		list = append(list, d)
	}
	slices.SortFunc(list, byPlace)
	if expect := f.num("expect_epoch"); expect != 0 && expect != list[0].epoch {
		return m.owned("EPOCH_MISMATCH", list[0])
	}
	for _, d := range list {
		if d.table.feed.paused {
			return reject("CHANGEFEED_PAUSED")
		}
	}
	for _, d := range list {
		if v := m.conflict(d); v.Reason != "" {
			return v
		}
	}
	for i, d := range list[1:] {
		if before := list[i]; d.table != before.table || before.to == "" || before.to != d.from {
			return reject("NOT_ADJACENT")
		}
	}
	op := m.open("merge", list[0], nil)
	op.sources = list
	for _, d := range list {
		d.in = op
		if d.phase == running {
			d.phase = stopping
		}
	}
	v := op.admitted()
	m.finishMerge(op)
	return v
}

// remove always succeeds. It replaces any other operator, and a repeated removal returns the existing one.
func (m *Model) remove(d *dispatcher) Verdict {
	old := d.in
	if old != nil && old.kind == "remove" {
		return old.admitted()
	}
	op := m.open("remove", d, nil)
	v := op.admitted()
	if d.phase == absent {
		m.finish(op)
		m.deleteDispatcher(d)
	} else {
		d.phase = stopping
	}
	switch {
	case old == nil:
	case old.kind != "merge":
		m.finish(old)
	case old.aborting:
		m.releaseSources(old)
	default:
		m.abort(old)
	}
	return v
}

func (m *Model) cancel(f value) Verdict {
	op := m.operators[f.num("op")]
	switch {
	case op == nil && f.num("op") <= m.lastNumber:
		return Verdict{Reason: "OPERATOR_FINISHED", Operator: f.num("op")}
	case op == nil:
		return Verdict{Reason: "NO_SUCH_OPERATOR", Operator: f.num("op")}
	case op.kind == "remove" || op.kind == "stop":
		return Verdict{Reason: "NOT_CANCELLABLE", Operator: op.id}
	case !op.aborting:
		m.abort(op)
	}
	return Verdict{}
}

// abort makes an operator finish without an owner once its placements have stopped.
func (m *Model) abort(op *operator) {
	op.aborting = true
	if op.kind == "merge" {
		m.releaseSources(op)
		return
	}
	if op.dispatcher.phase == starting {
		op.dispatcher.phase = stopping
	}
}

func (m *Model) admitMany(f value) (Verdict, error) {
	if f.is("all_or_nothing") {
		return Verdict{}, errors.New("the model does not support atomic batches")
	}
	var v Verdict
	for _, item := range f.all("items") {
		v.items = append(v.items, m.admit(item))
	}
	return v, nil
}
