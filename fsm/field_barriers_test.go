package fsm_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// barrierCluster is a cluster with a running changefeed and helpers for barriers.
type barrierCluster struct {
	*cluster
	trigger fsm.DispatcherID
}

// newBarrierCluster runs the trigger on n3 and the spans of public.a alternately on n1 and n2, from position 10.
func newBarrierCluster(tb testing.TB, spans int) *barrierCluster {
	tb.Helper()
	e := &barrierCluster{cluster: newCluster(tb, spans)}
	e.trigger = e.feed().Trigger
	e.runs(e.trigger, "n3")
	for d := range fsm.DispatcherID(spans) {
		e.runs(d+1, fsm.NodeName(fmt.Sprintf("n%d", 1+d%2)))
	}
	return e
}

func (e *barrierCluster) feed() fsm.Changefeed {
	feed, _ := e.s.Changefeed("shop")
	return feed
}

func (e *barrierCluster) ddl(ts uint64) fsm.BarrierKey {
	return fsm.BarrierKey{Changefeed: e.feed().ID, Run: e.feed().Run, At: fsm.Position{TS: ts, Stage: fsm.StageDDL}}
}

func (e *barrierCluster) sync(ts uint64) fsm.BarrierKey {
	return fsm.BarrierKey{Changefeed: e.feed().ID, Run: e.feed().Run, At: fsm.At(ts)}
}

// alter is a change of public.a that the trigger writes; truncating is the same without the trigger.
func alter() fsm.BarrierSpec {
	return fsm.BarrierSpec{
		Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Schema: "public", Name: "a"}}, Trigger: true, Statement: "alter",
	}
}

func truncating() fsm.BarrierSpec {
	return fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Schema: "public", Name: "a"}}, Statement: "truncate"}
}

// reports sends a node's barrier report about one placement.
func (e *barrierCluster) reports(n fsm.NodeName, p fsm.Pair, r fsm.BarrierReport) fsm.Reason {
	e.t.Helper()
	r.Pairs = []fsm.Pair{p}
	v := e.ok(&fsm.ReportBarrier{Node: n, Incarnation: e.inc(n), Reports: []fsm.BarrierReport{r}})
	require.Len(e.t, v.Reports, 1)
	return v.Reports[0]
}

// reportAsOwner sends the owner's barrier report about its current placement.
func (e *barrierCluster) reportAsOwner(d fsm.DispatcherID, r fsm.BarrierReport) fsm.Reason {
	e.t.Helper()
	row := e.row(d)
	owner, ok := e.s.NodeOf(row.Incarnation)
	require.True(e.t, ok, "dispatcher %d has no owner", d)
	return e.reports(owner.Name, fsm.Pair{Dispatcher: d, Epoch: row.Epoch}, r)
}

func (e *barrierCluster) waits(d fsm.DispatcherID, key fsm.BarrierKey, spec fsm.BarrierSpec) fsm.Reason {
	e.t.Helper()
	r := fsm.BarrierReport{Key: key, What: fsm.BarrierReportWaiting, Spec: spec}
	if d == e.trigger {
		r.Earlier = e.feed().Chain
		if r.Earlier == (fsm.Position{}) {
			r.Earlier = e.row(d).Position
		}
	}
	return e.reportAsOwner(d, r)
}

func (e *barrierCluster) passes(d fsm.DispatcherID, key fsm.BarrierKey) fsm.Reason {
	e.t.Helper()
	return e.reportAsOwner(d, fsm.BarrierReport{Key: key, What: fsm.BarrierReportPassed})
}

// writes reports "written" from the permission holder.
func (e *barrierCluster) writes(key fsm.BarrierKey) fsm.Reason {
	e.t.Helper()
	b, open := e.s.Barrier(key)
	require.True(e.t, open)
	require.Equal(e.t, fsm.BarrierInWriting, b.Status)
	return e.reportAsOwner(b.Writer, fsm.BarrierReport{Key: key, What: fsm.BarrierReportWritten, Permission: b.Permission})
}

// status returns the barrier's status, or zero if it is not open.
func (e *barrierCluster) status(key fsm.BarrierKey) fsm.BarrierStatus {
	b, _ := e.s.Barrier(key)
	return b.Status
}

// writeOrders counts the write orders.
func (e *barrierCluster) writeOrders(key fsm.BarrierKey) int {
	writers := 0
	for n := range e.s.Nodes() {
		for o := range e.s.BarrierOrders(n.Incarnation) {
			if o.Key == key && o.Action == fsm.ActionWrite {
				writers++
			}
		}
	}
	return writers
}

// passOrders lists the placements with a pass order.
func (e *barrierCluster) passOrders(key fsm.BarrierKey) []fsm.DispatcherID {
	var ids []fsm.DispatcherID
	for n := range e.s.Nodes() {
		for o := range e.s.BarrierOrders(n.Incarnation) {
			if o.Key == key && o.Action == fsm.ActionPass {
				for _, p := range o.Pairs {
					ids = append(ids, p.Dispatcher)
				}
			}
		}
	}
	return ids
}

