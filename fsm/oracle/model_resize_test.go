package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/scenario"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// The model does no arithmetic on counts. It lists the hashes below 12, which every generated count divides.
type hashes uint16

var counts = []uint32{1, 2, 3, 4, 6}

func hashesOf(number, count uint32) (set hashes) {
	for h := number; h < 12; h += count {
		set |= 1 << h
	}
	return set
}

func (m *model) keysOf(d *dispatcher) fsm.ShardKeys {
	t := m.tables[d.table]
	number, _ := strconv.Atoi(t.ref.Name)
	return fsm.ShardKeys{Number: uint32(number), Count: cmp.Or(t.count, m.feedOf(d).count)}
}

func (m *model) hashesOf(rows ...*dispatcher) (set hashes) {
	for _, d := range rows {
		set |= hashesOf(m.keysOf(d).Number, m.keysOf(d).Count)
	}
	return set
}

// covering returns the shards of a count that meet the set, and all their hashes.
func covering(set hashes, count uint32) (numbers []uint32, all hashes) {
	for n := range count {
		if hashesOf(n, count)&set != 0 {
			numbers, all = append(numbers, n), all|hashesOf(n, count)
		}
	}
	return numbers, all
}

func (m *model) predecessors(rows []*dispatcher, number, count uint32) fsm.Predecessors {
	rows = slices.Clone(rows)
	slices.SortStableFunc(rows, func(a, b *dispatcher) int { return cmp.Compare(m.keysOf(a).Count, m.keysOf(b).Count) })
	var words []string
	for _, d := range rows {
		if m.hashesOf(d)&hashesOf(number, count) != 0 {
			words = append(words, m.keysOf(d).String())
		}
	}
	return fsm.Predecessors(strings.Join(words, " "))
}

func (m *model) subjects(op *operator) []*dispatcher {
	if op.kind == fsm.OpMerge {
		return m.in(op)
	}
	return []*dispatcher{m.dispatchers[op.dispatcher]}
}

// destinations leaves out the targets of a changefeed's split.
func (op *operator) destinations() []fsm.Incarnation {
	if op.count == 0 {
		return []fsm.Incarnation{op.to}
	}
	return slices.DeleteFunc(slices.Clone(op.targets), func(inc fsm.Incarnation) bool { return inc == 0 })
}

func (m *model) supportsResizing(g *feed) bool {
	declared := false
	for _, n := range m.nodes {
		if n.group == g.name && !n.resizable && !n.ended() {
			return false
		}
		declared = declared || (n.group == g.name && n.resizable)
	}
	return declared || g.resized != 0
}

func (m *model) reshard(c *fsm.Reshard) modelVerdict {
	var rows []*dispatcher
	for _, id := range c.Sources {
		if m.dispatchers[id] == nil {
			return reject(fsm.UnknownDispatcher)
		}
		rows = append(rows, m.dispatchers[id])
	}
	slices.SortFunc(rows, func(a, b *dispatcher) int { return cmp.Compare(a.table, b.table) })
	if len(slices.Compact(slices.Clone(rows))) < len(rows) {
		return reject(fsm.Malformed)
	}
	g := m.feedOf(rows[0])
	for _, d := range rows {
		if m.feedOf(d) != g || g.count == 0 {
			return reject(fsm.Malformed)
		}
		if a := m.feedAllows(d, fsm.OpMove); a.reason != fsm.Accepted {
			return a
		}
	}
	switch {
	case g.left > 0 && c.Count != g.resized:
		return reject(fsm.GroupResizing)
	case !m.supportsResizing(g):
		return reject(fsm.ResizeUnsupported)
	}
	for _, d := range rows {
		if a := m.free(d); a.reason != fsm.Accepted {
			return a
		}
	}
	numbers, all := covering(m.hashesOf(rows...), c.Count)
	switch {
	case len(rows) == 1 && rows[0].phase != fsm.Running:
		return reject(fsm.NotRunning)
	case all != m.hashesOf(rows...) || len(rows)+len(numbers) == 2:
		return reject(fsm.Malformed)
	case !m.room(max(len(numbers)-len(rows), 0)):
		return reject(fsm.LimitReached)
	case len(c.Targets) != 0 && len(c.Targets) != len(numbers):
		return reject(fsm.Malformed)
	}
	return m.startReshard(g, rows, numbers, c)
}

