package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// This file converts the state machine's visible state to the model's types and compares the two.

func nodeRow(n fsm.Node) node {
	return node{
		name: n.Name, inc: n.Incarnation, status: n.Status, lastTick: n.LastTick, draining: n.Draining, confirmed: n.DrainedAt != 0,
		lock: lock{n.BootID, n.LockDevice, n.LockInode}, label: n.Labels, group: n.Group, warmUpMS: n.WarmUpMS, resizable: n.Resizable,
	}
}

func feedRow(f fsm.Changefeed) feed {
	if f.IsGroup() {
		f.Sink = groupSink(f.Name)
	}
	return feed{
		id: f.ID, name: f.Name, sink: f.Sink, source: f.Source, status: f.Status, run: f.Run, every: f.SyncPointEvery,
		after: f.SyncPointAfter, watermark: f.Watermark, chain: f.Chain, granted: f.Granted, trigger: f.Trigger, failedBy: f.FailedBy,
		advancedAt: f.WatermarkAt, group: f.WorkerGroup(), count: f.Group.Count, resized: f.Resizing.Count, left: f.Resizing.Left,
		fenced: f.SinkFenced, maxWrite: f.SinkMaxWriteMS, statusAt: f.StatusAt, required: f.Placement.Require,
	}
}

func tableRow(t fsm.Table) table {
	return table{
		id: t.ID, feed: t.Changefeed, ref: fsm.TableRef{Schema: t.Schema, Name: t.Name}, trigger: t.Trigger, dropping: t.Dropping,
		start: t.Start, parked: t.IsParked(), count: t.Descent.Count, predecessors: t.Descent.Predecessors,
	}
}

func dispatcherRow(d fsm.Dispatcher) dispatcher {
	return dispatcher{
		id: d.ID, table: d.Table, span: d.Span, at: d.Position, phase: d.Phase, waits: d.Waits, leaving: d.Leaving,
		hasRun: d.HasRun, inc: d.Incarnation, epoch: d.Epoch, slot: d.Slot, phaseMS: d.PhaseMS, failures: d.Failures,
		placedAt: d.PlacedAt,
	}
}

func operatorRow(o fsm.Operator) operator {
	row := operator{
		id: o.ID, kind: o.Kind, dispatcher: o.Dispatcher, to: o.ToIncarnation, warming: o.Warming, moved: o.Moved, aborting: o.Aborting, drop: o.Drop,
		stuck: o.StuckAt != 0, abortResult: o.AbortResult, result: o.Result, replacedBy: o.ReplacedBy, deadline: o.DeadlineMS,
		ended: o.Ended, spans: o.Spans, sources: o.Sources, made: o.Made, count: o.Count, children: o.Children,
	}
	for _, t := range o.Targets {
		row.targets = append(row.targets, t.Incarnation)
	}
	return row
}

func barrierRow(b fsm.Barrier) barrier {
	return barrier{
		key: b.Key, spec: b.Spec, status: b.Status, result: b.Result, triggerSaid: b.TriggerSaid, permission: b.Permission,
		writer: b.Writer, writerEpoch: b.WriterEpoch, notBegun: b.NotBegun, unknown: b.Unknown, stuck: b.StuckAt != 0,
		deadline: b.DeadlineMS,
	}
}

// differ compares the model's rows with those of the state machine.
func differ[K comparable, R any](what string, want map[K]*R, have map[K]R) error {
	for k, w := range want {
		h, ok := have[k]
		if !ok {
			return fmt.Errorf("%s %v is missing: want %+v", what, k, *w)
		}
		if !reflect.DeepEqual(*w, h) {
			return fmt.Errorf("%s %v:\nhave %+v\nwant %+v", what, k, h, *w)
		}
	}
	for k, h := range have {
		if _, ok := want[k]; !ok {
			return fmt.Errorf("%s %v is unexpected: %+v", what, k, h)
		}
	}
	return nil
}

