package leader

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// syncFeed creates changefeed a, with one table of the given number of spans and a sync point every ten ts.
func (h *harness) syncFeed(spans int) fsm.Changefeed {
	h.t.Helper()
	v := h.start(&fsm.CreateChangefeed{
		Name: "a", Source: "file:x", Sink: "sink:a", SinkFenced: true, Tables: []fsm.TableSpec{splitTable(spans)}, SyncPointEvery: 10,
	})
	require.Equal(h.t, fsm.Accepted, v.Reason, v.Facts.Detail)
	feed, _ := h.log.View().Changefeed("a")
	return feed
}

func syncPoint(feed fsm.Changefeed, ts uint64) fsm.BarrierKey {
	return fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: ts, Stage: fsm.StageSyncPoint}}
}

func barrierReport(key fsm.BarrierKey, what fsm.BarrierReportKind, pairs ...fsm.Pair) fsm.BarrierReport {
	r := fsm.BarrierReport{Key: key, What: what, Pairs: pairs}
	if what == fsm.BarrierReportWaiting {
		r.Spec = fsm.SyncPointSpec()
	}
	return r
}

// runAll places all of a changefeed's dispatchers on a node, and returns the pairs with the trigger last.
func (h *harness) runAll(feed fsm.Changefeed, n *fakeNode) (pairs []fsm.Pair) {
	h.t.Helper()
	for table := range h.log.View().Tables(feed.ID) {
		for row := range h.log.View().DispatchersOfTable(table.ID) {
			pairs = append(pairs, h.place(row.ID, n.name))
		}
	}
	h.pass(time.Second)
	for _, p := range pairs {
		require.Equal(h.t, fsm.Running, h.dispatcher(p.Dispatcher).Phase)
	}
	return pairs
}

// A sync point from first report to completion. Each report is applied once, the writer is ordered to write and the others
// to pass, and retransmissions need no log entry.
func TestSyncPointCompletes(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		n1, n2 := h.join("n1"), h.join("n2")
		h.pass(time.Second)
		feed := h.syncFeed(3)
		pairs := h.runAll(feed, n1)
		spans, trigger := pairs[:3], pairs[3]
		key := syncPoint(feed, 10)
		seq := n1.sendBarrierReports(barrierReport(key, fsm.BarrierReportWaiting, spans...), barrierReport(key, fsm.BarrierReportWaiting, trigger))
		h.pass(100 * time.Millisecond)
		counted := []fsm.Reason{fsm.ReportCounted, fsm.ReportCounted, fsm.ReportCounted, fsm.ReportCounted}
		require.Equal(t, counted, n1.response(seq))
		entries, at := of[*fsm.ReportBarrier](h.log)
		require.Len(t, entries, 1)
		require.Equal(t, at[0], n1.got(isAnswer)[0].Barrier.Index)
		require.Equal(t, uint64(1), n1.got(isAnswer)[0].Barrier.Term)

		seq = n1.sendBarrierReports(barrierReport(key, fsm.BarrierReportWaiting, spans...))
		h.pass(1900 * time.Millisecond)
		require.Equal(t, []fsm.Reason{fsm.ReportInert, fsm.ReportInert, fsm.ReportInert}, n1.response(seq))
		entries, _ = of[*fsm.ReportBarrier](h.log)
		require.Len(t, entries, 1, "a retransmission is answered from the view")
		write := n1.barrierOrders()
		require.InDelta(t, 4, len(write), 1, "sent immediately, then every half second")
		for _, o := range write {
			require.Equal(t, fsm.ActionWrite, o.Action)
			require.Equal(t, []fsm.Pair{trigger}, o.Pairs)
		}
		require.Empty(t, n2.barrierOrders())

		written := barrierReport(key, fsm.BarrierReportWritten, trigger)
		written.Permission = write[0].Permission
		n1.forget()
		seq = n1.sendBarrierReports(written)
		h.pass(100 * time.Millisecond)
		require.Equal(t, counted[:1], n1.response(seq))
		require.Len(t, n1.barrierOrders(), 1)
		require.Equal(t, fsm.ActionPass, n1.barrierOrders()[0].Action)
		require.ElementsMatch(t, spans, n1.barrierOrders()[0].Pairs)

		n1.forget()
		n1.sendBarrierReports(barrierReport(key, fsm.BarrierReportPassed, spans[0]))
		h.pass(100 * time.Millisecond)
		require.Empty(t, n1.barrierOrders(), "the remaining dispatchers have their orders")
		seq = n1.sendBarrierReports(barrierReport(key, fsm.BarrierReportPassed, spans...))
		h.pass(100 * time.Millisecond)
		require.Equal(t, []fsm.Reason{fsm.ReportInert, fsm.ReportCounted, fsm.ReportCounted}, n1.response(seq))
		_, open := h.log.View().Barrier(key)
		require.False(t, open)
		n1.forget()
		seq = n1.sendBarrierReports(barrierReport(key, fsm.BarrierReportWaiting, spans[1]))
		h.pass(2 * time.Second)
		require.Equal(t, []fsm.Reason{fsm.BarrierPass}, n1.response(seq))
		require.Empty(t, n1.barrierOrders(), "no orders remain")
		require.Zero(t, h.leader.current().peer(n1.inc).connected().due())
		require.NoError(t, h.log.View().CheckInvariants())
	})
}

