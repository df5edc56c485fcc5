package oracle

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/fsm"
)

func (m *model) feedNamed(name string) *feed {
	for _, f := range m.feeds {
		if f.name == name {
			return f
		}
	}
	return nil
}

// wanted finds a changefeed that is not being removed.
func (m *model) wanted(name string) (*feed, modelVerdict) {
	f := m.feedNamed(name)
	switch {
	case f == nil || f.group != "":
		return nil, reject(fsm.UnknownChangefeed)
	case f.status == fsm.ChangefeedIsRemoving:
		return nil, reject(fsm.ChangefeedRemoving)
	default:
		return f, accept()
	}
}

func (m *model) stoppedReason(f *feed) fsm.Reason {
	if f.status == fsm.ChangefeedIsFailed {
		return fsm.ChangefeedFailed
	}
	if f.group != "" {
		return fsm.GroupPaused
	}
	return fsm.ChangefeedPaused
}

func (m *model) tablesOf(id fsm.ChangefeedID) []*table {
	var out []*table
	for _, t := range inOrder(m.tables) {
		if t.feed == id {
			out = append(out, t)
		}
	}
	return out
}

// spansOf lists a table's dispatchers in key order.
func (m *model) spansOf(id fsm.TableID) []*dispatcher {
	var out []*dispatcher
	for _, d := range inOrder(m.dispatchers) {
		if d.table == id {
			out = append(out, d)
		}
	}
	slices.SortStableFunc(out, func(a, b *dispatcher) int { return cmp.Compare(a.span.Start, b.span.Start) })
	return out
}

func (m *model) dispatchersOf(id fsm.ChangefeedID) []*dispatcher {
	var out []*dispatcher
	for _, t := range m.tablesOf(id) {
		out = append(out, m.spansOf(t.id)...)
	}
	return out
}

func (m *model) feedOf(d *dispatcher) *feed { return m.feeds[m.tables[d.table].feed] }

func (m *model) create(c *fsm.CreateChangefeed) modelVerdict {
	if c.Name == "" || c.Source == "" || c.Sink == "" || (!c.SinkFenced && c.SinkMaxWriteMS == 0) || !known(c.Start) {
		return reject(fsm.Malformed)
	}
	if old := m.feedNamed(c.Name); old != nil {
		return old.nameTaken()
	}
	if a := m.mayAdd(c.Sink, c.Tables, true); a.reason != fsm.Accepted {
		return a
	}
	m.lastFeed++
	m.lastRun++
	f := &feed{
		id: m.lastFeed, name: c.Name, sink: c.Sink, source: c.Source, status: fsm.ChangefeedRunning, run: m.lastRun,
		every: c.SyncPointEvery, after: c.Start, watermark: c.Start, fenced: c.SinkFenced, maxWrite: c.SinkMaxWriteMS, statusAt: m.index,
		advancedAt: m.index,
	}
	m.feeds[f.id] = f
	for _, spec := range c.Tables {
		m.addTable(f, spec, c.Start)
	}
	m.lastTable++
	m.tables[m.lastTable] = &table{id: m.lastTable, feed: f.id, trigger: true}
	f.trigger = m.newDispatcher(m.lastTable, fsm.Span{}, c.Start).id
	return accept()
}

// newDispatcher creates an absent dispatcher.
func (m *model) newDispatcher(t fsm.TableID, span fsm.Span, at fsm.Position) *dispatcher {
	m.lastDispatcher++
	d := &dispatcher{id: m.lastDispatcher, table: t, span: span, at: at, phase: fsm.Absent, phaseMS: m.timeMS}
	m.dispatchers[d.id] = d
	return d
}

func (m *model) addTable(f *feed, spec fsm.TableSpec, at fsm.Position) {
	m.lastTable++
	m.tables[m.lastTable] = &table{id: m.lastTable, feed: f.id, ref: fsm.TableRef{Schema: spec.Schema, Name: spec.Name}}
	bounds := append(append([]string{""}, spec.SplitKeys...), "")
	for i := range len(bounds) - 1 {
		m.newDispatcher(m.lastTable, fsm.Span{Start: bounds[i], End: bounds[i+1]}, at)
	}
}

// target is the live table, of any changefeed, that replicates into a table of the sink.
func (m *model) target(sink string, ref fsm.TableRef) *table {
	for _, t := range m.tables {
		if !t.trigger && !t.dropping && t.ref == ref && m.feeds[t.feed].sink == sink {
			return t
		}
	}
	return nil
}

// live returns the changefeed's table with this name, unless it is being dropped.
func (m *model) live(f *feed, ref fsm.TableRef) *table {
	if t := m.target(f.sink, ref); t != nil && t.feed == f.id {
		return t
	}
	return nil
}

