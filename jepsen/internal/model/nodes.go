package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

func (m *Model) register(f value) Verdict {
	name := f.str("node")
	n := m.nodes[name]
	if n == nil {
		n = &node{}
	}
	if old := n.newest; old != nil && old.state != ended {
		gone := f.get("gone")
		proven := gone.num("incarnation") == old.number && f.str("boot_id") != "" && f.num("lock_inode") != 0 &&
			f.str("boot_id") == old.boot && f.str("lock_device") == old.device && f.str("lock_inode") == old.inode
		if !proven {
			return reject("NODE_LIVE")
		}
		if gone.num("waited_ms") < m.maxWriteDelay(old) {
			return reject("EXIT_TOO_RECENT")
		}
		m.end(old)
	}
	m.lastIncarnation++
	n.newest = &incarnation{
		node: n, name: name, number: m.lastIncarnation, lastTick: m.Index, boot: f.str("boot_id"), device: f.str("lock_device"),
		inode: f.str("lock_inode"),
	}
	m.nodes[name], m.incarnations[m.lastIncarnation] = n, n.newest
	return Verdict{}
}

// maxWriteDelay returns how many milliseconds after an incarnation's exit its writes may still reach an unfenced sink.
func (m *Model) maxWriteDelay(l *incarnation) uint64 {
	longest := uint64(0)
	for _, d := range m.all {
		if d.on == l && !d.table.feed.fenced {
			longest = max(longest, d.table.feed.longest)
		}
	}
	return longest
}

// current returns the sender's incarnation, or a rejection if it is unknown, stale or expired.
func (m *Model) current(f value, number uint64) (*incarnation, Verdict) {
	n := m.nodes[f.str("node")]
	switch {
	case n == nil:
		return nil, reject("UNKNOWN_NODE")
	case n.newest.number != number:
		return nil, reject("STALE_INCARNATION")
	case n.newest.state == ended:
		return nil, reject("NODE_EXPIRED")
	default:
		return n.newest, Verdict{}
	}
}

func (m *Model) goodbye(f value) Verdict {
	l, v := m.current(f, f.num("incarnation"))
	if l != nil {
		m.end(l)
	}
	return v
}

func (m *Model) fence(f value) Verdict {
	number := f.num("incarnation")
	if n := m.nodes[f.str("node")]; number == 0 && n != nil {
		number = n.newest.number
	}
	l, v := m.current(f, number)
	switch {
	case l == nil:
		return v
	case l.state == fenced:
		return reject("NODE_FENCED")
	}
	l.state = fenced
	return Verdict{}
}

func (m *Model) expire(f value) Verdict {
	l, v := m.current(f, f.num("incarnation"))
	switch {
	case l == nil:
		return v
	case l.lastTick > f.num("expect_tick"): // an expiry can also name the start of a later term, which the model does not record
		return reject("STALE_EXPIRE")
	}
	m.end(l)
	return Verdict{}
}

func (m *Model) exit(f value) Verdict {
	gone := f.get("exit")
	l, v := m.current(f, gone.num("incarnation"))
	switch {
	case l == nil:
		return v
	case f.str("boot_id") == "" || f.str("boot_id") != l.boot:
		return reject("NODE_LIVE")
	case gone.num("waited_ms") < m.maxWriteDelay(l):
		return reject("EXIT_TOO_RECENT")
	}
	m.end(l)
	return Verdict{}
}

func (m *Model) startDrain(f value) Verdict {
	n := m.nodes[f.str("node")]
	switch {
	case n == nil:
		return reject("UNKNOWN_NODE")
	case n.draining:
		return reject("NODE_DRAINING")
	}
	n.draining = true
	return Verdict{}
}

func (m *Model) clearDrain(f value) Verdict {
	n := m.nodes[f.str("node")]
	switch {
	case n == nil:
		return reject("UNKNOWN_NODE")
	case !n.draining:
		return reject("NODE_NOT_DRAINING")
	}
	n.draining = false
	return Verdict{}
}