// An aggregate report needs one entry and one result for a node's whole running set. A retransmission needs no entry.
func TestHazard_AggregateReportCoversANode(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		n := h.join("n1")
		h.pass(time.Second)
		feed := h.syncFeed(600)
		pairs := h.runAll(feed, n)
		key := syncPoint(feed, 10)
		_, hash := h.log.View().RunningSet(feed.ID, n.inc)
		all := barrierReport(key, fsm.BarrierReportWaiting)
		all.All, all.SetHash, all.Except = true, hash, []fsm.DispatcherID{pairs[7].Dispatcher}
		wrong := all
		wrong.SetHash++
		seq := n.sendBarrierReports(wrong, all)
		h.pass(100 * time.Millisecond)
		require.Equal(t, []fsm.Reason{fsm.SetMismatch, fsm.ReportCounted}, n.response(seq))
		_, behind, _ := h.log.View().BarrierProgress(key)
		require.Equal(t, 2, behind, "the exception and the trigger")
		seq = n.sendBarrierReports(all)
		h.pass(100 * time.Millisecond)
		require.Equal(t, []fsm.Reason{fsm.ReportInert}, n.response(seq))
		entries, _ := of[*fsm.ReportBarrier](h.log)
		require.Len(t, entries, 1)
		require.Len(t, entries[0].Reports, 1, "the wrong one did not need the log")
	})
}

// Reports with many placements are split into commands that each fit into an entry, and their results stay in order.
func TestLargeBarrierReportsAreSplitAcrossEntries(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		n := h.join("n1")
		h.pass(time.Second)
		const spans = 4_000
		feed := h.syncFeed(spans)
		var all []fsm.Proposal
		for id := range fsm.DispatcherID(spans) {
			all = append(all, fsm.Proposal{Term: 1, Command: &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id + 1, To: "n1"}})
		}
		h.log.Commit(all...)
		h.pass(3 * time.Second)
		var pairs []fsm.Pair
		for id := range fsm.DispatcherID(spans) {
			pairs = append(pairs, fsm.Pair{Dispatcher: id + 1, Epoch: h.dispatcher(id + 1).Epoch})
		}
		pairs[17].Epoch--
		seq := n.sendBarrierReports(barrierReport(syncPoint(feed, 10), fsm.BarrierReportWaiting, pairs...))
		h.pass(time.Second)
		answers := n.response(seq)
		require.Len(t, answers, spans)
		for i, a := range answers {
			require.Equal(t, map[bool]fsm.Reason{true: fsm.ReportStale, false: fsm.ReportCounted}[i == 17], a)
		}
		entries, _ := of[*fsm.ReportBarrier](h.log)
		require.Greater(t, len(entries), 1)
		for _, c := range entries {
			data, err := logcodec.AppendEntry(nil, []fsm.Proposal{{Term: 1, Command: c}})
			require.NoError(t, err)
			require.LessOrEqual(t, len(data), 64<<10)
		}
		require.Equal(t, 1, n.ordered()[orderKey{fsm.OrderStop, pairs[17]}], "a stale placement must stop")
	})
}

// A report with an unknown outcome gets no response, so the node retransmits it.
func TestBarrierReportWithAnUnknownOutcomeGetsNoResponse(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		n := h.join("n1")
		h.pass(time.Second)
		feed := h.syncFeed(1)
		pairs := h.runAll(feed, n)
		h.log.hook(hooks{lose: func(p fsm.Proposal) error {
			if _, is := p.Command.(*fsm.ReportBarrier); is {
				return errUnknown
			}
			return nil
		}})
		seq := n.sendBarrierReports(barrierReport(syncPoint(feed, 10), fsm.BarrierReportWaiting, pairs[0]))
		h.pass(time.Second)
		require.Nil(t, n.response(seq))
		h.log.hook(noScheduler())
		seq = n.sendBarrierReports(barrierReport(syncPoint(feed, 10), fsm.BarrierReportWaiting, pairs[0]))
		h.pass(100 * time.Millisecond)
		require.Equal(t, []fsm.Reason{fsm.ReportInert}, n.response(seq))
	})
}