func wellFormed(specs []fsm.TableSpec, i int) bool {
	spec := specs[i]
	for j, key := range spec.SplitKeys {
		if key == "" || (j > 0 && key <= spec.SplitKeys[j-1]) {
			return false
		}
	}
	for _, other := range specs[:i] {
		if other.Schema == spec.Schema && other.Name == spec.Name {
			return false
		}
	}
	return spec.Name != ""
}

func (m *model) mayAdd(sink string, specs []fsm.TableSpec, trigger bool) modelVerdict {
	count := 0
	if trigger && m.level >= fsm.Level2 {
		count++
	}
	for i, spec := range specs {
		if !wellFormed(specs, i) {
			return reject(fsm.Malformed)
		}
		if m.target(sink, fsm.TableRef{Schema: spec.Schema, Name: spec.Name}) != nil {
			return reject(fsm.TableExists)
		}
		count += 1 + len(spec.SplitKeys)
	}
	if !m.withinLimit(count) {
		return reject(fsm.LimitReached)
	}
	return accept()
}

func (m *model) addTables(c *fsm.AddTables) modelVerdict {
	if len(c.Tables) == 0 || !known(c.Start) {
		return reject(fsm.Malformed)
	}
	f, a := m.wanted(c.Changefeed)
	if f == nil {
		return a
	}
	if a := m.mayAdd(f.sink, c.Tables, false); a.reason != fsm.Accepted {
		return a
	}
	earliest := later(f.watermark, f.granted)
	if c.Start != (fsm.Position{}) && before(c.Start, earliest) {
		return reject(fsm.StartTooOld)
	}
	for _, spec := range c.Tables {
		if m.level >= fsm.Level4 && m.isBeingChanged(f, spec) {
			return reject(fsm.BarrierWriting)
		}
	}
	for _, spec := range c.Tables {
		m.addTable(f, spec, later(c.Start, earliest))
		m.joined(later(c.Start, earliest))
	}
	return a
}

func (m *model) dropTables(c *fsm.DropTables) modelVerdict {
	if len(c.Tables) == 0 {
		return reject(fsm.Malformed)
	}
	f, a := m.wanted(c.Changefeed)
	if f == nil {
		return a
	}
	for _, ref := range c.Tables {
		if m.live(f, ref) == nil {
			return reject(fsm.UnknownTable)
		}
	}
	for _, ref := range c.Tables {
		if t := m.live(f, ref); t != nil {
			m.drop(t)
		}
	}
	return a
}

// drop deletes a table's unplaced dispatchers, and starts removals of the others.
func (m *model) drop(t *table) {
	t.dropping = true
	for _, d := range m.spansOf(t.id) {
		if now := m.dispatchers[d.id]; now != nil {
			m.removal(now, true)
		}
	}
	m.sweep(t.id)
}

// sweep deletes a dropped table after its last dispatcher, and continues its changefeed's removal.
func (m *model) sweep(id fsm.TableID) {
	t := m.tables[id]
	if t == nil || !t.dropping || len(m.spansOf(id)) > 0 {
		return
	}
	delete(m.tables, id)
	if f := m.feeds[t.feed]; f.status == fsm.ChangefeedIsRemoving {
		m.removeRest(f)
	}
}

// removeRest removes the trigger after the last table, and then the changefeed.
func (m *model) removeRest(f *feed) {
	switch left := m.tablesOf(f.id); {
	case len(left) == 0:
		delete(m.feeds, f.id)
	case len(left) == 1 && left[0].trigger && !left[0].dropping:
		m.drop(left[0])
	}
}

func (m *model) remove(c *fsm.RemoveChangefeed) modelVerdict {
	f, a := m.wanted(c.Name)
	if f == nil {
		return a
	}
	return m.removeFeed(f)
}

func (m *model) removeFeed(f *feed) modelVerdict {
	f.status, f.statusAt = fsm.ChangefeedIsRemoving, m.index
	for _, t := range m.tablesOf(f.id) {
		if !t.trigger && !t.dropping {
			m.drop(t)
		}
	}
	m.removeRest(f)
	return accept()
}

func (m *model) pause(c *fsm.PauseChangefeed) modelVerdict {
	f, a := m.wanted(c.Name)
	if f == nil {
		return a
	}
	return m.pauseFeed(f)
}

func (m *model) pauseFeed(f *feed) modelVerdict {
	if f.stopped() {
		return reject(m.stoppedReason(f))
	}
	f.status, f.statusAt = fsm.ChangefeedIsPaused, m.index
	m.stopAll(f)
	return accept()
}

