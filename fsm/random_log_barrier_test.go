package fsm_test

import (
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// ddlInterval is the distance in ts between schema changes. Each is a function of its ts, so all reporters agree on the
// spec.
const ddlInterval = 5

// reportBarriers generates barrier reports, usually from the owner for its dispatchers' next barriers.
func (l *randomLog) reportBarriers() fsm.Command {
	row := l.barrierDispatcher()
	owner, ok := l.state.NodeOf(row.Incarnation)
	if !ok || l.pick(25) == 0 {
		owner.Name = l.nodeName()
		owner.Incarnation = l.incarnation(owner.Name)
	}
	m := &fsm.ReportBarrier{Node: owner.Name, Incarnation: owner.Incarnation}
	m.Reports = append(m.Reports, l.barrierReport(row))
	for other := range l.state.DispatchersOn(owner.Incarnation) {
		if other.ID != row.ID && l.pick(3) == 0 {
			m.Reports = append(m.Reports, l.barrierReport(other))
		}
	}
	if l.pick(6) == 0 {
		m.Reports = append(m.Reports, l.barrierReportAll(row, owner.Incarnation))
	}
	return m
}

// barrierDispatcher picks a dispatcher, half of the time one that an open barrier is waiting for.
func (l *randomLog) barrierDispatcher() fsm.Dispatcher {
	var wanted []fsm.Dispatcher
	for feed := range l.state.Changefeeds() {
		for b := range l.state.Barriers(feed.ID) {
			if row, ok := l.state.Dispatcher(b.Writer); ok && b.Status == fsm.BarrierInWriting {
				wanted = append(wanted, row)
			}
			for row := range l.state.BarrierMissing(b) {
				wanted = append(wanted, row)
			}
		}
	}
	if len(wanted) == 0 || l.pick(2) == 0 {
		return l.someDispatcher()
	}
	return wanted[l.pick(len(wanted))]
}

// barrierReport generates one placement's report.
func (l *randomLog) barrierReport(row fsm.Dispatcher) fsm.BarrierReport {
	t, _ := l.state.Table(row.Table)
	feed, _ := l.state.ChangefeedByID(t.Changefeed)
	r := fsm.BarrierReport{What: fsm.BarrierReportWaiting, Pairs: []fsm.Pair{{Dispatcher: row.ID, Epoch: row.Epoch}}}
	if l.pick(25) == 0 {
		r.Pairs[0].Epoch--
	}
	r.Key, r.Spec = l.nextBarrier(feed, t, row)
	if t.Trigger {
		r.Earlier = row.Position
		if l.pick(12) == 0 {
			r.Earlier.TS += uint64(l.pick(9))
		}
	}
	if b, open := l.state.Barrier(r.Key); open {
		l.adaptToOpen(&r, b, row)
	}
	if l.pick(30) == 0 {
		r.What = fsm.BarrierReportKind(1 + l.pick(6))
	}
	if l.pick(40) == 0 {
		r.Key.Run--
	}
	return r
}

// adaptToOpen fits a report to an open barrier: the holder reports its write, and the others pass once it is written.
func (l *randomLog) adaptToOpen(r *fsm.BarrierReport, b fsm.Barrier, row fsm.Dispatcher) {
	r.Permission = b.Permission
	if l.pick(12) > 0 {
		r.Spec = b.Spec
	} else {
		r.Spec.Statement += " by another version"
	}
	switch {
	case b.Status == fsm.BarrierPassing:
		r.What = fsm.BarrierReportPassed
	case b.Status == fsm.BarrierInWriting && b.Writer == row.ID:
		outcomes := []fsm.BarrierReportKind{
			fsm.BarrierReportWritten, fsm.BarrierReportWritten, fsm.BarrierReportWritten, fsm.BarrierReportNotBegun, fsm.BarrierReportUnknown,
		}
		r.What = outcomes[l.pick(len(outcomes))]
		r.Permission -= uint64(l.pick(20) / 19)
	}
}

// nextBarrier returns the dispatcher's next barrier: an open one, or else the source's next.
func (l *randomLog) nextBarrier(feed fsm.Changefeed, t fsm.Table, row fsm.Dispatcher) (fsm.BarrierKey, fsm.BarrierSpec) {
	for b := range l.state.Barriers(feed.ID) {
		if l.concerns(b.Spec, t) && row.Position.Less(b.Key.At) {
			return b.Key, b.Spec
		}
	}
	key := fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run}
	ts := (row.Position.Max(feed.Watermark).TS/ddlInterval + uint64(l.pick(8)/7)) * ddlInterval
	for range 2 * 8 { // the schema changes repeat with period 8
		key.At = fsm.Position{TS: ts, Stage: fsm.StageDDL}
		if spec := l.ddlAt(ts); row.Position.Less(key.At) && l.concerns(spec, t) {
			return key, spec
		}
		key.At.Stage = fsm.StageSyncPoint
		if feed.SyncPointEvery != 0 && ts%feed.SyncPointEvery == 0 && row.Position.Less(key.At) {
			return key, fsm.SyncPointSpec()
		}
		ts += ddlInterval
	}
	return key, l.ddlAt(ts)
}