func (m *model) bindTargets(rows []*dispatcher, names []fsm.NodeName, children int) ([]fsm.Incarnation, modelVerdict) {
	targets := make([]fsm.Incarnation, children)
	for i := range targets {
		name := m.nameOf(rows[i%len(rows)].inc)
		if len(names) > 0 {
			name = names[i]
		}
		n, a := m.nodes[name], reject(fsm.UnknownNode)
		if n != nil {
			a = m.allows(rows[0], name)
		}
		if a.reason == fsm.Accepted {
			a = m.takes(n)
		}
		if a.reason == fsm.Accepted && m.loadOf(n.inc)+occurrences(targets, n.inc) >= int(m.policy.MaxPlacementsPerNode) {
			a = reject(fsm.LimitReached)
		}
		if a.reason == fsm.Accepted {
			targets[i] = n.inc
		} else if len(names) > 0 && name != "" {
			return nil, a
		}
	}
	return targets, accept()
}

func occurrences(all []fsm.Incarnation, inc fsm.Incarnation) int {
	return len(slices.DeleteFunc(slices.Clone(all), func(other fsm.Incarnation) bool { return other != inc }))
}

func (m *model) startReshard(g *feed, rows []*dispatcher, numbers []uint32, c *fsm.Reshard) modelVerdict {
	targets, a := m.bindTargets(rows, c.Targets, len(numbers))
	if a.reason != fsm.Accepted {
		return a
	}
	op := m.open(&operator{kind: fsm.OpSplit, dispatcher: rows[0].id, count: c.Count, targets: targets})
	allRun, wait := true, uint32(0)
	for _, d := range rows {
		d.slot, allRun = op.id, allRun && d.phase == fsm.Running
		if len(rows) > 1 {
			op.kind, op.sources = fsm.OpMerge, append(op.sources, d.id)
		}
	}
	for i, number := range numbers {
		m.lastDispatcher++
		child := fsm.Child{Dispatcher: m.lastDispatcher, Number: number}
		if n := m.nodeOf(targets[i]); n != nil && n.warmUpMS > 0 && allRun {
			child.Warming, wait = true, max(wait, n.warmUpMS)
		}
		op.children = append(op.children, child)
	}
	g.resized = cmp.Or(g.resized, g.count)
	if wait > 0 {
		op.warming, op.deadline = true, m.timeMS+uint64(wait)
	} else {
		m.stopSubjects(op)
	}
	return modelVerdict{reason: fsm.Accepted, operator: op.id}
}

func (m *model) stopSubjects(op *operator) {
	for _, d := range m.subjects(op) {
		if d.phase == fsm.Running {
			m.enter(d, fsm.Stopping)
		}
	}
	if op.kind == fsm.OpMerge {
		m.mergeIfStopped(op)
	}
}

func (m *model) childWarm(n *node, op *operator, id fsm.DispatcherID) fsm.Reason {
	i := slices.IndexFunc(op.children, func(c fsm.Child) bool { return c.Dispatcher == id && c.Warming })
	if i < 0 || op.targets[i] != n.inc {
		return fsm.ReportInert
	}
	op.children = slices.Clone(op.children)
	op.children[i].Warming = false
	if !slices.ContainsFunc(op.children, func(c fsm.Child) bool { return c.Warming }) {
		m.warmedUp(op)
	}
	return fsm.ReportCounted
}

func (m *model) completeReshard(op *operator) {
	rows := m.subjects(op)
	m.replace(m.feedOf(rows[0]), rows, op.count, op.children)
	for _, child := range op.children {
		op.made = append(op.made, child.Dispatcher)
	}
	m.finish(op, fsm.OpDone)
	for i, id := range op.made {
		if n := m.nodeOf(op.targets[i]); n != nil && n.status == fsm.NodeStatusLive {
			m.place(m.dispatchers[id], n.inc, m.open(&operator{kind: fsm.OpAdd, dispatcher: id, to: n.inc}).id)
		}
	}
}

