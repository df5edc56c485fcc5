package fsm_test

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// identityLog has the schema changes and reconciliations of the changefeed app, whose source gives its tables ids.
type identityLog struct {
	*pinnedLog
	lastTS uint64
	// replaces makes every traced transaction give the name of a replicated table to another, which random traces rarely do.
	replaces bool
}

func tableIdentityLog(seed uint64, level uint32) []fsm.Entry {
	return recordIdentities(seed, level, false)
}

func tableReplacementLog(seed uint64, level uint32) []fsm.Entry {
	return recordIdentities(seed, level, true)
}

// recordIdentities upgrades half of its logs with tables that level 4 has left without ids.
func recordIdentities(seed uint64, level uint32, replaces bool) []fsm.Entry {
	l := &identityLog{pinnedLog: newPinnedLog(seed, fsm.Level4+uint32(seed%2), level), lastTS: 10, replaces: replaces}
	r, source := l.groupLog, "postgres://db/app"
	if replaces && seed%3 == 0 { // a table that is dropped and created again must stay all the same
		source += "?new_tables=ignore"
	}
	l.do(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: 1, Protocol: 1},
		&fsm.CreateChangefeed{
			Name: "app", Source: source, Sink: "sqlite:/app", SinkFenced: true, Start: fsm.At(10),
			Tables: []fsm.TableSpec{{Schema: "public", Name: "x"}, {Schema: "public", Name: "p1", SplitKeys: []string{"m"}}},
			Scope:  oneOf(r, fsm.Scope{}, fsm.Scope{Include: "public.p*"}, fsm.Scope{Include: "public.p*\x00public.y"}, fsm.Scope{Include: "public.*", Exclude: "public.z"}),
		},
		// A table of app cannot get the name that this changefeed writes to.
		&fsm.CreateChangefeed{
			Name: "other", Source: "postgres://db/other", Sink: "sqlite:/app", SinkFenced: true, Start: fsm.At(10),
			Tables: []fsm.TableSpec{{Schema: "public", Name: "pother"}},
		})
	for step := range 40 {
		if step == 4 {
			l.upgrade()
		}
		if l.pick(2) == 0 {
			l.migrate()
		} else {
			l.do(l.tableCommand())
		}
		if l.pick(30) == 0 {
			l.restart()
		}
	}
	return l.entries
}

func (l *identityLog) feed() fsm.Changefeed {
	feed, _ := l.state.Changefeed("app")
	return feed
}

func (l *identityLog) name() fsm.TableRef {
	r := l.groupLog
	return publicTable(usually(r, oneOf(r, "x", "y", "z", "p1", "p2", "p3"), "pother", "weir_own"))
}

func (l *identityLog) sourceID() fsm.SourceID { return fsm.SourceID(l.pick(9)) }

func (l *identityLog) table() fsm.Table {
	return oneOf(l.groupLog, slices.Collect(l.state.Tables(l.feed().ID))...)
}

// outsider usually returns one that the changefeed has, if it has any.
func (l *identityLog) outsider() fsm.Outsider {
	return oneOf(l.groupLog, append(l.feed().Catalog.Outsiders.All(), fsm.Outsider{ID: l.sourceID()})...)
}

func (l *identityLog) tableCommand() fsm.Command {
	r, feed, name := l.groupLog, l.feed(), l.name()
	switch l.pick(8) {
	case 0:
		return &fsm.AddTables{
			Changefeed: "app", Start: fsm.At(l.lastTS + oneOf[uint64](r, 1, 15)), Tables: []fsm.TableSpec{{Schema: name.Schema, Name: name.Name}},
			Scope: oneOf(r, fsm.Scope{}, fsm.Scope{}, fsm.Scope{Include: "public.p*"}),
		}
	case 1:
		return &fsm.DropTables{Changefeed: "app", Tables: []fsm.TableRef{name}}
	case 2:
		return &fsm.RecordStamps{
			ID: feed.ID, Run: usually(r, feed.Run, 0), Cursor: oneOf(r, "", "cursor"),
			RepairedAt: fsm.Position{TS: uint64(l.pick(200)), Stage: usually[fsm.Stage](r, 0, 200)},
			Stamps:     []fsm.TableStamp{{Table: l.table().ID, Stamp: fsm.Stamp{File: uint32(l.pick(3)), ReplicaFile: 2, Spelling: 3, Unlogged: 4, Filled: true}}},
		}
	default:
		return l.reconciliation()
	}
}

func (l *identityLog) reconciliation() fsm.Command {
	r, feed := l.groupLog, l.feed()
	m := &fsm.ReconcileTables{
		ID: feed.ID, Run: usually(r, feed.Run, 0), AsOf: fsm.At(usually(r, l.lastTS+1, l.lastTS-5, l.lastTS+15)), Origin: oneOf(r, "a", "b"),
		Forget: l.pick(25) == 0, Surveyed: l.pick(2) == 0,
		Scope: usually(r, feed.Scope, fsm.Scope{Include: "old.*"}), Source: usually(r, feed.Source, "postgres://old/app"),
	}
	for range l.pick(4) {
		m.Bind = append(m.Bind, fsm.TableBinding{Table: l.table().ID, ID: l.sourceID()})
	}
	if l.pick(3) == 0 {
		m.Displace = []fsm.TableID{l.table().ID}
	}
	if l.pick(2) == 0 {
		m.Join = []fsm.TableMove{{ID: l.outsider().ID, To: l.name()}}
	}
	if l.pick(3) == 0 {
		m.Outsiders = []fsm.Outsider{{ID: l.outsider().ID, Standing: fsm.Standing(l.pick(7)), Name: l.name()}}
	}
	return m
}