// An epoch that this server has not issued proves the server stale.
func TestHazard_BarrierReportOfAnUnissuedEpochClosesTheSession(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.join("n1")
		h.pass(time.Second)
		feed := h.syncFeed(1)
		p := fsm.Pair{Dispatcher: 1, Epoch: h.log.View().Meta().LastEpoch + 100}
		n.sendBarrierReports(barrierReport(syncPoint(feed, 10), fsm.BarrierReportWaiting, p))
		h.pass(100 * time.Millisecond)
		require.Equal(t, CloseStaleServer, n.closed())
	})
}

// Only the nodes that an open barrier is waiting for are polled. Past its deadline, the barrier is shown as stuck, with
// the missing dispatchers.
func TestHazard_OpenBarrierPollsMissingNodesAndShowsAsStuck(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		policy := fsm.DefaultPolicy()
		policy.BarrierDeadlineMS = 20_000
		h.log.Do(&fsm.SetPolicy{Policy: policy})
		n1, n2 := h.join("n1"), h.join("n2")
		h.pass(time.Second)
		feed := h.syncFeed(3)
		a, b := h.place(1, "n1"), h.place(2, "n2")
		h.pass(time.Second)
		key := syncPoint(feed, 10)
		n1.sendBarrierReports(barrierReport(key, fsm.BarrierReportWaiting, a))
		h.pass(1500 * time.Millisecond)
		require.Empty(t, n2.got(isQuestion))
		h.pass(15 * time.Second)
		require.InDelta(t, 3, len(n2.got(isQuestion)), 1, "after two seconds, then every five")
		require.Equal(t, key, n2.got(isQuestion)[0].AskBarriers.Key)
		require.Empty(t, n1.got(isQuestion), "its report was accepted")
		h.pass(10 * time.Second)
		o, leads := h.leader.Overview()
		require.True(t, leads)
		require.Len(t, o.Barriers, 1)
		shown := o.Barriers[0]
		require.NotZero(t, shown.Barrier.StuckAt)
		require.Equal(t, []fsm.DispatcherID{b.Dispatcher, 3, 4}, shown.Missing, "2 does not respond; 3 and the trigger are not placed")
		require.Equal(t, []int{4, 3, 4}, []int{shown.Members, shown.Behind, shown.Unpassed})
		require.Greater(t, shown.OpenMS, uint64(25_000))

		require.Equal(t, fsm.Accepted, h.log.Do(&fsm.DecideBarrier{Key: key, Decision: fsm.DecideSkip}).Reason)
		h.pass(time.Second)
		n1.sendBarrierReports(barrierReport(key, fsm.BarrierReportPassed, a))
		n2.sendBarrierReports(barrierReport(key, fsm.BarrierReportPassed, b))
		h.log.Do(&fsm.RemoveChangefeed{Name: "a"})
		h.pass(time.Second)
		n1.forget()
		n2.forget()
		h.pass(10 * time.Second)
		require.Empty(t, n1.got(isQuestion))
		require.Empty(t, n2.got(isQuestion))
	})
}

// For any report and state, a result from the view equals the result of Apply, and Apply changes nothing. A failure prints
// its seed and the command to rerun it.
func TestBarrierResultsFromTheViewAgreeWithApply(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newBarrierWorld(t)
		for range rapid.IntRange(5, 60).Draw(t, "steps") {
			w.step()
		}
	})
}

// barrierWorld is a changefeed of three spans on two nodes.
type barrierWorld struct {
	t    *rapid.T
	log  *fakeLog
	incs []fsm.Incarnation
	feed fsm.Changefeed
}

func newBarrierWorld(t *rapid.T) *barrierWorld {
	w := &barrierWorld{t: t, log: newFakeLog(&clock.Manual{})}
	w.log.Do(&fsm.Tick{})
	for _, name := range []fsm.NodeName{"n1", "n2"} {
		v := w.log.Do(&fsm.RegisterNode{Node: name, LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1})
		w.incs = append(w.incs, v.Facts.Incarnation)
	}
	v := w.log.Do(&fsm.CreateChangefeed{
		Name: "a", Source: "file:x", Sink: "sink:a", SinkFenced: true, Tables: []fsm.TableSpec{splitTable(3)}, SyncPointEvery: 10,
	})
	require.Equal(t, fsm.Accepted, v.Reason)
	w.feed, _ = w.log.View().Changefeed("a")
	return w
}