// compare returns the differences between the state machine and the model.
func (m *model) compare(s *fsm.State) error {
	nodes, feeds, tables := map[fsm.NodeName]node{}, map[fsm.ChangefeedID]feed{}, map[fsm.TableID]table{}
	barriers := map[fsm.BarrierKey]barrier{}
	for n := range s.Nodes() {
		nodes[n.Name] = nodeRow(n)
	}
	for f := range s.ChangefeedsAndGroups() {
		feeds[f.ID] = feedRow(f)
		for t := range s.Tables(f.ID) {
			tables[t.ID] = tableRow(t)
		}
		for b := range s.Barriers(f.ID) {
			barriers[b.Key] = barrierRow(b)
		}
	}
	dispatchers, running, finished := map[fsm.DispatcherID]dispatcher{}, map[fsm.OpID]operator{}, map[fsm.OpID]operator{}
	for d := range s.Dispatchers() {
		row := dispatcherRow(d)
		row.pin, _ = s.Pin(d.ID)
		dispatchers[d.ID] = row
	}
	for o := range s.Operators() {
		running[o.ID] = operatorRow(o)
	}
	for o := range s.FinishedOperators() {
		finished[o.ID] = operatorRow(o)
	}
	for _, err := range []error{
		differ("node", m.nodes, nodes), differ("changefeed", m.feeds, feeds), differ("table", m.tables, tables),
		differ("dispatcher", m.dispatchers, dispatchers), differ("running operator", m.operators, running),
		differ("finished operator", m.finished, finished), differ("open barrier", m.barriers, barriers),
		m.compareRecords(s), m.compareNumbers(s), m.compareDerived(s),
	} {
		if err != nil {
			return err
		}
	}
	return nil
}

// compareRecords checks evictions of ended barriers. One is allowed only above the retention limit, for a barrier at or
// below the watermark or from an earlier run.
func (m *model) compareRecords(s *fsm.State) error {
	records := map[fsm.BarrierKey]barrier{}
	for b := range s.BarrierRecords() {
		records[b.Key] = barrierRow(b)
	}
	for _, key := range slices.Collect(maps.Keys(m.records)) {
		if _, kept := records[key]; kept {
			continue
		}
		f := m.feeds[key.Changefeed]
		if f != nil && f.run == key.Run && before(f.watermark, key.At) {
			return fmt.Errorf("the record of %v was forgotten above the watermark %v", key, f.watermark)
		}
		if len(m.records) <= int(m.policy.KeepBarriers) {
			return fmt.Errorf("the record of %v was forgotten, one of %d", key, len(m.records))
		}
		delete(m.records, key)
	}
	return differ("ended event", m.records, records)
}

func (m *model) compareNumbers(s *fsm.State) error {
	type numbers struct {
		level, servers                                         int
		index, term, timeMS, floorMS, epoch, inc, d, f, t, run uint64
		generation, hold, requests                             uint64
	}
	meta := s.Meta()
	have := numbers{
		int(meta.Level), 0, meta.Index, meta.Term, meta.TimeMS, meta.RequestFloorMS, uint64(meta.LastEpoch), uint64(meta.LastIncarnation),
		uint64(meta.LastDispatcher), uint64(meta.LastChangefeed), uint64(meta.LastTable), meta.LastRun,
		uint64(meta.Generation), s.HoldLeftMS(), s.RequestTimeMS(),
	}
	for range s.Servers() {
		have.servers++
	}
	want := numbers{
		int(m.level), m.serverCount(), m.index, m.term, m.timeMS, m.floorMS, m.epoch, uint64(m.incarnation),
		uint64(m.lastDispatcher), uint64(m.lastFeed), uint64(m.lastTable), m.lastRun,
		uint64(m.generation), m.holdMS - min(m.holdMS, m.timeMS), m.timeMS + m.aheadMS,
	}
	if have != want {
		return fmt.Errorf("numbers: have %+v, want %+v", have, want)
	}
	for _, r := range m.requests {
		kept, ok := s.Request(r.id)
		if !ok || kept.TimeMS != r.timeMS || kept.KeptMS != r.kept || kept.Verdict.Reason != r.modelVerdict.reason {
			return fmt.Errorf("request %q: have %+v, want %+v", r.id, kept, r)
		}
	}
	return nil
}

