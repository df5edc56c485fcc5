package oracle

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// barriersOf lists the open barriers of a changefeed, in key order.
func (m *model) barriersOf(id fsm.ChangefeedID) []*barrier {
	var out []*barrier
	for _, b := range m.barriers {
		if b.key.Changefeed == id {
			out = append(out, b)
		}
	}
	slices.SortFunc(out, func(a, b *barrier) int {
		return cmp.Or(cmp.Compare(a.key.At.TS, b.key.At.TS), cmp.Compare(a.key.At.Stage, b.key.At.Stage))
	})
	return out
}

// withTrigger reports whether the barrier changes the table set or affects more than listed tables.
func withTrigger(s *fsm.BarrierSpec) bool {
	return s.Trigger || len(s.Drop) > 0 || len(s.Add) > 0 || len(s.Rename) > 0 || s.Influence != fsm.InfluenceTables
}

func specConcerns(s *fsm.BarrierSpec, t *table) bool {
	switch {
	case t.trigger:
		return withTrigger(s)
	case s.Influence == fsm.InfluenceTables:
		return slices.Contains(s.Tables, t.ref)
	case s.Influence == fsm.InfluenceSchema:
		return t.ref.Schema == s.Schema
	default:
		return true
	}
}

func (m *model) concerns(b *barrier, d *dispatcher) bool {
	return specConcerns(&b.spec, m.tables[d.table]) && before(m.tables[d.table].start, b.key.At)
}

// joined records the start of the newest table, which was added to an existing changefeed.
func (m *model) joined(at fsm.Position) {
	if m.level >= fsm.Level4 {
		m.tables[m.lastTable].start = at
	}
}

// isBeingChanged reports whether a schema change that names the table may be reaching the sink.
func (m *model) isBeingChanged(f *feed, spec fsm.TableSpec) bool {
	ref := fsm.TableRef{Schema: spec.Schema, Name: spec.Name}
	for _, b := range m.barriersOf(f.id) {
		knownUnwritten := b.status == fsm.BarrierCollecting && b.notBegun
		if b.key.At.Stage != fsm.StageDDL || b.permission == 0 || b.status == fsm.BarrierPassing || knownUnwritten {
			continue
		}
		named := specConcerns(&b.spec, &table{ref: ref})
		for _, add := range b.spec.Add {
			named = named || (add.Schema == ref.Schema && add.Name == ref.Name)
		}
		for _, rename := range b.spec.Rename {
			named = named || rename.To == ref
		}
		if named {
			return true
		}
	}
	return false
}

// sameSpec treats nil and empty lists as equal.
func sameSpec(a, b fsm.BarrierSpec) bool {
	for _, s := range []*fsm.BarrierSpec{&a, &b} {
		if len(s.Tables) == 0 {
			s.Tables = nil
		}
		if len(s.Drop) == 0 {
			s.Drop = nil
		}
		if len(s.Add) == 0 {
			s.Add = nil
		}
		if len(s.Rename) == 0 {
			s.Rename = nil
		}
	}
	return reflect.DeepEqual(a, b)
}

// badSpec reports whether the spec is malformed.
func badSpec(r *fsm.BarrierReport) bool {
	s := &r.Spec
	if r.Key.At.Stage == fsm.StageSyncPoint && !sameSpec(*s, fsm.BarrierSpec{Influence: fsm.InfluenceAll}) {
		return true
	}
	if s.Influence < fsm.InfluenceTables || s.Influence > fsm.InfluenceAll {
		return true
	}
	leaving := slices.Clone(s.Drop)
	for _, rename := range s.Rename {
		leaving = append(leaving, rename.From)
	}
	for _, ref := range leaving {
		if !specConcerns(s, &table{ref: ref}) {
			return true
		}
	}
	for i := range s.Add {
		if !wellFormed(s.Add, i) {
			return true
		}
	}
	return false
}

func (b *barrier) heldBy(d *dispatcher) bool {
	return b.status == fsm.BarrierInWriting && b.writer == d.id && b.writerEpoch == d.epoch
}

// writes reports whether the dispatcher's placement holds a valid write permission.
func (m *model) writes(d *dispatcher) bool {
	for _, b := range m.barriers {
		if b.heldBy(d) {
			return true
		}
	}
	return false
}

func (m *model) reportBarrier(c *fsm.ReportBarrier) modelVerdict {
	n, a := m.current(c.Node, c.Incarnation)
	if n == nil {
		return a
	}
	for i := range c.Reports {
		r := &c.Reports[i]
		if r.All {
			a.reports = append(a.reports, m.aggregateReport(n, r))
			continue
		}
		for _, p := range r.Pairs {
			a.reports = append(a.reports, m.barrierReport(m.placed(p.Dispatcher, n.inc, p.Epoch), r))
		}
	}
	return a
}