// passAll ends the barrier by reporting "passed" for every pass order.
func (e *barrierCluster) passAll(key fsm.BarrierKey) {
	e.t.Helper()
	for _, d := range e.passOrders(key) {
		require.Equal(e.t, fsm.ReportCounted, e.passes(d, key))
	}
	require.Zero(e.t, e.status(key), "the barrier has ended")
	record, known := e.s.BarrierRecord(key)
	require.True(e.t, known)
	require.Equal(e.t, fsm.BarrierWritten, record.Result)
}

// advance proposes a watermark with each node's minimum, as the leader does.
func (e *barrierCluster) advance(to fsm.Position, minimum func(fsm.NodeName) fsm.Position) fsm.Verdict {
	e.t.Helper()
	m := &fsm.AdvanceCheckpoint{Changefeed: e.feed().ID, Run: e.feed().Run, To: to, Nodes: e.minima(minimum)}
	return e.do(m)
}

func (e *barrierCluster) minima(minimum func(fsm.NodeName) fsm.Position) []fsm.NodeMinimum {
	var nodes []fsm.NodeMinimum
	for inc := range e.s.RunningIncarnations(e.feed().ID) {
		n, _ := e.s.NodeOf(inc)
		_, hash := e.s.RunningSet(e.feed().ID, inc)
		nodes = append(nodes, fsm.NodeMinimum{Incarnation: inc, SetHash: hash, Minimum: minimum(n.Name)})
	}
	return nodes
}

func everywhere(at fsm.Position) func(fsm.NodeName) fsm.Position {
	return func(fsm.NodeName) fsm.Position { return at }
}

// A heartbeat that predates a dispatcher, or covers another set, must not advance the watermark past that dispatcher.
func TestField_B16_WatermarkDoesNotPassANewDispatcher(t *testing.T) {
	e := newBarrierCluster(t, 2)
	require.True(t, e.advance(fsm.At(100), everywhere(fsm.At(120))).OK())
	old := e.minima(everywhere(fsm.At(200)))
	e.ok(&fsm.AddTables{Changefeed: "shop", Start: fsm.At(150), Tables: []fsm.TableSpec{{Schema: "public", Name: "b"}}})
	added := e.s.Meta().LastDispatcher
	late := &fsm.AdvanceCheckpoint{Changefeed: e.feed().ID, Run: e.feed().Run, To: fsm.At(200), Nodes: old}
	for range 2 {
		v := e.do(late)
		require.Equal(t, fsm.CheckpointTooFar, v.Reason, "it exists from the moment it is admitted")
		require.Equal(t, added, v.Facts.Dispatcher, "the verdict names the dispatcher")
		require.Equal(t, fsm.At(150), v.Facts.At)
		e.restart()
	}
	require.True(t, e.advance(fsm.At(150), everywhere(fsm.At(200))).OK())
	e.add(added, "n1")
	require.Equal(t, fsm.CheckpointTooFar, e.do(late).Reason, "starting")
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportRunning, added, 0))
	require.Equal(t, fsm.StaleCheckpoint, e.do(late).Reason, "the minimum of n1 is about a set without it")

	// A Move in flight: its origin is covered by its node until it has stopped, then its stored position counts.
	e.ok(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: added, From: "n1", To: "n2"})
	require.True(t, e.advance(fsm.At(160), everywhere(fsm.At(160))).OK())
	before := e.minima(everywhere(fsm.At(300)))
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, added, 170))
	v := e.do(&fsm.AdvanceCheckpoint{Changefeed: e.feed().ID, Run: e.feed().Run, To: fsm.At(300), Nodes: before})
	require.Equal(t, fsm.StaleCheckpoint, v.Reason, "n1 does not have it any more")
	v = e.advance(fsm.At(300), everywhere(fsm.At(300)))
	require.Equal(t, fsm.CheckpointTooFar, v.Reason)
	require.Equal(t, fsm.At(170), v.Facts.At)
	require.True(t, e.advance(fsm.At(170), everywhere(fsm.At(300))).OK())
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportRunning, added, 0))

	// With the heartbeats of two nodes swapped, the set hashes do not match.
	swapped := e.minima(everywhere(fsm.At(400)))
	swapped[0].SetHash, swapped[1].SetHash = swapped[1].SetHash, swapped[0].SetHash
	v = e.do(&fsm.AdvanceCheckpoint{Changefeed: e.feed().ID, Run: e.feed().Run, To: fsm.At(400), Nodes: swapped})
	require.Equal(t, fsm.StaleCheckpoint, v.Reason)
	require.Equal(t, fsm.CheckpointTooFar, e.advance(fsm.At(400), func(n fsm.NodeName) fsm.Position {
		if n == "n2" {
			return fsm.At(399)
		}
		return fsm.At(400)
	}).Reason)
	require.Equal(t, fsm.At(170), e.feed().Watermark)
	require.Equal(t, fsm.StaleCheckpoint, e.advance(fsm.At(160), everywhere(fsm.At(400))).Reason, "the watermark never regresses")

	// A running dispatcher's stored position is stale, so its next placement starts at the watermark.
	require.Equal(t, fsm.At(10), e.row(1).Position)
	e.expire("n1")
	e.add(1, "n2")
	require.Equal(t, fsm.At(170), e.orders("n2")[0].Work.Start)
}

