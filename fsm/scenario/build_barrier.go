package scenario

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// formatKey formats a barrier's position: ddl@100, sync@100.
func formatKey(at fsm.Position) string {
	return at.Stage.String() + "@" + strconv.FormatUint(at.TS, 10)
}

// key consumes a changefeed and ddl@TS or sync@TS. run= defaults to the current run.
func (a *args) key() fsm.BarrierKey {
	feed, _ := a.world.state.ChangefeedOrGroup(a.word("a changefeed"))
	word := a.word("a barrier, ddl@TS or sync@TS")
	stage, ts, _ := strings.Cut(word, "@")
	at, err := fsm.ParsePosition(ts + "/" + stage)
	if err != nil {
		a.fail("%s: want a barrier, ddl@TS or sync@TS", word)
	}
	return fsm.BarrierKey{Changefeed: feed.ID, Run: a.number("run", feed.Run, 64), At: at}
}

// buildSay builds the barrier report of the verb "say". The epoch, spec, permission, set hash and the trigger's previous position
// default to what a correct node would send.
func buildSay(a *args) fsm.Command {
	l := a.node()
	r := fsm.BarrierReport{What: a.barrierReportKind()}
	r.Key = a.key()
	if a.more() && a.positional[0] == "all" {
		a.word("all")
		r.All = true
		a.reportAll(l, &r)
	} else {
		r.Pairs = a.pairs()
	}
	b, open := a.world.state.Barrier(r.Key)
	if r.What != fsm.BarrierReportWaiting && r.What != fsm.BarrierReportPassed {
		r.Permission = a.number("perm", b.Permission, 64)
	}
	if r.What == fsm.BarrierReportWaiting {
		r.Spec = a.spec(r.Key, b, open)
		r.Earlier = a.position("earlier", a.earlier(r))
	}
	return &fsm.ReportBarrier{Node: l.node, Incarnation: l.inc, Reports: []fsm.BarrierReport{r}}
}

func (a *args) barrierReportKind() fsm.BarrierReportKind {
	w := a.word("waiting, written, passed, not-begun, unknown or already-committed")
	for kind := fsm.BarrierReportWaiting; kind <= fsm.BarrierReportAlreadyCommitted; kind++ {
		if w == kind.String() {
			return kind
		}
	}
	a.fail("%s: want waiting, written, passed, not-begun, unknown or already-committed", w)
	return 0
}

func (a *args) reportAll(l nodeRef, r *fsm.BarrierReport) {
	_, r.SetHash = a.world.state.RunningSet(r.Key.Changefeed, l.inc)
	if w, ok := a.value("hash"); ok {
		if w != "wrong" {
			a.fail("hash=%s: want hash=wrong, or nothing for the right one", w)
		}
		r.SetHash++
	}
	except, _ := a.list("except")
	for _, w := range except {
		r.Except = append(r.Except, a.asDispatcher(w))
	}
}

// earlier returns the trigger's position if the report includes the trigger.
func (a *args) earlier(r fsm.BarrierReport) fsm.Position {
	feed, _ := a.world.state.ChangefeedByID(r.Key.Changefeed)
	for _, p := range r.Pairs {
		if row, ok := a.world.state.Dispatcher(p.Dispatcher); ok && p.Dispatcher == feed.Trigger {
			return row.Position
		}
	}
	return fsm.Position{}
}

// spec consumes a barrier spec. It defaults to the open barrier's spec, or to the fixed spec of a sync point.
func (a *args) spec(key fsm.BarrierKey, b fsm.Barrier, open bool) fsm.BarrierSpec {
	s := fsm.BarrierSpec{Schema: a.text("schema", ""), Trigger: a.boolean("trigger", false), Statement: a.text("sql", "")}
	s.Tables, s.Drop = a.refs("tables"), a.refs("drop")
	renames, _ := a.list("rename")
	for _, w := range renames {
		from, to, ok := strings.Cut(w, ">")
		if !ok {
			a.fail("rename=%s: want FROM>TO", w)
		}
		s.Rename = append(s.Rename, fsm.TableRename{From: a.asRef(from), To: a.asRef(to)})
	}
	s.Add = a.tablesAs("add")
	influence := a.text("influence", "")
	if s.Equal(&fsm.BarrierSpec{}) && influence == "" {
		if open {
			return b.Spec
		}
		if key.At.Stage == fsm.StageSyncPoint {
			return fsm.SyncPointSpec()
		}
	}
	s.Influence = a.influence(influence, s)
	return s
}

// influence parses w, or infers the influence from the spec if w is empty.
func (a *args) influence(w string, s fsm.BarrierSpec) fsm.Influence {
	switch {
	case w == "" && s.Schema != "":
		return fsm.InfluenceSchema
	case w == "":
		return fsm.InfluenceTables
	}
	for i := fsm.InfluenceTables; i <= fsm.InfluenceAll; i++ {
		if w == i.String() {
			return i
		}
	}
	n, err := strconv.ParseUint(w, 10, 8)
	if err != nil {
		a.fail("influence=%s: want tables, schema, all or a number", w)
	}
	return fsm.Influence(n)
}

func (a *args) refs(key string) []fsm.TableRef {
	words, _ := a.list(key)
	var refs []fsm.TableRef
	for _, w := range words {
		refs = append(refs, a.asRef(w))
	}
	return refs
}

func (a *args) asRef(w string) fsm.TableRef {
	schema, name, ok := strings.Cut(w, ".")
	if !ok {
		a.fail("%s: want SCHEMA.NAME", w)
	}
	return fsm.TableRef{Schema: schema, Name: name}
}

func buildDecide(a *args) fsm.Command {
	m := &fsm.DecideBarrier{Key: a.key()}
	b, _ := a.world.state.Barrier(m.Key)
	m.Permission = a.number("perm", b.Permission, 64)
	w := a.word("written, write-again, skip or a number")
	for d := fsm.DecideWritten; d <= fsm.DecideSkip; d++ {
		if w == d.String() {
			m.Decision = d
			return m
		}
	}
	n, err := strconv.ParseUint(w, 10, 8)
	if err != nil {
		a.fail("%s: want written, write-again, skip or a number", w)
	}
	m.Decision = fsm.BarrierDecision(n)
	return m
}

// buildCheckpoint takes the set hashes from the state, and corrupts those of the nodes listed in wrong=.
func buildCheckpoint(a *args) fsm.Command {
	feed, _ := a.world.state.ChangefeedOrGroup(a.word("a changefeed"))
	m := &fsm.AdvanceCheckpoint{
		Changefeed: feed.ID, Run: a.number("run", feed.Run, 64), To: a.position("to", fsm.Position{}),
	}
	wrong, _ := a.list("wrong")
	minimum := func(inc fsm.Incarnation, w string) {
		_, hash := a.world.state.RunningSet(feed.ID, inc)
		n, _ := a.world.state.NodeOf(inc)
		if slices.Contains(wrong, string(n.Name)) {
			hash++
		}
		m.Nodes = append(m.Nodes, fsm.NodeMinimum{Incarnation: inc, SetHash: hash, Minimum: a.asPosition(w)})
	}
	if w, ok := a.value("*"); ok {
		for inc := range a.world.state.RunningIncarnations(feed.ID) {
			minimum(inc, w)
		}
	}
	for _, p := range a.keys {
		minimum(a.asNode(p.key).inc, p.value)
	}
	a.keys = nil
	slices.SortFunc(m.Nodes, func(x, y fsm.NodeMinimum) int { return cmp.Compare(x.Incarnation, y.Incarnation) })
	return m
}