// setHash returns the hash of a node's running set.
func (m *model) setHash(f fsm.ChangefeedID, inc fsm.Incarnation) (count int, sum uint64) {
	for _, d := range m.dispatchersOf(f) {
		if d.hasRun && d.inc == inc {
			count++
			sum += fsm.PairHash(d.id, d.epoch)
		}
	}
	return count, sum
}

func (m *model) aggregateReport(n *node, r *fsm.BarrierReport) fsm.Reason {
	f := m.feeds[r.Key.Changefeed]
	if f == nil || (r.What != fsm.BarrierReportWaiting && r.What != fsm.BarrierReportPassed) {
		return fsm.BarrierForget
	}
	if _, sum := m.setHash(f.id, n.inc); sum != r.SetHash {
		return fsm.SetMismatch
	}
	spec := &r.Spec
	if b := cmp.Or(m.barriers[r.Key], m.completed(r.Key)); b != nil {
		spec = &b.spec
	}
	modelVerdict := fsm.ReportInert
	for _, d := range inOrder(m.dispatchers) {
		meant := d.hasRun && d.inc == n.inc && m.feedOf(d) == f && d.id != f.trigger && !slices.Contains(r.Except, d.id)
		if !meant || !specConcerns(spec, m.tables[d.table]) {
			continue
		}
		// The last result that requires an action takes precedence, then REPORT_COUNTED.
		switch got := m.barrierReport(d, r); {
		case got == fsm.ReportInert:
		case got != fsm.ReportCounted || modelVerdict == fsm.ReportInert:
			modelVerdict = got
		}
	}
	return modelVerdict
}

func (m *model) barrierReport(d *dispatcher, r *fsm.BarrierReport) fsm.Reason {
	if d == nil {
		return fsm.ReportStale
	}
	f, key := m.feedOf(d), r.Key
	if f.id != key.Changefeed || f.run != key.Run || f.group != "" {
		return fsm.BarrierForget
	}
	if key.At.Stage == fsm.StageSyncPoint {
		if f.every == 0 || key.At.TS == 0 || key.At.TS%f.every != 0 || !before(f.after, key.At) {
			return fsm.Malformed
		}
	} else if key.At.Stage != fsm.StageDDL {
		return fsm.Malformed
	}
	switch r.What {
	case fsm.BarrierReportWaiting:
		return m.reportWaiting(f, d, r)
	case fsm.BarrierReportPassed:
		return m.reportPassed(d, r)
	case fsm.BarrierReportWritten, fsm.BarrierReportNotBegun, fsm.BarrierReportUnknown:
		return m.reportByHolder(d, r)
	default:
		return fsm.Malformed
	}
}

func (m *model) reportWaiting(f *feed, d *dispatcher, r *fsm.BarrierReport) fsm.Reason {
	key, b := r.Key, m.barriers[r.Key]
	switch {
	case d.phase == fsm.Starting:
		return fsm.BarrierRetry
	case d.phase == fsm.Stopping:
		return fsm.ReportInert
	case !before(d.at, key.At), m.completed(key) != nil, !before(f.watermark, key.At):
		return fsm.BarrierPass
	case b != nil && !sameSpec(b.spec, r.Spec):
		return fsm.SpecMismatch
	case b == nil && badSpec(r), !specConcerns(&r.Spec, m.tables[d.table]):
		return fsm.Malformed
	case m.skipsEarlier(f, d, r, b):
		return fsm.EarlierEventOpen
	case b != nil && d.waits && d.at == reached(key):
		return fsm.ReportInert
	}
	if b == nil {
		b = &barrier{key: key, spec: r.Spec, status: fsm.BarrierCollecting, deadline: m.timeMS + m.policy.BarrierDeadlineMS}
		if void := m.records[key]; void != nil { // the barrier reopens
			b.permission = void.permission
			delete(m.records, key)
		}
		m.barriers[key] = b
	}
	if d.id == f.trigger {
		b.triggerSaid = true
		f.chain = later(f.chain, key.At)
	}
	d.at, d.waits = later(d.at, reached(key)), true
	return fsm.ReportCounted
}

// skipsEarlier checks that the dispatcher has passed all earlier barriers, including unopened sync points, and that the
// trigger reports in order.
func (m *model) skipsEarlier(f *feed, d *dispatcher, r *fsm.BarrierReport, b *barrier) bool {
	for _, other := range m.barriersOf(f.id) {
		if before(other.key.At, r.Key.At) && m.concerns(other, d) && before(d.at, other.key.At) {
			return true
		}
	}
	if next, ok := f.nextSync(d.at); ok && before(next, r.Key.At) {
		return true
	}
	if d.id != f.trigger || (b != nil && b.triggerSaid) {
		return false
	}
	return before(r.Earlier, f.chain) || before(d.at, r.Earlier) || !before(f.chain, r.Key.At)
}