// The next owner starts after a barrier that its predecessor completed, even if the final report has no position.
func TestField_B17_NextOwnerStartsAfterACompletedBarrier(t *testing.T) {
	e := newBarrierCluster(t, 1)
	key := e.ddl(150)
	require.Equal(t, fsm.ReportCounted, e.waits(1, key, alter()))
	require.Equal(t, fsm.ReportCounted, e.waits(e.trigger, key, alter()))
	require.Equal(t, fsm.ReportCounted, e.writes(key))
	e.passAll(key)
	e.move("n1", "n2")
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, 1, 0))
	require.Equal(t, key.At, e.orders("n2")[0].Work.Start)
}

// cells are eight parts of a table's keys; B28 counts which have reached a barrier.
const cells = 8

func cellSpan(from, to int) fsm.Span {
	var s fsm.Span
	if from > 0 {
		s.Start = fmt.Sprintf("%d", from)
	}
	if to < cells {
		s.End = fmt.Sprintf("%d", to)
	}
	return s
}

// Dispatchers are split and merged after they report. Only reports of current placements count, and the barrier is granted
// exactly when the whole table has reached it. Random sequences of splits, merges, losses and reports, including stale ones,
// are compared with a model.
func TestField_B28_OnlyCurrentOwnersCompleteTheCover(t *testing.T) {
	for seed := range uint64(150) {
		m := &cover{barrierCluster: newBarrierCluster(t, 1), pick: seeded(seed), seed: seed}
		m.key = m.ddl(100)
		m.spans = map[fsm.DispatcherID][2]int{1: {0, cells}}
		require.Equal(t, fsm.ReportCounted, m.waits(m.trigger, m.key, alter()))
		for range 40 {
			m.step()
			if m.done() {
				break
			}
		}
		m.finish()
	}
}

// cover is the model of B28.
type cover struct {
	*barrierCluster
	pick    func(int) int
	seed    uint64
	key     fsm.BarrierKey
	spans   map[fsm.DispatcherID][2]int // current dispatchers and their cells
	reached [cells]bool
	over    []fsm.Pair // placements that have ended
}

func (m *cover) done() bool {
	for _, r := range m.reached {
		if !r {
			return false
		}
	}
	return true
}

// some returns a random dispatcher of the table.
func (m *cover) some() fsm.DispatcherID {
	rows := m.spansOf("a")
	return rows[m.pick(len(rows))].ID
}

func (m *cover) step() {
	m.t.Helper()
	d := m.some()
	switch m.pick(6) {
	case 0:
		m.splits(d)
	case 1:
		m.merges()
	case 2:
		m.loses(d)
	case 3:
		m.reportStale()
	default:
		if m.row(d).Phase == fsm.Running {
			m.reportCurrent(d)
		}
	}
	m.check()
}

// check compares the barrier with the model: granted exactly when all of the table has reached the barrier.
func (m *cover) check() {
	m.t.Helper()
	want := fsm.BarrierCollecting
	if m.done() {
		want = fsm.BarrierInWriting
	}
	require.Equal(m.t, want, m.status(m.key), "again: seed %d", m.seed)
	for d, at := range m.spans {
		all := true
		for i := at[0]; i < at[1]; i++ {
			all = all && m.reached[i]
		}
		require.Equal(m.t, all, !m.row(d).Position.Less(m.key.Before()), "dispatcher %d; again: seed %d", d, m.seed)
	}
}

func (m *cover) reportCurrent(d fsm.DispatcherID) {
	m.t.Helper()
	got := m.waits(d, m.key, alter())
	at := m.spans[d]
	require.Contains(m.t, []fsm.Reason{fsm.ReportCounted, fsm.ReportInert}, got, "again: seed %d", m.seed)
	for i := at[0]; i < at[1]; i++ {
		m.reached[i] = true
	}
}

// reportStale sends a report about an ended placement from its former node.
func (m *cover) reportStale() {
	m.t.Helper()
	if len(m.over) == 0 {
		return
	}
	p := m.over[m.pick(len(m.over))]
	n := fsm.NodeName(fmt.Sprintf("n%d", 1+m.pick(3)))
	m.unchanged(func() {
		got := m.reports(n, p, fsm.BarrierReport{Key: m.key, What: fsm.BarrierReportWaiting, Spec: alter()})
		require.Equal(m.t, fsm.ReportStale, got, "again: seed %d", m.seed)
	})
}