// restart pauses and resumes the changefeed, perhaps with another source or with a rewind.
func (l *identityLog) restart() {
	r := l.groupLog
	l.do(&fsm.PauseChangefeed{Name: "app"})
	l.obey(100)
	l.do(&fsm.UpdateChangefeed{Name: "app", Source: oneOf(r, "postgres://db/app", "postgres://standby/app")})
	l.lastTS += 20
	l.do(&fsm.ResumeChangefeed{Name: "app", HasFrom: true, From: fsm.Position{TS: l.lastTS}, Recopy: l.pick(2) == 0})
}

// spec describes a transaction that creates, drops, renames or only observes some tables. Some specs have effects by name
// instead of traces, as those from agents of release 0.3.0 do.
func (l *identityLog) spec() fsm.BarrierSpec {
	r := l.groupLog
	spec := fsm.BarrierSpec{Influence: fsm.InfluenceTables, Trigger: true}
	place := func(name fsm.TableRef) uint32 {
		if !slices.Contains(spec.Tables, name) {
			spec.Tables = append(spec.Tables, name)
		}
		return uint32(slices.Index(spec.Tables, name) + 1)
	}
	traced, vacated := l.state.Meta().Level >= fsm.Level5 && l.pick(8) > 0, l.name()
	if traced && l.replaces {
		t := l.table()
		name := publicTable(t.Name)
		if t.Trigger {
			name = l.name()
		}
		spec.Traces = []fsm.TableTrace{
			{ID: t.Identity.ID, From: place(name), To: oneOf(r, 0, place(l.name()))},
			{ID: oneOf(r, l.outsider().ID, fsm.SourceID(l.lastTS)), From: oneOf(r, 0, place(l.name())), To: place(name)},
		}
		return spec
	}
	for range 1 + l.pick(3) {
		id, from, to := l.outsider().ID, l.name(), oneOf(r, l.name(), vacated)
		if t := l.table(); !t.Trigger && l.pick(2) == 0 {
			id, from = usually(r, t.Identity.ID, l.sourceID()), usually(r, publicTable(t.Name), from)
		}
		vacated = from
		trace := fsm.TableTrace{ID: id, From: place(from), To: place(to)}
		switch l.pick(6) {
		case 0:
			trace.From = 0
		case 1:
			trace.To = 0
		case 2:
			trace.From, trace.Observed = trace.To, true
		}
		if !traced {
			spec.Rename = []fsm.TableRename{{From: from, To: to}}
			break
		}
		spec.Traces = append(spec.Traces, trace)
	}
	return spec
}

// migrate runs all dispatchers, and takes them through a barrier. Other commands sometimes arrive while it is open.
func (l *identityLog) migrate() {
	for range 2 {
		for _, row := range slices.Collect(l.state.Dispatchers()) {
			if row.Phase == fsm.Absent && row.Slot == 0 {
				l.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "n1"})
			}
		}
		l.obey(100)
	}
	l.lastTS += 10
	feed, spec := l.feed(), l.spec()
	node, _ := l.state.Node("n1")
	key := fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: l.lastTS, Stage: fsm.StageDDL}}
	var waiting []fsm.Pair
	for row := range l.state.Dispatchers() {
		t, _ := l.state.Table(row.Table)
		if t.Changefeed == feed.ID && (t.Trigger || slices.Contains(spec.Tables, publicTable(t.Name))) && row.Position.Less(key.At) {
			waiting = append(waiting, fsm.Pair{Dispatcher: row.ID, Epoch: row.Epoch})
		}
	}
	send := func(r fsm.BarrierReport) {
		r.Key = key
		l.do(&fsm.ReportBarrier{Node: node.Name, Incarnation: node.Incarnation, Reports: []fsm.BarrierReport{r}})
	}
	if len(spec.Traces) > 0 && l.pick(20) == 0 {
		invalid := spec
		invalid.Traces = []fsm.TableTrace{{ID: 1, To: uint32(len(spec.Tables) + 1)}}
		send(fsm.BarrierReport{What: fsm.BarrierReportWaiting, Pairs: waiting, Spec: invalid, Earlier: feed.Chain.Max(feed.Start)})
	}
	send(fsm.BarrierReport{What: fsm.BarrierReportWaiting, Pairs: waiting, Spec: spec, Earlier: feed.Chain.Max(feed.Start)})
	if l.pick(8) == 0 {
		l.do(l.tableCommand())
	}
	for _, order := range slices.Collect(l.state.BarrierOrders(node.Incarnation)) {
		send(fsm.BarrierReport{What: fsm.BarrierReportWritten, Pairs: order.Pairs, Permission: order.Permission})
	}
	send(fsm.BarrierReport{What: fsm.BarrierReportPassed, Pairs: waiting})
}
