package oracle

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// malformedRequest reports whether an operator request is malformed.
func malformedRequest(c *fsm.AdmitOperator) bool {
	nodes := c.From != "" || c.FromAny || c.To != ""
	several := len(c.Sources) > 0
	cuts := len(c.Spans) > 0 || len(c.SplitKeys) > 0 || len(c.Targets) > 0
	switch c.Op {
	case fsm.OpAdd:
		return c.Dispatcher == 0 || several || cuts || c.To == "" || c.From != "" || c.FromAny
	case fsm.OpMove:
		return c.Dispatcher == 0 || several || cuts || c.To == "" || (c.From != "" && c.FromAny)
	case fsm.OpRemove:
		return c.Dispatcher == 0 || several || cuts || nodes
	case fsm.OpSplit:
		return c.Dispatcher == 0 || several || nodes || childrenOf(c) > 256 ||
			(len(c.Targets) > 0 && len(c.Targets) != childrenOf(c)) || (len(c.Spans) > 0 && len(c.SplitKeys) > 0)
	case fsm.OpMerge:
		return c.Dispatcher != 0 || cuts || nodes
	default:
		return true
	}
}

// childrenOf returns the number of children of a Split.
func childrenOf(c *fsm.AdmitOperator) int {
	if len(c.SplitKeys) > 0 {
		return len(c.SplitKeys) + 1
	}
	return len(c.Spans)
}

func (m *model) admit(c *fsm.AdmitOperator) modelVerdict {
	if malformedRequest(c) {
		return reject(fsm.Malformed)
	}
	if c.Op == fsm.OpMerge {
		return m.admitMerge(c)
	}
	d := m.dispatchers[c.Dispatcher]
	if d == nil {
		return reject(fsm.UnknownDispatcher)
	}
	for _, name := range append([]fsm.NodeName{c.From, c.To}, c.Targets...) {
		if name != "" && m.nodes[name] == nil {
			return reject(fsm.UnknownNode)
		}
	}
	if c.ExpectEpoch != 0 && c.ExpectEpoch != d.epoch {
		return m.owned(fsm.EpochMismatch, d)
	}
	if a := m.feedAllows(d, c.Op); a.reason != fsm.Accepted {
		return a
	}
	if c.Op == fsm.OpRemove {
		return m.removal(d, false)
	}
	if a := m.free(d); a.reason != fsm.Accepted {
		return a
	}
	return m.admitFree(d, c)
}

// feedAllows rejects starts in a stopped or removed changefeed, and anything but placement for a trigger.
func (m *model) feedAllows(d *dispatcher, kind fsm.OperatorKind) modelVerdict {
	f := m.feedOf(d)
	switch {
	case kind != fsm.OpRemove && f.stopped():
		return reject(m.stoppedReason(f))
	case kind != fsm.OpRemove && f.status == fsm.ChangefeedIsRemoving:
		return reject(f.removingReason())
	case f.group != "" && kind != fsm.OpAdd && kind != fsm.OpMove:
		return reject(fsm.ShardDispatcher)
	case m.tables[d.table].parked:
		return reject(fsm.ShardParked)
	case d.id == f.trigger && kind != fsm.OpAdd && kind != fsm.OpMove:
		return reject(fsm.TriggerDispatcher)
	default:
		return accept()
	}
}

// owned names the owner in a rejection.
func (m *model) owned(r fsm.Reason, d *dispatcher) modelVerdict {
	return modelVerdict{reason: r, owner: m.nameOf(d.inc), epoch: d.epoch}
}

// free checks the slot and held ranges. Either rejects everything but a removal.
func (m *model) free(d *dispatcher) modelVerdict {
	if d.slot != 0 {
		return modelVerdict{reason: fsm.OperatorExists, operator: d.slot}
	}
	if m.held(d) {
		return reject(fsm.RangeRemoving)
	}
	return accept()
}

// held reports whether an unplaced dispatcher overlaps a running removal.
func (m *model) held(d *dispatcher) bool {
	t := m.tables[d.table]
	if t.trigger || d.phase != fsm.Absent || d.slot != 0 {
		return false
	}
	for _, other := range m.dispatchers {
		op, o := m.operators[other.slot], m.tables[other.table]
		if op == nil || op.kind != fsm.OpRemove || o.trigger || o.ref != t.ref {
			continue
		}
		if m.feeds[o.feed].sink == m.feeds[t.feed].sink && overlap(other.span, d.span) {
			return true
		}
	}
	return false
}