// stops ends a placement by a report or by the loss of its node.
func (m *cover) stops(d fsm.DispatcherID) {
	m.t.Helper()
	row := m.row(d)
	m.over = append(m.over, fsm.Pair{Dispatcher: d, Epoch: row.Epoch})
	require.Equal(m.t, fsm.ReportCounted, m.ownerReports(fsm.ReportStopped, d, 0))
}

func (m *cover) splits(d fsm.DispatcherID) {
	m.t.Helper()
	at := m.spans[d]
	if m.row(d).Phase != fsm.Running || at[1]-at[0] < 2 {
		return
	}
	cut := at[0] + 1 + m.pick(at[1]-at[0]-1)
	v := m.split(d, []fsm.Span{cellSpan(at[0], cut), cellSpan(cut, at[1])})
	require.True(m.t, v.OK(), v.Sentence())
	m.stops(d)
	made := m.made(v.Facts.Operator)
	delete(m.spans, d)
	m.spans[made[0]], m.spans[made[1]] = [2]int{at[0], cut}, [2]int{cut, at[1]}
	for _, child := range made {
		m.runs(child, fsm.NodeName(fmt.Sprintf("n%d", 1+m.pick(2))))
	}
}

// merges joins two adjacent spans. The result starts at the lower position, so it has reached the barrier only if both had.
func (m *cover) merges() {
	m.t.Helper()
	rows := m.spansOf("a")
	if len(rows) < 2 {
		return
	}
	i := m.pick(len(rows) - 1)
	a, b := rows[i].ID, rows[i+1].ID
	v := m.merge(a, b)
	require.True(m.t, v.OK(), v.Sentence())
	for _, d := range []fsm.DispatcherID{a, b} {
		if m.row(d).Phase == fsm.Stopping {
			m.stops(d)
		}
	}
	merged := m.made(v.Facts.Operator)[0]
	at := [2]int{m.spans[a][0], m.spans[b][1]}
	all := true
	for i := at[0]; i < at[1]; i++ {
		all = all && m.reached[i]
	}
	for i := at[0]; i < at[1]; i++ {
		m.reached[i] = all
	}
	delete(m.spans, a)
	delete(m.spans, b)
	m.spans[merged] = at
	m.runs(merged, fsm.NodeName(fmt.Sprintf("n%d", 1+m.pick(2))))
}

// loses fails one placement and places the dispatcher again.
func (m *cover) loses(d fsm.DispatcherID) {
	m.t.Helper()
	if m.row(d).Phase != fsm.Running {
		return
	}
	m.stops(d)
	m.check()
	m.runs(d, fsm.NodeName(fmt.Sprintf("n%d", 1+m.pick(2))))
}

// finish sends all remaining reports and ends the barrier.
func (m *cover) finish() {
	m.t.Helper()
	for _, row := range m.spansOf("a") {
		if row.Position.Less(m.key.Before()) {
			m.reportCurrent(row.ID)
			m.check()
		}
	}
	require.Equal(m.t, fsm.ReportCounted, m.writes(m.key))
	for _, row := range m.spansOf("a") { // a new placement reports the barrier again and gets a pass order
		if row.Position.Less(m.key.At) {
			require.Contains(m.t, []fsm.Reason{fsm.ReportCounted, fsm.ReportInert}, m.waits(row.ID, m.key, alter()), "again: seed %d", m.seed)
		}
	}
	m.passAll(m.key)
}