// compareDerived checks derived data: orders, missing participants, set hashes and held ranges.
func (m *model) compareDerived(s *fsm.State) error {
	for _, n := range m.nodes {
		if err := m.compareOrders(s, n); err != nil {
			return err
		}
	}
	for _, b := range m.barriers {
		var missing, want []fsm.DispatcherID
		late := m.behind(b)
		if b.status == fsm.BarrierPassing {
			late = slices.DeleteFunc(m.members(b), func(d *dispatcher) bool { return !before(d.at, b.key.At) })
		}
		for _, d := range late {
			want = append(want, d.id)
		}
		row, _ := s.Barrier(b.key)
		for d := range s.BarrierMissing(row) {
			missing = append(missing, d.ID)
		}
		if !slices.Equal(missing, want) {
			return fmt.Errorf("missing at %v: have %v, want %v", b.key, missing, want)
		}
	}
	for _, d := range m.dispatchers {
		row, _ := s.Dispatcher(d.id)
		if _, held := s.HeldBy(row); d.phase == fsm.Absent && d.slot == 0 && held != m.held(d) {
			return fmt.Errorf("dispatcher %d is held: have %t, want %t", d.id, held, m.held(d))
		}
	}
	return nil
}

func (m *model) compareOrders(s *fsm.State, n *node) error {
	have, want := map[fsm.DispatcherID]fsm.Order{}, map[fsm.DispatcherID]*fsm.Order{}
	for o := range s.Orders(n.inc) {
		o.Work.Written, o.Work.Origin = false, fsm.Position{} // no rule reads origins, so the model has none
		have[o.Dispatcher] = o
	}
	for _, d := range m.dispatchers {
		if d.inc != n.inc || (d.phase != fsm.Starting && d.phase != fsm.Stopping) {
			continue
		}
		o := &fsm.Order{Kind: fsm.OrderStop, Dispatcher: d.id, Epoch: d.epoch, Operator: d.slot}
		if d.phase == fsm.Starting {
			f, t := m.feedOf(d), m.tables[d.table]
			o.Kind = fsm.OrderStart
			o.Work = fsm.Work{
				Changefeed: f.name, ChangefeedID: f.id, Run: f.run, Trigger: t.trigger, SyncPointEvery: f.every, SyncPointAfter: f.after,
				Source: f.source, Sink: f.sink, SinkFenced: f.fenced, SinkMaxWriteMS: f.maxWrite,
				Schema: t.ref.Schema, Table: t.ref.Name, TableID: t.id, Span: d.span, Start: d.at,
			}
			if f.group != "" {
				o.Work = shardWork(f, t)
			}
		}
		want[d.id] = o
	}
	for _, op := range m.operators {
		m.childOrders(n, op, want)
		if n.warmUpMS > 0 && op.kind == fsm.OpMove && op.to == n.inc && !op.moved && !op.aborting {
			d := m.dispatchers[op.dispatcher]
			f, t := m.feedOf(d), m.tables[d.table]
			want[d.id] = &fsm.Order{
				Kind: fsm.OrderWarmUp, Dispatcher: d.id, Operator: op.id,
				Work: shardWork(f, t),
			}
		}
	}
	if s.HasPending(n.inc) != (len(want) > 0) {
		return fmt.Errorf("%s has %d orders, but HasPending disagrees", n.name, len(want))
	}
	if err := differ("order of "+string(n.name)+" for", want, have); err != nil {
		return err
	}
	for id := range m.feeds {
		count, sum := m.setHash(id, n.inc)
		if set, hash := s.RunningSet(id, n.inc); int(set) != count || hash != sum {
			return fmt.Errorf("set of %s: have %d %x, want %d %x", n.name, set, hash, count, sum)
		}
	}
	return m.compareBarrierOrders(s, n)
}