// stopAll stops all dispatchers and cancels all operators except removals.
func (m *model) stopAll(f *feed) {
	for _, d := range m.dispatchersOf(f.id) {
		d = m.dispatchers[d.id]
		if d == nil {
			continue
		}
		op := m.operators[d.slot]
		switch {
		case d.phase == fsm.Running:
			if op != nil {
				m.abort(op, fsm.OpCanceled)
			}
			stop := m.open(&operator{kind: fsm.OpStop, dispatcher: d.id})
			d.slot = stop.id
			m.enter(d, fsm.Stopping)
		case op != nil && !op.aborting && op.kind != fsm.OpRemove && op.kind != fsm.OpStop:
			m.abort(op, fsm.OpCanceled)
		}
	}
}

// fail marks a running changefeed as failed and stops it.
func (m *model) fail(f *feed, by fsm.DispatcherID) {
	if f.status == fsm.ChangefeedRunning {
		f.status, f.statusAt, f.failedBy = fsm.ChangefeedIsFailed, m.index, by
		m.stopAll(f)
	}
}

func (m *model) allAbsent(f *feed) bool {
	for _, d := range m.dispatchersOf(f.id) {
		if d.phase != fsm.Absent {
			return false
		}
	}
	return true
}

func (m *model) resume(c *fsm.ResumeChangefeed) modelVerdict {
	f, a := m.wanted(c.Name)
	switch {
	case f == nil:
		return a
	case !f.stopped():
		return reject(fsm.ChangefeedNotPaused)
	case c.HasFrom && (!known(c.From) || before(f.watermark, c.From)):
		return reject(fsm.Malformed)
	}
	if c.HasFrom && before(c.From, f.watermark) {
		switch {
		case !c.Force:
			return reject(fsm.StartTooOld)
		case !m.allAbsent(f):
			return reject(fsm.ChangefeedStopping)
		}
		for _, key := range m.altered {
			if m.level >= fsm.Level2 && key.Changefeed == f.id && before(c.From, key.At) {
				return reject(fsm.RewindAcrossDDL)
			}
		}
		m.rewindFeed(f, c.From)
	}
	if d := m.dispatchers[f.failedBy]; d != nil {
		d.failures = 0
	}
	f.status, f.statusAt, f.failedBy = fsm.ChangefeedRunning, m.index, 0
	return a
}

// rewindFeed starts a new run.
func (m *model) rewindFeed(f *feed, from fsm.Position) {
	for _, b := range m.barriersOf(f.id) {
		m.endBarrier(b, fsm.BarrierVoid)
	}
	for _, t := range m.tables {
		notReached := before(later(f.watermark, f.granted), t.start) && from.Stage != fsm.StageNone
		if t.feed == f.id && before(from, t.start) && !notReached {
			t.start = from
		}
	}
	for _, d := range m.dispatchersOf(f.id) {
		d.at = later(from, m.tables[d.table].start)
	}
	m.lastRun++
	f.run, f.watermark, f.after, f.advancedAt = m.lastRun, from, from, m.index
	f.chain, f.granted = fsm.Position{}, fsm.Position{}
}

func (m *model) replaceSink(c *fsm.ReplaceSink) modelVerdict {
	if m.level < fsm.Level4 {
		return reject(fsm.FeatureLevel)
	}
	f, _ := m.wanted(c.Update.Name)
	switch {
	case f == nil || !f.stopped() || !m.allAbsent(f):
		return m.update(&c.Update) // it is rejected
	case c.StatusAt != f.statusAt:
		return reject(fsm.ChangefeedNotPaused)
	}
	for _, t := range m.tablesOf(f.id) {
		if other := m.target(c.Sink, t.ref); other != nil && other != t {
			return reject(fsm.TableExists)
		}
	}
	f.sink = c.Sink
	return m.update(&c.Update)
}

func (m *model) update(c *fsm.UpdateChangefeed) modelVerdict {
	f, a := m.wanted(c.Name)
	switch {
	case f == nil:
		return a
	case !f.stopped():
		return reject(fsm.ChangefeedNotPaused)
	case !m.allAbsent(f):
		return reject(fsm.ChangefeedStopping)
	}
	if c.Source != "" {
		f.source = c.Source
	}
	if !c.HasSyncPoints || c.SyncPointEvery == f.every {
		return a
	}
	for _, b := range m.barriersOf(f.id) {
		if b.key.At.Stage == fsm.StageSyncPoint {
			m.endBarrier(b, cmp.Or(b.result, fsm.BarrierVoid))
		}
	}
	if t := m.dispatchers[f.trigger]; before(t.at, f.chain) {
		f.chain = t.at
	}
	f.every, f.after = c.SyncPointEvery, f.watermark
	for _, d := range m.dispatchersOf(f.id) {
		f.after = later(f.after, d.at)
	}
	return a
}