// A "written" report is rejected without effect if the barrier is unknown or ended, the sender is not the holder, or the
// permission differs.
func TestField_B32_OnlyTheHolderCanReportWritten(t *testing.T) {
	e := newBarrierCluster(t, 2)
	first, second := e.ddl(20), e.ddl(30)
	written := func(key fsm.BarrierKey, permission uint64) fsm.BarrierReport {
		return fsm.BarrierReport{Key: key, What: fsm.BarrierReportWritten, Permission: permission}
	}
	require.Equal(t, fsm.BarrierForget, e.reportAsOwner(e.trigger, written(first, 1)), "an unreported barrier")
	for _, d := range []fsm.DispatcherID{1, 2, e.trigger} {
		require.Equal(t, fsm.ReportCounted, e.waits(d, first, alter()))
		require.Equal(t, fsm.StalePermission, e.reportAsOwner(1, written(first, 1)), "1 is not the holder")
	}
	require.Equal(t, fsm.BarrierInWriting, e.status(first))
	e.unchanged(func() {
		require.Equal(t, fsm.StalePermission, e.reportAsOwner(e.trigger, written(first, 2)), "a permission that was never given")
		require.Equal(t, fsm.StalePermission, e.reportAsOwner(1, written(first, 1)), "chosen to pass")
		row := e.row(e.trigger)
		require.Equal(t, fsm.ReportStale, e.reports("n2", fsm.Pair{Dispatcher: row.ID, Epoch: row.Epoch}, written(first, 1)), "not its owner")
		require.Equal(t, fsm.ReportStale, e.reports("n3", fsm.Pair{Dispatcher: row.ID, Epoch: row.Epoch + 9}, written(first, 1)), "another epoch")
		require.Equal(t, fsm.BarrierUnwritten, e.passes(1, first), "no dispatcher passes an unwritten barrier")
	})
	require.Equal(t, fsm.ReportCounted, e.writes(first))
	e.unchanged(func() {
		require.Equal(t, fsm.ReportInert, e.reportAsOwner(e.trigger, written(first, 1)), "reported twice")
	})
	e.passAll(first)
	require.Equal(t, fsm.ReportCounted, e.waits(1, second, alter()))
	e.unchanged(func() {
		require.Equal(t, fsm.ReportInert, e.reportAsOwner(e.trigger, written(first, 1)), "over")
		require.Equal(t, fsm.StalePermission, e.reportAsOwner(e.trigger, written(second, 1)), "the permission of another event")
		require.Equal(t, fsm.ReportInert, e.passes(1, first), "passed twice")
		require.Equal(t, fsm.BarrierForget, e.passes(1, e.ddl(35)), "an unknown barrier")
	})
}

// A table is created at 20, and there is a sync point at 21. The sync point waits for the new table, however early the
// others report it, and effects are applied in barrier order.
func TestField_B33_ASyncPointIncludesATableUnderCreation(t *testing.T) {
	e := newBarrierCluster(t, 1)
	e.ok(&fsm.PauseChangefeed{Name: "shop"})
	for _, d := range []fsm.DispatcherID{1, e.trigger} {
		e.ownerReports(fsm.ReportStopped, d, 0)
	}
	e.ok(&fsm.UpdateChangefeed{Name: "shop", SyncPointEvery: 7, HasSyncPoints: true})
	e.ok(&fsm.ResumeChangefeed{Name: "shop"})
	e.runs(1, "n1")
	e.runs(e.trigger, "n3")
	create := fsm.BarrierSpec{
		Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Schema: "public", Name: "b"}},
		Add: []fsm.TableSpec{{Schema: "public", Name: "b"}}, Statement: "create table b",
	}
	point := fsm.SyncPointSpec()
	early, born, late := e.sync(14), e.ddl(20), e.sync(21)
	require.Equal(t, fsm.ReportCounted, e.waits(1, early, point))
	require.Equal(t, fsm.ReportCounted, e.waits(e.trigger, early, point))
	require.Equal(t, fsm.ReportCounted, e.writes(early))
	e.passAll(early)

	require.Equal(t, fsm.ReportCounted, e.waits(1, late, point), "it does not read b, and has nothing to wait for before 21")
	require.Equal(t, fsm.EarlierEventOpen, e.reportAsOwner(e.trigger, fsm.BarrierReport{
		Key: late, What: fsm.BarrierReportWaiting, Spec: point, Earlier: fsm.Position{TS: 20, Stage: fsm.StageDDL},
	}), "an event in between that was never reported")
	require.Equal(t, fsm.ReportCounted, e.waits(e.trigger, born, create))
	require.Equal(t, fsm.BarrierInWriting, e.status(born), "its only participant is the trigger")
	require.Equal(t, fsm.EarlierEventOpen, e.waits(e.trigger, late, point))
	require.Equal(t, fsm.ReportCounted, e.writes(born))
	added := e.spansOf("b")
	require.Len(t, added, 1, "applied together with the report")
	require.Equal(t, born.At, added[0].Position)
	require.Equal(t, fsm.ReportCounted, e.waits(e.trigger, late, point))
	require.Equal(t, fsm.BarrierCollecting, e.status(late), "b has not reached 21")
	for d := range e.s.BarrierMissing(mustOpen(t, e, late)) {
		require.Equal(t, added[0].ID, d.ID, "the verdict names the dispatcher")
	}
	e.runs(added[0].ID, "n2")
	require.Equal(t, fsm.BarrierCollecting, e.status(late))
	require.Equal(t, fsm.ReportCounted, e.waits(added[0].ID, late, point))
	require.Equal(t, fsm.ReportCounted, e.writes(late))
	e.passAll(late)
}

func mustOpen(tb testing.TB, e *barrierCluster, key fsm.BarrierKey) fsm.Barrier {
	tb.Helper()
	b, open := e.s.Barrier(key)
	require.True(tb, open)
	return b
}