func shardWork(g *feed, t *table) fsm.Work {
	return fsm.Work{
		Group: g.name, Shard: t.ref.Name, ShardCount: cmp.Or(t.count, g.count), Predecessors: t.predecessors, ChangefeedID: g.id, Run: g.run, TableID: t.id,
	}
}

// compareBarrierOrders checks that the permission holder has a write order, and that dispatchers at a written barrier have
// pass orders.
func (m *model) compareBarrierOrders(s *fsm.State, n *node) error {
	type todo struct {
		key    fsm.BarrierKey
		action fsm.BarrierAction
		pair   fsm.Pair
		number uint64
	}
	have, want := map[todo]bool{}, map[todo]bool{}
	for o := range s.BarrierOrders(n.inc) {
		for _, p := range o.Pairs {
			have[todo{o.Key, o.Action, p, o.Permission}] = true
		}
	}
	for _, b := range m.barriers {
		for _, d := range m.dispatchersOf(b.key.Changefeed) {
			switch pair := (fsm.Pair{Dispatcher: d.id, Epoch: d.epoch}); {
			case d.phase == fsm.Absent || d.inc != n.inc:
			case b.heldBy(d):
				want[todo{b.key, fsm.ActionWrite, pair, b.permission}] = true
			case b.status == fsm.BarrierPassing && d.phase == fsm.Running && d.waits && d.at == reached(b.key):
				want[todo{b.key, fsm.ActionPass, pair, 0}] = true
			}
		}
	}
	if !maps.Equal(have, want) {
		return fmt.Errorf("barrier orders of %s:\nhave %v\nwant %v", n.name, have, want)
	}
	return nil
}

// matchesModel compares a verdict with the model's.
func matchesModel(v fsm.Verdict, a modelVerdict) error {
	switch {
	case v.Reason != a.reason:
		return fmt.Errorf("have %s (%+v), want %s", v.Reason, v.Facts, a.reason)
	case v.Index != a.index || v.Replayed != a.replayed:
		return fmt.Errorf("have entry %d replayed %t, want %d %t", v.Index, v.Replayed, a.index, a.replayed)
	case !slices.Equal(v.RefusedNames, a.refused):
		return fmt.Errorf("rejected names: have %v, want %v", v.RefusedNames, a.refused)
	case !slices.Equal(v.Reports, a.reports):
		return fmt.Errorf("reports: have %v, want %v", v.Reports, a.reports)
	case len(v.Items) != len(a.items):
		return fmt.Errorf("items: have %d, want %d", len(v.Items), len(a.items))
	}
	if err := sameFacts(v.Facts, a); err != nil {
		return err
	}
	for i, item := range v.Items {
		if item.Reason != a.items[i].reason {
			return fmt.Errorf("item %d: have %s, want %s", i, item.Reason, a.items[i].reason)
		}
		if err := sameFacts(item.Facts, a.items[i]); err != nil {
			return fmt.Errorf("item %d: %w", i, err)
		}
	}
	return nil
}

// sameFacts checks that the verdict names the admitted or conflicting operator and the owner.
func sameFacts(f fsm.Facts, a modelVerdict) error {
	switch {
	case a.operator != 0 && f.Operator != a.operator:
		return fmt.Errorf("operator in the facts: have %s, want %s", f.Operator, a.operator)
	case a.owner != "" && (f.Node != a.owner || f.Epoch != a.epoch):
		return fmt.Errorf("owner in the facts: have %s %s, want %s %s", f.Node, f.Epoch, a.owner, a.epoch)
	case a.reason == fsm.Accepted && a.epoch != 0 && f.Epoch != a.epoch:
		return fmt.Errorf("epoch in the facts: have %s, want %s", f.Epoch, a.epoch)
	default:
		return nil
	}
}