// concerns reports whether the table's dispatchers take part in a barrier with the spec. It is written independently of
// fsm.BarrierSpec.Concerns, so that a bug there does not also change the generated reports.
func (l *randomLog) concerns(spec fsm.BarrierSpec, t fsm.Table) bool {
	if t.Trigger {
		return spec.TriggerTakesPart()
	}
	if slices.Contains(spec.Tables, fsm.TableRef{Schema: t.Schema, Name: t.Name}) {
		return true
	}
	return spec.Influence == fsm.InfluenceAll || (spec.Influence == fsm.InfluenceSchema && spec.Schema == t.Schema)
}

// ddlAt returns the schema change of the source at a ts.
func (l *randomLog) ddlAt(ts uint64) fsm.BarrierSpec {
	n := ts / ddlInterval
	name := func(i uint64) fsm.TableRef {
		return fsm.TableRef{Schema: "public", Name: "t" + string(rune('1'+i%randomTables))}
	}
	spec := fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{name(n)}}
	switch n % 8 {
	case 0:
		spec = fsm.BarrierSpec{Influence: fsm.InfluenceSchema, Schema: "public"}
	case 1:
		added := fsm.TableSpec{Schema: "public", Name: name(n / 8).Name, SplitKeys: []string{"k"}}
		spec = fsm.BarrierSpec{Influence: fsm.InfluenceTables, Add: []fsm.TableSpec{added}}
	case 3:
		spec.Rename = []fsm.TableRename{{From: name(n), To: name(n + 1)}}
	case 5:
		spec.Drop = spec.Tables
	case 6:
		spec.Tables = append(spec.Tables, name(n+1))
	case 7:
		spec.Trigger = true
	}
	spec.Statement = fmt.Sprintf("change ddl@%d", ts)
	return spec
}

// barrierReportAll generates a report for the node's whole running set.
func (l *randomLog) barrierReportAll(row fsm.Dispatcher, inc fsm.Incarnation) fsm.BarrierReport {
	r := l.barrierReport(row)
	r.Pairs, r.All = nil, true
	_, r.SetHash = l.state.RunningSet(r.Key.Changefeed, inc)
	r.SetHash += uint64(l.pick(10) / 9)
	for other := range l.state.DispatchersOn(inc) {
		if l.pick(6) == 0 {
			r.Except = append(r.Except, other.ID)
		}
	}
	return r
}

// decide generates a decision, preferring a barrier that needs one.
func (l *randomLog) decide() fsm.Command {
	m := &fsm.DecideBarrier{Decision: fsm.BarrierDecision(1 + l.pick(3))}
	for feed := range l.state.Changefeeds() {
		for b := range l.state.Barriers(feed.ID) {
			if m.Key.Changefeed == 0 || b.Status == fsm.BarrierUndecided || l.pick(3) == 0 {
				m.Key, m.Permission = b.Key, b.Permission
			}
			if b.Status == fsm.BarrierUndecided {
				return m
			}
		}
	}
	m.Permission -= min(m.Permission, uint64(l.pick(20)/19))
	return m
}