// Participants are merged and moved before and after the writer is chosen. None passes before "written", the writer cannot
// be merged, and a removed writer is replaced.
func TestField_B34_UnwrittenBarrierIsNeverPassed(t *testing.T) {
	e := newBarrierCluster(t, 4)
	key := e.ddl(20)
	require.Equal(t, fsm.ReportCounted, e.waits(1, key, truncating()))
	merged := e.merge(3, 4).Facts.Operator
	e.ok(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 2, FromAny: true, To: "n3"})
	require.Equal(t, fsm.ReportInert, e.waits(1, key, truncating()), "reported again")
	for _, d := range []fsm.DispatcherID{2, 3, 4} {
		require.Equal(t, fsm.ReportInert, e.waits(d, key, truncating()), "it is stopping")
		require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, d, 15))
		require.Equal(t, fsm.BarrierCollecting, e.status(key))
		require.Empty(t, e.passOrders(key))
	}
	require.Equal(t, fsm.BarrierRetry, e.waits(2, key, truncating()), "its destination does not run yet")
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportRunning, 2, 0))
	m := e.made(merged)[0]
	e.runs(m, "n1")
	require.Equal(t, fsm.ReportCounted, e.waits(m, key, truncating()))
	require.Equal(t, fsm.BarrierCollecting, e.status(key))
	require.Equal(t, fsm.ReportCounted, e.waits(2, key, truncating()))
	require.Equal(t, fsm.BarrierInWriting, e.status(key))
	require.Equal(t, fsm.DispatcherID(1), mustOpen(t, e, key).Writer, "the lowest eligible id")
	require.Equal(t, 1, e.writeOrders(key))

	// A merge, split or move of the writer is rejected, naming the barrier. Other participants may move.
	e.unchanged(func() {
		for _, v := range []fsm.Verdict{
			e.merge(1, 2), e.split(1, []fsm.Span{{End: "0"}, {Start: "0", End: "000001"}}),
			e.do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, FromAny: true, To: "n2"}),
		} {
			require.Equal(t, fsm.BarrierWriting, v.Reason)
			require.Equal(t, key.At, v.Facts.At)
		}
	})
	both := e.merge(2, m).Facts.Operator

	// A removal is never rejected for a barrier. If the writer stops without reporting, the next dispatcher to block at the
	// barrier gets a new permission.
	e.ok(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: 1})
	require.Equal(t, fsm.BarrierInWriting, e.status(key), "the permission is valid until its holder has stopped")
	require.Empty(t, e.passOrders(key))
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, 1, 0))
	require.Equal(t, fsm.BarrierCollecting, e.status(key))
	for _, d := range []fsm.DispatcherID{2, m} {
		require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, d, 0))
	}
	last := e.made(both)[0]
	require.Equal(t, key.Before(), e.row(last).Position, "both had reached it")
	e.runs(last, "n2")
	require.Equal(t, fsm.BarrierCollecting, e.status(key), "it has not reported that it is waiting")
	require.Equal(t, fsm.ReportCounted, e.waits(last, key, truncating()))
	b := mustOpen(t, e, key)
	require.Equal(t, last, b.Writer)
	require.Equal(t, uint64(2), b.Permission)
	require.Equal(t, fsm.ReportCounted, e.writes(key))
	require.Zero(t, e.status(key), "written, and the writer is past it")
}