func (w *barrierWorld) step() {
	t := w.t
	row := rapid.SampledFrom(slices.Collect(w.log.View().Dispatchers())).Draw(t, "dispatcher")
	id := row.ID
	switch rapid.SampledFrom([]string{
		"place", "report", "report", "move", "remove", "table", "advance", "barrier", "barrier", "barrier", "barrier", "all",
	}).Draw(t, "step") {
	case "place":
		w.log.Do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id, To: rapid.SampledFrom([]fsm.NodeName{"n1", "n2"}).Draw(t, "to")})
	case "report":
		what := rapid.SampledFrom([]fsm.ReportKind{fsm.ReportRunning, fsm.ReportRunning, fsm.ReportStopped}).Draw(t, "what")
		n, _ := w.log.View().NodeOf(row.Incarnation)
		w.log.Do(&fsm.ReportPlacements{Node: n.Name, Incarnation: n.Incarnation, Reports: []fsm.PlacementReport{
			report(fsm.Pair{Dispatcher: id, Epoch: row.Epoch}, what),
		}})
	case "move":
		w.log.Do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: id, FromAny: true, To: "n1"})
	case "remove":
		if rapid.IntRange(0, 9).Draw(t, "really") == 0 {
			w.log.Do(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: id})
		}
	case "table":
		table := splitTable(3)
		if !w.log.Do(&fsm.AddTables{Changefeed: "a", Tables: []fsm.TableSpec{table}}).OK() {
			w.log.Do(&fsm.DropTables{Changefeed: "a", Tables: []fsm.TableRef{{Schema: table.Schema, Name: table.Name}}})
		}
	case "advance":
		bound, _ := w.log.View().CheckpointBound(w.feed)
		w.log.Do(&fsm.AdvanceCheckpoint{Changefeed: w.feed.ID, Run: 1, To: bound})
	case "barrier":
		rep := w.drawReport()
		p := fsm.Pair{Dispatcher: id, Epoch: row.Epoch}
		if rapid.IntRange(0, 9).Draw(t, "stale") == 0 {
			p.Epoch--
		}
		rep.Pairs = []fsm.Pair{p}
		inc := row.Incarnation
		if inc == 0 {
			inc = w.incs[0]
		}
		w.compare(inc, rep)
	case "all":
		inc := rapid.SampledFrom(w.incs).Draw(t, "inc")
		rep := w.drawReport()
		rep.All = true
		_, rep.SetHash = w.log.View().RunningSet(w.feed.ID, inc)
		if rapid.IntRange(0, 9).Draw(t, "other set") == 0 {
			rep.SetHash++
		}
		w.compare(inc, rep)
	}
}

func (w *barrierWorld) drawReport() fsm.BarrierReport {
	t := w.t
	key := syncPoint(w.feed, rapid.SampledFrom([]uint64{10, 20, 25}).Draw(t, "ts"))
	if rapid.Bool().Draw(t, "ddl") {
		key.At.Stage = fsm.StageDDL
	}
	if rapid.IntRange(0, 19).Draw(t, "other run") == 0 {
		key.Run++
	}
	if rapid.IntRange(0, 19).Draw(t, "no such stage") == 0 {
		key.At.Stage = fsm.StageRows
	}
	rep := barrierReport(key, rapid.SampledFrom([]fsm.BarrierReportKind{
		fsm.BarrierReportWaiting, fsm.BarrierReportWaiting, fsm.BarrierReportWaiting, fsm.BarrierReportWritten, fsm.BarrierReportPassed, fsm.BarrierReportNotBegun, fsm.BarrierReportUnknown,
	}).Draw(t, "kind"))
	if rep.What == fsm.BarrierReportWaiting && rapid.IntRange(0, 5).Draw(t, "other spec") == 0 {
		rep.Spec.Statement = "alter"
	}
	if key.At.Stage == fsm.StageDDL && rapid.Bool().Draw(t, "one table") {
		rep.Spec = fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Schema: "public", Name: "t"}}}
	}
	rep.Permission = rapid.Uint64Range(0, 2).Draw(t, "permission")
	return rep
}

// compare applies the report and compares the result with the view's.
func (w *barrierWorld) compare(inc fsm.Incarnation, rep fsm.BarrierReport) {
	before := w.log.View()
	got := answersFromView(before, inc, rep)[0]
	n, _ := before.NodeOf(inc)
	v := w.log.Do(&fsm.ReportBarrier{Node: n.Name, Incarnation: inc, Reports: []fsm.BarrierReport{rep}})
	require.Equal(w.t, fsm.Accepted, v.Reason)
	if got == 0 {
		return
	}
	require.Equal(w.t, v.Reports[0], got, "%v of %v", rep.What, rep.Key)
	after := w.log.View()
	require.Equal(w.t, everything(before), everything(after), "a report answered from the view must not change the state")
}

func everything(v *fsm.View) (out []any) {
	for f := range v.Changefeeds() {
		out = append(out, f)
		for b := range v.Barriers(f.ID) {
			out = append(out, b)
		}
	}
	for row := range v.Dispatchers() {
		out = append(out, row)
	}
	for b := range v.BarrierRecords() {
		out = append(out, b)
	}
	return out
}