// end terminates an incarnation: it stops its placements and aborts the operators that target it.
func (m *Model) end(l *incarnation) {
	l.state = ended
	var placed []*dispatcher
	for _, d := range m.all {
		if d.phase != absent && d.on == l {
			placed = append(placed, d)
		}
	}
	slices.SortFunc(placed, func(a, b *dispatcher) int { return cmp.Compare(a.id, b.id) })
	for _, d := range placed {
		if d.on == l {
			m.stopped(d)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.operators)) {
		if op := m.operators[id]; op != nil && op.to == l && !op.aborting {
			m.abort(op)
		}
	}
}

// report applies a node's placement reports, ignoring stale ones.
func (m *Model) report(f value) (Verdict, error) {
	l, v := m.current(f, f.num("incarnation"))
	if l == nil {
		return v, nil
	}
	for _, r := range f.all("reports") {
		about := r.get("placement_position")
		d := m.all[about.num("dispatcher")]
		if d == nil || d.phase == absent || d.on != l || d.epoch != about.num("epoch") {
			continue
		}
		switch what := r.str("what"); {
		case what == "running" && d.phase == starting:
			m.finish(d.in)
			d.phase, d.in = running, nil
		case what == "running" || (what == "start-failed" && d.phase == running):
		case what == "stopped" || what == "start-failed":
			m.Rare[StartFailed] += failed(what)
			d.failures++
			if d.phase == stopping {
				d.failures = 0
			}
			if r.is("fatal") || d.failures >= maxFailures {
				return v, fmt.Errorf("dispatcher %d fails its changefeed (%s: %s), which the model does not support",
					d.id, r.str("reason"), r.str("detail"))
			}
			m.stopped(d)
		default:
			return v, fmt.Errorf("a report of %q is not known", what)
		}
	}
	return v, nil
}

func failed(what string) int {
	if what == "start-failed" {
		return 1
	}
	return 0
}

// maxFailures is the number of consecutive failures that fails a changefeed under the default policy.
const maxFailures = 100

// stopped ends a dispatcher's placement and advances its operator.
func (m *Model) stopped(d *dispatcher) {
	was, op := d.phase, d.in
	d.phase, d.on, d.epoch = absent, nil, 0
	if was != stopping {
		d.in = nil
		m.finish(op)
		return
	}
	switch {
	case op.kind == "remove":
		m.finish(op)
		m.deleteDispatcher(d)
	case op.kind == "merge" && op.aborting:
		m.releaseSources(op)
	case op.kind == "merge":
		m.finishMerge(op)
	case op.aborting, op.kind == "stop", op.kind == "move" && op.to.state != live:
		d.in = nil
		m.finish(op)
	case op.kind == "move":
		m.place(d, op)
	case op.kind == "split":
		m.finishSplit(d, op)
	}
}

// place orders a start at an operator's destination.
func (m *Model) place(d *dispatcher, op *operator) {
	d.phase, d.on, d.epoch, d.in = starting, op.to, m.next(), op
	op.epoch = d.epoch
}

// finishSplit replaces a dispatcher with its children, and starts those that have a usable destination.
func (m *Model) finishSplit(d *dispatcher, op *operator) {
	m.deleteDispatcher(d)
	from := d.from
	for i := range len(op.cuts) + 1 {
		to := d.to
		if i < len(op.cuts) {
			to = op.cuts[i]
		}
		part := m.newDispatcher(d.table, from, to)
		from = to
		if len(op.targets) > 0 && op.targets[i] != nil && canTakeWork(op.targets[i]).Reason == "" {
			m.start(part, op.targets[i])
		}
	}
	m.finish(op)
}

// finishMerge replaces a merge's sources with one dispatcher once all have stopped.
func (m *Model) finishMerge(op *operator) {
	for _, d := range op.sources {
		if d.phase != absent {
			return
		}
	}
	first, last := op.sources[0], op.sources[len(op.sources)-1]
	for _, d := range op.sources {
		m.deleteDispatcher(d)
	}
	m.newDispatcher(first.table, first.from, last.to)
	m.finish(op)
}

// releaseSources releases the stopped sources of an aborting merge, and finishes it when none remain.
func (m *Model) releaseSources(op *operator) {
	left := 0
	for _, d := range op.sources {
		switch {
		case d.in != op:
		case d.phase == absent:
			d.in = nil
		default:
			left++
		}
	}
	if left == 0 {
		m.finish(op)
	}
}

func (m *Model) finish(op *operator) {
	if op != nil {
		op.ended = true
		delete(m.operators, op.id)
	}
}