// B37: dispatchers report different batches of sync points, 10 15 20 and 10 15 20 25, with a schema change at 20, and one
// comes back and reports only the last. No sync point is skipped: each is written once, in order.
func TestField_B37_NoSyncPointIsSkipped(t *testing.T) {
	c := newCluster(t, 0)
	c.ok(&fsm.CreateChangefeed{
		Name: "points", Source: "x:src", Sink: "x:points", SinkFenced: true, Start: fsm.At(8), SyncPointEvery: 5,
		Tables: []fsm.TableSpec{{Schema: "public", Name: "a", SplitKeys: []string{"m"}}},
	})
	feed, _ := c.s.Changefeed("points")
	e := &barrierCluster{cluster: c, trigger: feed.Trigger}
	a, b := feed.Trigger-2, feed.Trigger-1
	for _, d := range []fsm.DispatcherID{a, b, e.trigger} {
		e.runs(d, "n1")
	}
	key := func(ts uint64) fsm.BarrierKey {
		return fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.At(ts)}
	}
	change := fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: 20, Stage: fsm.StageDDL}}
	point := fsm.SyncPointSpec()
	wait := func(d fsm.DispatcherID, k fsm.BarrierKey, spec fsm.BarrierSpec, earlier fsm.Position) fsm.Reason {
		return e.reportAsOwner(d, fsm.BarrierReport{Key: k, What: fsm.BarrierReportWaiting, Spec: spec, Earlier: earlier})
	}
	require.Equal(t, fsm.Malformed, wait(a, key(12), point, fsm.Position{}), "there is no sync point at that position")
	require.Equal(t, fsm.ReportCounted, wait(b, key(10), point, fsm.Position{}))
	for _, ts := range []uint64{15, 20, 25} {
		require.Equal(t, fsm.EarlierEventOpen, wait(b, key(ts), point, fsm.Position{}), "the rest of the longer batch")
	}
	require.Equal(t, fsm.EarlierEventOpen, wait(e.trigger, key(25), point, fsm.At(8)), "only the last one")
	require.Equal(t, fsm.EarlierEventOpen, wait(e.trigger, key(15), point, fsm.At(8)), "10 is left out")

	writes := map[fsm.Position]int{}
	earlier := fsm.At(8)
	for _, k := range []fsm.BarrierKey{key(10), key(15), change, key(20), key(25)} {
		spec := point
		if k == change {
			spec = alter()
		}
		for _, d := range []fsm.DispatcherID{a, b} {
			require.Contains(t, []fsm.Reason{fsm.ReportCounted, fsm.ReportInert}, wait(d, k, spec, fsm.Position{}))
		}
		if k == change {
			require.Equal(t, fsm.EarlierEventOpen, wait(b, key(20), point, fsm.Position{}), "the schema change at the same ts comes first")
		}
		if k == key(20) { // a restarts midway and tries to continue at 25
			e.ownerReports(fsm.ReportStopped, a, 0)
			e.runs(a, "n2")
			require.Equal(t, fsm.EarlierEventOpen, wait(a, key(25), point, fsm.Position{}))
			require.Equal(t, fsm.ReportCounted, wait(a, k, spec, fsm.Position{}))
		}
		require.Equal(t, fsm.ReportCounted, wait(e.trigger, k, spec, earlier))
		require.Equal(t, 1, e.writeOrders(k))
		require.Equal(t, fsm.ReportCounted, e.reportAsOwner(e.trigger, fsm.BarrierReport{Key: k, What: fsm.BarrierReportWritten, Permission: 1}))
		writes[k.At]++
		e.passAll(k)
		require.Equal(t, fsm.BarrierPass, wait(a, k, spec, fsm.Position{}), "an ended barrier never reopens")
		earlier = k.At
	}
	require.Len(t, writes, 5)
}

// B38: every server is lost between any two steps of a barrier. The watermark is below the barrier until it has been
// written, and it is written once.
func TestField_B38_TheWatermarkWaitsForTheWrite(t *testing.T) {
	key := func(e *barrierCluster) fsm.BarrierKey { return e.ddl(100) }
	steps := []func(e *barrierCluster){
		func(e *barrierCluster) { require.Equal(e.t, fsm.ReportCounted, e.waits(1, key(e), alter())) },
		func(e *barrierCluster) { require.Equal(e.t, fsm.ReportCounted, e.waits(2, key(e), alter())) },
		func(e *barrierCluster) { require.Equal(e.t, fsm.ReportCounted, e.waits(e.trigger, key(e), alter())) },
		func(e *barrierCluster) { require.Equal(e.t, fsm.ReportCounted, e.writes(key(e))) },
		func(e *barrierCluster) { require.Equal(e.t, fsm.ReportCounted, e.passes(1, key(e))) },
		func(e *barrierCluster) { require.Equal(e.t, fsm.ReportCounted, e.passes(2, key(e))) },
	}
	const writing = 3
	for crash := range len(steps) + 1 {
		t.Run(fmt.Sprintf("after step %d", crash), func(t *testing.T) {
			e := newBarrierCluster(t, 2)
			grants := 0
			for i, step := range steps {
				if i == crash {
					e.restart()
					e.term++
					e.ok(&fsm.BeginTerm{Server: "s2"})
				}
				if i == writing {
					require.Equal(t, 1, e.writeOrders(key(e)))
					require.Equal(t, uint64(1), mustOpen(t, e, key(e)).Permission)
					grants++
				}
				step(e)
				v := e.advance(fsm.At(100), everywhere(fsm.At(100)))
				if i < len(steps)-1 {
					require.Equal(t, fsm.CheckpointTooFar, v.Reason, "the barrier is open, regardless of the nodes' minima")
					require.Equal(t, key(e).Before(), v.Facts.At)
					require.LessOrEqual(t, e.feed().Watermark.TS, uint64(100))
				} else {
					require.True(t, v.OK(), v.Sentence())
				}
			}
			require.Equal(t, 1, grants)
			require.Zero(t, e.status(key(e)))
			require.Equal(t, fsm.BarrierPass, e.waits(1, key(e), alter()), "past the watermark nothing is written again")
		})
	}
}

// A table is dropped and added again while a barrier waits for its owner. The owner may write earlier rows until it stops,
// so the barrier must wait: a TRUNCATE would otherwise leave those rows behind.
func TestField_B40_ABarrierComesAfterTheLastRowsOfARemovedOwner(t *testing.T) {
	e := newBarrierCluster(t, 3)
	key := e.ddl(20)
	for _, d := range []fsm.DispatcherID{1, 3, e.trigger} {
		require.Equal(t, fsm.ReportCounted, e.waits(d, key, alter()))
	}
	e.ok(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: 2})
	require.Equal(t, fsm.BarrierCollecting, e.status(key), "dispatcher 2 may still write")
	b, _ := e.s.Barrier(key)
	var missing []fsm.DispatcherID
	for row := range e.s.BarrierMissing(b) {
		missing = append(missing, row.ID)
	}
	require.Equal(t, []fsm.DispatcherID{2}, missing)
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, 2, 0))
	require.Equal(t, fsm.BarrierInWriting, e.status(key))
	require.Equal(t, fsm.ReportCounted, e.writes(key))
	e.passAll(key)
}