func (m *model) reportPassed(d *dispatcher, r *fsm.BarrierReport) fsm.Reason {
	b := cmp.Or(m.barriers[r.Key], m.completed(r.Key))
	switch {
	case !before(d.at, r.Key.At):
		return fsm.ReportInert
	case b == nil:
		return fsm.BarrierForget
	case b.status != fsm.BarrierPassing && b.status != fsm.BarrierEnded:
		return fsm.BarrierUnwritten
	case !m.concerns(b, d):
		return fsm.Malformed
	}
	d.at, d.waits = r.Key.At, false
	return fsm.ReportCounted
}

func (m *model) reportByHolder(d *dispatcher, r *fsm.BarrierReport) fsm.Reason {
	b := m.barriers[r.Key]
	switch {
	case m.records[r.Key] != nil, b != nil && b.status == fsm.BarrierPassing:
		return fsm.ReportInert
	case b == nil:
		return fsm.BarrierForget
	case !b.heldBy(d) || r.Permission != b.permission:
		return fsm.StalePermission
	case r.What == fsm.BarrierReportWritten:
		d.at, d.waits = r.Key.At, false
		m.written(b, fsm.BarrierWritten)
	default:
		b.unknown, b.notBegun = r.What == fsm.BarrierReportUnknown, r.What == fsm.BarrierReportNotBegun
	}
	return fsm.ReportCounted
}

func (m *model) written(b *barrier, result fsm.BarrierResult) {
	b.status, b.result = fsm.BarrierPassing, result
	if result != fsm.BarrierWritten {
		return
	}
	f := m.feeds[b.key.Changefeed]
	if f.status == fsm.ChangefeedIsRemoving {
		return // the changefeed is being removed, so no table is added
	}
	for _, ref := range b.spec.Drop {
		if t := m.live(f, ref); t != nil && before(t.start, b.key.At) {
			m.drop(t)
		}
	}
	m.addAndRename(f, b)
}

func (m *model) addAndRename(f *feed, b *barrier) {
	var adds []fsm.TableSpec
	kept := map[int][]fsm.Span{} // by index in adds
	for _, rename := range b.spec.Rename {
		t := m.live(f, rename.From)
		if t == nil || !before(t.start, b.key.At) {
			continue
		}
		spec := fsm.TableSpec{Schema: rename.To.Schema, Name: rename.To.Name}
		for _, d := range m.spansOf(t.id) {
			if !d.leaving {
				kept[len(adds)] = append(kept[len(adds)], d.span)
			}
			if d.span.Start != "" && !d.leaving {
				spec.SplitKeys = append(spec.SplitKeys, d.span.Start)
			}
		}
		adds = append(adds, spec)
		m.drop(t)
	}
	for i, spec := range append(adds, b.spec.Add...) {
		switch ref := (fsm.TableRef{Schema: spec.Schema, Name: spec.Name}); {
		case m.target(f.sink, ref) != nil:
			continue
		case i < len(adds) && m.level >= fsm.Level2:
			m.lastTable++
			m.tables[m.lastTable] = &table{id: m.lastTable, feed: f.id, ref: ref}
			for _, span := range kept[i] {
				m.newDispatcher(m.lastTable, span, b.key.At)
			}
		default:
			m.addTable(f, spec, b.key.At)
		}
		m.joined(b.key.At)
	}
}

// members returns a barrier's participants.
func (m *model) members(b *barrier) []*dispatcher {
	var out []*dispatcher
	for _, d := range m.dispatchersOf(b.key.Changefeed) {
		if !d.leaving && m.concerns(b, d) {
			out = append(out, d)
		}
	}
	return out
}

// behind returns the dispatchers that may still write rows from before the barrier, including those being removed.
func (m *model) behind(b *barrier) []*dispatcher {
	return slices.DeleteFunc(m.dispatchersOf(b.key.Changefeed), func(d *dispatcher) bool {
		return !m.concerns(b, d) || !before(d.at, reached(b.key))
	})
}

// completed finds a barrier that was written or skipped. A void one was neither.
func (m *model) completed(key fsm.BarrierKey) *barrier {
	if b := m.records[key]; b != nil && b.result != fsm.BarrierVoid {
		return b
	}
	return nil
}

func (m *model) endBarrier(b *barrier, result fsm.BarrierResult) {
	b.status, b.result = fsm.BarrierEnded, result
	delete(m.barriers, b.key)
	m.records[b.key] = b
}

// settle advances all barriers to a fixed point.
func (m *model) settle() {
	for moved := true; moved; {
		moved = false
		for id := fsm.ChangefeedID(1); id <= m.lastFeed; id++ {
			for _, b := range m.barriersOf(id) {
				moved = m.stepBarrier(b) || moved
			}
		}
	}
}