func (m *model) replace(g *feed, rows []*dispatcher, count uint32, children []fsm.Child) {
	for _, child := range children {
		m.lastTable++
		m.tables[m.lastTable] = &table{
			id: m.lastTable, feed: g.id, ref: fsm.TableRef{Name: fmt.Sprint(child.Number)}, count: count,
			predecessors: m.predecessors(rows, child.Number, count),
		}
		m.dispatchers[child.Dispatcher] = &dispatcher{id: child.Dispatcher, table: m.lastTable, phase: fsm.Absent, phaseMS: m.timeMS}
	}
	for _, d := range rows {
		delete(m.dispatchers, d.id)
		delete(m.tables, d.table)
	}
	if g.left > 0 {
		g.left = uint32(len(m.otherThan(g, count)))
	}
}

func (m *model) otherThan(g *feed, count uint32) []*dispatcher {
	rows := slices.DeleteFunc(m.dispatchersOf(g.id), func(d *dispatcher) bool { return m.keysOf(d).Count == count })
	slices.SortFunc(rows, func(a, b *dispatcher) int { return cmp.Compare(a.table, b.table) })
	return rows
}

func (m *model) resize(g *feed, count uint32) modelVerdict {
	switch {
	case g.count == 0:
		return reject(fsm.Malformed)
	case !m.supportsResizing(g):
		return reject(fsm.ResizeUnsupported)
	case !m.withinLimit(max(int(count)-len(m.dispatchersOf(g.id)), 0)):
		return reject(fsm.LimitReached)
	}
	g.resized, g.left = count, uint32(len(m.otherThan(g, count)))
	for _, op := range inOrder(m.operators) {
		if op.count != 0 && op.count != count && !op.aborting && m.feedOf(m.subjects(op)[0]) == g {
			m.abort(op, fsm.OpCanceled)
		}
	}
	for g.stopped() && m.allAbsent(g) && g.left > 0 {
		rows, numbers := m.step(g, m.otherThan(g, count)[0], count)
		var children []fsm.Child
		for _, number := range numbers {
			m.lastDispatcher++
			children = append(children, fsm.Child{Dispatcher: m.lastDispatcher, Number: number})
		}
		m.replace(g, rows, count, children)
	}
	return accept()
}

// step adds new and old shards in turn until both have the same hashes.
func (m *model) step(g *feed, first *dispatcher, count uint32) (rows []*dispatcher, numbers []uint32) {
	for set := m.hashesOf(first); ; set = m.hashesOf(rows...) {
		numbers, set = covering(set, count)
		rows = slices.DeleteFunc(m.otherThan(g, count), func(d *dispatcher) bool { return m.hashesOf(d)&set == 0 })
		if m.hashesOf(rows...) == set {
			return rows, numbers
		}
	}
}

func (m *model) childOrders(n *node, op *operator, want map[fsm.DispatcherID]*fsm.Order) {
	for i, child := range op.children {
		if rows := m.subjects(op); n.warmUpMS > 0 && op.targets[i] == n.inc && !op.aborting {
			g := m.feedOf(rows[0])
			want[child.Dispatcher] = &fsm.Order{Kind: fsm.OrderWarmUp, Dispatcher: child.Dispatcher, Operator: op.id, Work: fsm.Work{
				Group: g.name, Shard: fmt.Sprint(child.Number), ShardCount: op.count, Predecessors: m.predecessors(rows, child.Number, op.count),
				ChangefeedID: g.id, Run: g.run,
			}}
		}
	}
}