// B40: a participant waits in a barrier and is removed, or moved. Its stop counts although the barrier is open, and both
// the first and the next barrier end.
func TestField_B40_AParticipantLeavesWhileItWaits(t *testing.T) {
	e := newBarrierCluster(t, 3)
	key := e.ddl(20)
	require.Equal(t, fsm.ReportCounted, e.waits(1, key, alter()))
	require.Equal(t, fsm.ReportCounted, e.waits(2, key, alter()))
	remove := e.ok(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: 1}).Facts.Operator
	move := e.ok(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 2, FromAny: true, To: "n3"}).Facts.Operator
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, 1, 0))
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, 2, 99), "the report claims a position past an unwritten barrier")
	for _, op := range []fsm.OpID{remove, move} {
		row, _ := e.s.Operator(op)
		if op == remove {
			require.Equal(t, fsm.OpDone, row.Result)
		}
	}
	require.Equal(t, key.Before(), e.row(2).Position, "its earlier report still holds for the span")
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportRunning, 2, 0))
	require.Equal(t, fsm.ReportCounted, e.waits(e.trigger, key, alter()))
	require.Equal(t, fsm.BarrierCollecting, e.status(key), "only dispatcher 3 is missing")
	require.Equal(t, fsm.ReportCounted, e.waits(3, key, alter()))
	require.Equal(t, fsm.ReportCounted, e.writes(key))
	require.Equal(t, fsm.ReportCounted, e.waits(2, key, alter()), "it has reached the barrier again")
	e.passAll(key)

	next := e.ddl(30)
	for _, d := range []fsm.DispatcherID{2, 3, e.trigger} {
		require.Equal(t, fsm.ReportCounted, e.waits(d, next, alter()))
	}
	require.Equal(t, fsm.ReportCounted, e.writes(next))
	e.passAll(next)

	// A barrier whose participants have all left ends unwritten.
	last := e.ddl(40)
	require.Equal(t, fsm.ReportCounted, e.waits(2, last, truncating()))
	e.ok(&fsm.DropTables{Changefeed: "shop", Tables: []fsm.TableRef{{Schema: "public", Name: "a"}}})
	require.Zero(t, e.status(last))
	record, known := e.s.BarrierRecord(last)
	require.True(t, known)
	require.Equal(t, fsm.BarrierVoid, record.Result)
	for _, d := range []fsm.DispatcherID{2, 3} {
		require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, d, 0))
	}

	// The table is added again below the barrier, which must still be written before it is passed.
	e.ok(&fsm.AddTables{Changefeed: "shop", Tables: []fsm.TableSpec{{Schema: "public", Name: "a"}}})
	again := e.spansOf("a")[0].ID
	e.runs(again, "n1")
	require.Equal(t, fsm.BarrierForget, e.passes(again, last))
	require.Equal(t, fsm.ReportCounted, e.waits(again, last, truncating()))
	require.Equal(t, fsm.ReportCounted, e.writes(last))
	record, _ = e.s.BarrierRecord(last)
	require.Equal(t, fsm.BarrierWritten, record.Result)
	e.ok(&fsm.DropTables{Changefeed: "shop", Tables: []fsm.TableRef{{Schema: "public", Name: "a"}}})
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, again, 0))

	// The changefeed is removed, its trigger last. A barrier that the trigger still reports is not written, and ends with
	// the changefeed.
	e.ok(&fsm.AddTables{Changefeed: "shop", Tables: []fsm.TableSpec{{Schema: "public", Name: "b"}}})
	b := e.spansOf("b")[0].ID
	e.runs(b, "n1")
	feed := e.feed()
	e.ok(&fsm.RemoveChangefeed{Name: "shop"})
	never := e.ddl(50)
	require.Equal(t, fsm.ReportCounted, e.waits(e.trigger, never, fsm.BarrierSpec{
		Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Schema: "public", Name: "c"}},
		Add: []fsm.TableSpec{{Schema: "public", Name: "c"}}, Statement: "create table c",
	}))
	require.Equal(t, fsm.BarrierCollecting, e.status(never), "no permission during a removal")
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, b, 0))
	require.Zero(t, e.status(never))
	require.Equal(t, fsm.ReportCounted, e.ownerReports(fsm.ReportStopped, e.trigger, 0))
	_, there := e.s.ChangefeedByID(feed.ID)
	require.False(t, there)
}