func (m *model) stepBarrier(b *barrier) bool {
	members := m.members(b)
	passed := !slices.ContainsFunc(members, func(d *dispatcher) bool { return before(d.at, b.key.At) })
	switch {
	case b.status == fsm.BarrierInWriting:
		return false
	case b.status == fsm.BarrierPassing:
		blocked := slices.ContainsFunc(members, func(d *dispatcher) bool { return d.at == reached(b.key) })
		if !passed && (blocked || b.result != fsm.BarrierSkipped || m.level < fsm.Level4) {
			return false
		}
		m.endBarrier(b, b.result)
	case len(members) == 0:
		m.endBarrier(b, fsm.BarrierVoid)
	case b.status == fsm.BarrierCollecting && len(m.behind(b)) == 0:
		return m.grant(b, members)
	default:
		return false
	}
	return true
}

// grant gives the permission to the trigger if it takes part, else to the lowest dispatcher that can write.
func (m *model) grant(b *barrier, members []*dispatcher) bool {
	f := m.feeds[b.key.Changefeed]
	if f.status != fsm.ChangefeedRunning {
		return false
	}
	slices.SortFunc(members, func(a, b *dispatcher) int { return cmp.Compare(a.id, b.id) })
	for _, d := range members {
		can := d.phase == fsm.Running && d.waits && d.at == reached(b.key)
		if !can || (withTrigger(&b.spec) && (d.id != f.trigger || !b.triggerSaid)) {
			continue
		}
		b.status, b.unknown, b.notBegun = fsm.BarrierInWriting, false, false
		b.permission++
		b.writer, b.writerEpoch = d.id, d.epoch
		f.granted = later(f.granted, b.key.At)
		onlyCreates := len(b.spec.Add) > 0 && len(b.spec.Drop) == 0 && len(b.spec.Rename) == 0
		if b.key.At.Stage == fsm.StageDDL && !onlyCreates {
			m.altered = append(slices.Clip(m.altered), b.key)
		}
		return true
	}
	return false
}

func (m *model) decide(c *fsm.DecideBarrier) modelVerdict {
	b := m.barriers[c.Key]
	skip := c.Decision == fsm.DecideSkip
	switch {
	case b == nil:
		return reject(fsm.UnknownBarrier)
	case c.Decision < fsm.DecideWritten || c.Decision > fsm.DecideSkip, skip && c.Key.At.Stage != fsm.StageSyncPoint:
		return reject(fsm.Malformed)
	case b.status == fsm.BarrierInWriting:
		return reject(fsm.BarrierWriting)
	case c.Permission != b.permission:
		return reject(fsm.StalePermission)
	case b.status != fsm.BarrierUndecided && (!skip || b.status != fsm.BarrierCollecting):
		return reject(fsm.NotUndecided)
	case skip:
		m.written(b, fsm.BarrierSkipped)
	case c.Decision == fsm.DecideWritten:
		m.written(b, fsm.BarrierWritten)
	default:
		b.status, b.unknown = fsm.BarrierCollecting, false
	}
	return accept()
}

func (m *model) advance(c *fsm.AdvanceCheckpoint) modelVerdict {
	f := m.feeds[c.Changefeed]
	switch {
	case f == nil || f.group != "" || f.run != c.Run || f.status == fsm.ChangefeedIsRemoving:
		return reject(fsm.StaleCheckpoint)
	case !known(c.To):
		return reject(fsm.Malformed)
	case !before(f.watermark, c.To):
		return reject(fsm.StaleCheckpoint)
	}
	byIncarnation := map[fsm.Incarnation]*dispatcher{}
	for _, d := range m.dispatchersOf(f.id) {
		if d.hasRun {
			byIncarnation[d.inc] = d
		}
	}
	for _, d := range inOrder(byIncarnation) {
		_, sum := m.setHash(f.id, d.inc)
		i := slices.IndexFunc(c.Nodes, func(n fsm.NodeMinimum) bool { return n.Incarnation == d.inc })
		switch {
		case i < 0 || c.Nodes[i].SetHash != sum:
			return reject(fsm.StaleCheckpoint)
		case before(c.Nodes[i].Minimum, c.To):
			return reject(fsm.CheckpointTooFar)
		}
	}
	for _, d := range m.dispatchersOf(f.id) {
		if !d.hasRun && before(d.at, c.To) {
			return reject(fsm.CheckpointTooFar)
		}
	}
	for _, b := range m.barriersOf(f.id) {
		if before(reached(b.key), c.To) {
			return reject(fsm.CheckpointTooFar)
		}
	}
	f.watermark, f.advancedAt = c.To, m.index
	return accept()
}