// admitFree decides a request for a dispatcher with a free slot.
func (m *model) admitFree(d *dispatcher, c *fsm.AdmitOperator) modelVerdict {
	runs := d.phase == fsm.Running
	switch {
	case c.Op == fsm.OpSplit && !runs:
		return reject(fsm.NotRunning)
	case c.Op == fsm.OpSplit:
		return m.startSplit(d, c)
	case c.Op == fsm.OpMove && (c.From != "" || c.FromAny):
		if !runs {
			return reject(fsm.NotOwner)
		}
		return m.startMove(d, c)
	case runs: // an Add, or a Move from nowhere
		return m.owned(fsm.AlreadyOwned, d)
	default:
		return m.startAdd(d, m.nodes[c.To], c.Op)
	}
}

func (m *model) open(op *operator) *operator {
	op.id = fsm.OpID(m.next())
	op.deadline = m.timeMS + m.policy.OperatorDeadlineMS
	m.operators[op.id] = op
	return op
}

// takes checks whether a node can take another placement.
func (m *model) takes(n *node) modelVerdict {
	switch {
	case m.timeMS < m.holdMS:
		return reject(fsm.OldNodesMayWrite)
	case n.status == fsm.NodeStatusFenced:
		return reject(fsm.NodeFenced)
	case n.ended():
		return reject(fsm.NodeExpired)
	case n.draining:
		return reject(fsm.NodeDraining)
	case m.loadOf(n.inc) >= int(m.policy.MaxPlacementsPerNode), len(m.operators) >= int(m.policy.MaxOperators):
		return reject(fsm.LimitReached)
	default:
		return accept()
	}
}

func (m *model) startAdd(d *dispatcher, n *node, kind fsm.OperatorKind) modelVerdict {
	if a := m.allows(d, n.name); a.reason != fsm.Accepted {
		return a
	}
	if a := m.takes(n); a.reason != fsm.Accepted {
		return a
	}
	op := m.open(&operator{kind: kind, dispatcher: d.id, to: n.inc})
	m.place(d, n.inc, op.id)
	return modelVerdict{reason: fsm.Accepted, operator: op.id, epoch: d.epoch}
}

func (m *model) startMove(d *dispatcher, c *fsm.AdmitOperator) modelVerdict {
	owner := m.nameOf(d.inc)
	switch {
	case !c.FromAny && c.From != owner:
		return m.owned(fsm.NotOwner, d)
	case c.To == owner:
		return m.owned(fsm.SameNode, d)
	case m.allows(d, c.To).reason != fsm.Accepted:
		return m.allows(d, c.To)
	case m.writes(d):
		return reject(fsm.BarrierWriting)
	}
	n := m.nodes[c.To]
	if a := m.takes(n); a.reason != fsm.Accepted {
		return a
	}
	op := m.open(&operator{kind: fsm.OpMove, dispatcher: d.id, to: n.inc})
	d.slot = op.id
	if n.warmUpMS > 0 {
		op.warming, op.deadline = true, m.timeMS+uint64(n.warmUpMS)
	} else {
		m.enter(d, fsm.Stopping)
	}
	return modelVerdict{reason: fsm.Accepted, operator: op.id}
}

func (m *model) withinLimit(more int) bool {
	if m.level >= fsm.Level2 {
		if more == 0 {
			return true
		}
		for _, op := range m.operators {
			if op.count != 0 && !op.aborting {
				more += max(len(op.children)-len(m.subjects(op)), 0)
			} else if op.kind == fsm.OpSplit && !op.aborting {
				more += len(op.spans) - 1
			}
		}
	}
	return len(m.dispatchers)+more <= int(m.policy.MaxDispatchers)
}

// room checks the limits for a Split or Merge.
func (m *model) room(more int) bool {
	return m.withinLimit(more) && len(m.operators) < int(m.policy.MaxOperators)
}