// resizeCommand mostly does what the workers and the scheduler would, so that the other commands meet splits and merges in every phase.
func (w *world) resizeCommand() fsm.Command {
	g, to := w.m.feedNamed("g1"), []fsm.NodeName{"g1/n1", "g1/n3"}[w.pick(2)]
	switch n := w.m.nodes[to]; {
	case g == nil:
		return &fsm.CreateGroup{Name: "g1", Count: 2}
	case g.count == 0 && g.status != fsm.ChangefeedIsRemoving:
		return &fsm.RemoveGroup{Name: "g1"}
	case n == nil || n.ended():
		register := registerAs(to).(*fsm.RegisterNode)
		register.WarmUpMS, register.Resizable = uint32(1000*w.pick(3)), true
		return register
	case !n.resizable && !w.one(4):
		return &fsm.Goodbye{Node: to, Incarnation: n.inc}
	case w.one(12):
		return &fsm.ResizeGroup{Name: "g1", Count: counts[w.pick(len(counts))]}
	case g.stopped() && w.one(6):
		return &fsm.ResumeGroup{Name: "g1"}
	}
	rows := w.m.dispatchersOf(g.id)
	d := rows[w.pick(len(rows))]
	if op := w.m.operators[d.slot]; op != nil && op.warming && op.count != 0 && !w.one(8) {
		i := w.pick(len(op.children))
		return &fsm.ReportPlacements{Node: to, Incarnation: w.incOf(to), Reports: []fsm.PlacementReport{{
			PlacementPosition: fsm.PlacementPosition{Dispatcher: op.children[i].Dispatcher, Epoch: fsm.Epoch(op.id)}, What: fsm.ReportWarm,
		}}}
	}
	switch {
	case d.phase == fsm.Absent && !w.one(6):
		return &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: d.id, To: to}
	case d.slot != 0 && d.phase != fsm.Absent && !w.one(8):
		return &fsm.ReportPlacements{Node: w.m.nameOf(d.inc), Incarnation: d.inc, Reports: []fsm.PlacementReport{{
			PlacementPosition: fsm.PlacementPosition{Dispatcher: d.id, Epoch: d.epoch}, Fatal: w.one(25),
			What: map[bool]fsm.ReportKind{true: fsm.ReportRunning, false: fsm.ReportStopped}[d.phase == fsm.Starting],
		}}}
	case w.one(5):
		return &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: d.id, FromAny: true, To: to}
	default:
		return w.reshardCommand(g, d, to)
	}
}

func (w *world) reshardCommand(g *feed, d *dispatcher, to fsm.NodeName) fsm.Command {
	c := &fsm.Reshard{Sources: []fsm.DispatcherID{d.id}, Count: counts[w.pick(len(counts))]}
	if g.left > 0 && !w.one(8) {
		c.Count = g.resized
	}
	if g.count == 0 || g.status == fsm.ChangefeedIsRemoving || w.m.keysOf(d).Count == c.Count || w.one(10) {
		return c
	}
	rows, numbers := w.m.step(g, d, c.Count)
	c.Sources = nil
	for _, row := range rows {
		c.Sources = append(c.Sources, row.id)
	}
	for range w.pick(2) * len(numbers) {
		c.Targets = append(c.Targets, []fsm.NodeName{to, to, to, "g1/n1", ""}[w.pick(5)])
	}
	return c
}

func TestModelAgreesOnResizing(t *testing.T) {
	reached := map[string]int{}
	for seed := range uint64(testflag.Runs(60)) {
		p := newPair(scenario.Seeded(seed))
		p.w.groups, p.w.resizes = true, true
		for range commands {
			before := p.w.m.clone()
			require.NoError(t, p.step(), "seed %d", seed)
			reached[p.lastReason.String()]++
			for _, op := range before.operators {
				if ended := p.w.m.finished[op.id]; op.count != 0 && ended != nil {
					reached[fmt.Sprint(op.kind, " ", ended.result)]++
					reached[fmt.Sprint("ended by ", p.lastCommand)]++
				}
			}
		}
		require.Equal(t, p.s.Hash(), restored(t, p.s).Hash(), "seed %d", seed)
	}
	t.Log(reached)
	for _, what := range []string{
		"split done", "split failed", "split canceled", "split replaced", "merge done", "merge failed", "merge canceled", "merge replaced",
		"ended by begin-generation", "ended by resize-group", "ended by pause-group", "RESIZE_UNSUPPORTED", "GROUP_RESIZED", "GROUP_RESIZING",
	} {
		assert.NotZero(t, reached[what], what)
	}
}