func (m *model) startSplit(d *dispatcher, c *fsm.AdmitOperator) modelVerdict {
	spans := slices.Clone(c.Spans)
	for i := range c.SplitKeys {
		spans = append(spans, fsm.Span{Start: append([]string{d.span.Start}, c.SplitKeys...)[i], End: c.SplitKeys[i]})
		if i == len(c.SplitKeys)-1 {
			spans = append(spans, fsm.Span{Start: c.SplitKeys[i], End: d.span.End})
		}
	}
	switch {
	case len(spans) < 2 || !tiles(d.span, spans):
		return reject(fsm.SpansDoNotTile)
	case m.allows(d, c.Targets...).reason != fsm.Accepted:
		return m.allows(d, c.Targets...)
	case m.writes(d):
		return reject(fsm.BarrierWriting)
	case !m.room(len(spans) - 1):
		return reject(fsm.LimitReached)
	}
	op := m.open(&operator{kind: fsm.OpSplit, dispatcher: d.id, spans: spans})
	for _, name := range c.Targets {
		inc := fsm.Incarnation(0)
		if name != "" {
			inc = m.nodes[name].inc
		}
		op.targets = append(op.targets, inc)
	}
	d.slot = op.id
	m.enter(d, fsm.Stopping)
	return modelVerdict{reason: fsm.Accepted, operator: op.id}
}

func (m *model) admitMerge(c *fsm.AdmitOperator) modelVerdict {
	if len(c.Sources) < 2 || len(c.Sources) > 256 {
		return reject(fsm.Malformed)
	}
	var rows []*dispatcher
	for _, id := range c.Sources {
		if m.dispatchers[id] == nil {
			return reject(fsm.UnknownDispatcher)
		}
		rows = append(rows, m.dispatchers[id])
	}
	slices.SortFunc(rows, func(a, b *dispatcher) int {
		return cmp.Or(cmp.Compare(a.table, b.table), cmp.Compare(a.span.Start, b.span.Start), cmp.Compare(a.id, b.id))
	})
	if len(slices.Compact(slices.Clone(rows))) < len(rows) {
		return reject(fsm.Malformed)
	}
	if c.ExpectEpoch != 0 && c.ExpectEpoch != rows[0].epoch {
		return m.owned(fsm.EpochMismatch, rows[0])
	}
	for _, check := range []func(*dispatcher) modelVerdict{
		func(d *dispatcher) modelVerdict { return m.feedAllows(d, fsm.OpMerge) }, m.free,
	} {
		for _, d := range rows {
			if a := check(d); a.reason != fsm.Accepted {
				return a
			}
		}
	}
	if a := m.mergeFits(rows); a.reason != fsm.Accepted {
		return a
	}
	if slices.ContainsFunc(rows, func(d *dispatcher) bool { return d.pin != rows[0].pin }) {
		return reject(fsm.DispatcherPinned)
	}
	return m.startMerge(rows)
}

func (m *model) mergeFits(rows []*dispatcher) modelVerdict {
	for i, d := range rows {
		if i > 0 {
			left := rows[i-1]
			switch {
			case m.feedOf(left) != m.feedOf(d):
				return reject(fsm.OtherChangefeed)
			case left.table != d.table || left.span.End == "" || left.span.End != d.span.Start:
				return reject(fsm.NotAdjacent)
			}
		}
		if m.writes(d) {
			return reject(fsm.BarrierWriting)
		}
	}
	if !m.room(0) {
		return reject(fsm.LimitReached)
	}
	return accept()
}

func (m *model) startMerge(rows []*dispatcher) modelVerdict {
	op := m.open(&operator{kind: fsm.OpMerge, dispatcher: rows[0].id})
	for _, d := range rows {
		op.sources = append(op.sources, d.id)
		d.slot = op.id
		if d.phase == fsm.Running {
			m.enter(d, fsm.Stopping)
		}
	}
	m.mergeIfStopped(op)
	return modelVerdict{reason: fsm.Accepted, operator: op.id}
}

func (m *model) admitMany(c *fsm.AdmitMany) modelVerdict {
	if len(c.Items) == 0 || len(c.Items) > 256 {
		return reject(fsm.LimitReached)
	}
	saved, a := m.clone(), accept()
	for i := range c.Items {
		item := m.admit(&c.Items[i])
		m.settle()
		a.items = append(a.items, item)
		if c.AllOrNothing && item.reason != fsm.Accepted {
			a.reason = fsm.ItemRefused
		}
	}
	if a.reason != fsm.Accepted {
		*m = *saved
	}
	return a
}

func (m *model) cancel(c *fsm.CancelOperator) modelVerdict {
	op := m.operators[c.Op]
	switch {
	case op == nil && m.finished[c.Op] != nil:
		return reject(fsm.OperatorFinished)
	case op == nil:
		return reject(fsm.NoSuchOperator)
	case op.kind == fsm.OpRemove, op.kind == fsm.OpStop && !op.aborting:
		return reject(fsm.NotCancellable)
	case !op.aborting:
		m.abort(op, fsm.OpCanceled)
	}
	return modelVerdict{reason: fsm.Accepted, operator: op.id}
}
