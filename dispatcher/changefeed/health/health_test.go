package health

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// fixture is a changefeed with one table (dispatcher 1) and its trigger (2), running on a node that reports no progress.
type fixture struct {
	t         *testing.T
	state     *fsm.State
	inc       fsm.Incarnation
	reachable bool
	last      Health
	source    *Source
	recalled  LagSample
	progress  map[fsm.DispatcherID]session.Progress
}

func newFixture(t *testing.T, start fsm.Position) *fixture {
	f := &fixture{t: t, state: fsm.New(), reachable: true}
	f.apply(&fsm.BeginTerm{Server: "s1"})
	f.apply(&fsm.BeginGeneration{Generation: 7, Cluster: "test", Why: fsm.GenerationBootstrap})
	f.apply(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.HighestLevel})
	f.apply(&fsm.SetFeatureLevel{Level: fsm.HighestLevel})
	f.wait(2)
	f.inc = f.apply(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1}).Facts.Incarnation
	f.apply(&fsm.CreateChangefeed{
		Name: "f", Source: "in:", Sink: "out:", SinkFenced: true, Start: start, SyncPointEvery: 10,
		Tables: []fsm.TableSpec{{Schema: "public", Name: "t"}},
	})
	f.start(1)
	f.start(2)
	return f
}

func (f *fixture) apply(c fsm.Command) fsm.Verdict {
	f.t.Helper()
	v := f.state.Apply(fsm.Entry{Index: f.state.Meta().Index + 1, Term: 1, Proposals: []fsm.Proposal{{Term: 1, Command: c}}})[0]
	require.Equal(f.t, fsm.Accepted, v.Reason)
	return v
}

func (f *fixture) wait(seconds int) {
	for range seconds {
		f.apply(&fsm.Tick{ElapsedMS: 1000})
	}
}

func (f *fixture) start(id fsm.DispatcherID) {
	f.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id, To: "n1"})
	f.report(id, fsm.PlacementReport{What: fsm.ReportRunning})
}

func (f *fixture) report(id fsm.DispatcherID, r fsm.PlacementReport) {
	row, _ := f.state.Dispatcher(id)
	r.Dispatcher, r.Epoch = id, row.Epoch
	f.apply(&fsm.ReportPlacements{Node: "n1", Incarnation: f.inc, Reports: []fsm.PlacementReport{r}})
}

func (f *fixture) input() Input {
	return Input{
		View: f.state.View(), NowMS: int64(f.state.Meta().TimeMS), Previous: f.last, Source: f.source, Recalled: f.recalled,
		Nodes: map[fsm.Incarnation]Node{f.inc: {Reachable: f.reachable}},
		Progress: func(row fsm.Dispatcher) (session.Progress, bool) {
			p, ok := f.progress[row.ID]
			return p, ok
		},
	}
}

// expect also checks the rule that ties concerns to health, so that every test covers it.
func (f *fixture) expect(state State, reason string) Health {
	f.t.Helper()
	feed, _ := f.state.Changefeed("f")
	f.last = Evaluate(f.input(), feed)
	if state != OK && state != Copying && reason != ReasonNotRunning && reason != ReasonRemoving {
		require.NotEmpty(f.t, f.last.Concerns)
	}
	for _, c := range f.last.Concerns {
		require.False(f.t, c.NeedsAction && state == OK)
		require.Regexp(f.t, `^(Changefeed f|Table \S+ of changefeed f) .*\.$`, c.Summary)
		require.NotEmpty(f.t, c.NextStep)
	}
	require.Equal(f.t, state.String()+" "+reason, f.last.State.String()+" "+f.last.Reason)
	return f.last
}

func TestTheStartTimeOutlastsTheHistory(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	began := int64(f.state.Meta().TimeMS)
	for range 2 * fsm.DefaultPolicy().KeepHistoryEach {
		f.report(1, fsm.PlacementReport{What: fsm.ReportStopped, Reason: "SINK_ERROR", Detail: "x" + strings.Repeat("ü", 5000)})
		f.expect(Retrying, "SINK_ERROR")
		f.start(1)
		f.wait(30)
		h := f.expect(Retrying, "SINK_ERROR")
		require.Equal(t, began, h.SinceMS)
		require.Equal(t, int64(f.state.Meta().TimeMS)-began, h.LagMS)
		require.True(t, utf8.ValidString(h.Detail))
	}
	f.wait(30)
	f.expect(OK, "")
}

func TestAnUnreachableNodeIsAStall(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.expect(OK, "")
	f.reachable = false
	f.expect(Retrying, ReasonNodeUnreachable)
}

func TestAMoveThatHangsIsAStall(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.apply(&fsm.RegisterNode{Node: "n2", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1})
	f.apply(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, From: "n1", To: "n2"})
	f.expect(OK, "")
	f.wait(5)
	f.expect(Retrying, ReasonNotRunning)
}

func TestACopyOnAnOlderNodeIsRecognized(t *testing.T) {
	newFixture(t, fsm.Position{TS: 1, Stage: fsm.StageNone}).expect(Copying, ReasonInitialCopy)
}

func TestAnUndecidedBarrierStopsTheChangefeed(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	feed, _ := f.state.Changefeed("f")
	key := fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: 10, Stage: fsm.StageSyncPoint}}
	report := func(id fsm.DispatcherID, r fsm.BarrierReport) {
		row, _ := f.state.Dispatcher(id)
		r.Key, r.Pairs = key, []fsm.Pair{{Dispatcher: id, Epoch: row.Epoch}}
		f.apply(&fsm.ReportBarrier{Node: "n1", Incarnation: f.inc, Reports: []fsm.BarrierReport{r}})
	}
	report(1, fsm.BarrierReport{What: fsm.BarrierReportWaiting, Spec: fsm.SyncPointSpec()})
	report(2, fsm.BarrierReport{What: fsm.BarrierReportWaiting, Spec: fsm.SyncPointSpec(), Earlier: feed.Start})
	f.expect(OK, "")
	b, _ := f.state.Barrier(key)
	report(b.Writer, fsm.BarrierReport{What: fsm.BarrierReportUnknown, Permission: b.Permission})
	f.report(b.Writer, fsm.PlacementReport{What: fsm.ReportStopped})
	f.expect(Stopped, ReasonBarrierUndecided)
}

func TestASkippedTableDegradesHealthWithoutLag(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.progress = map[fsm.DispatcherID]session.Progress{
		1: {StateAgeMS: 1, SkipReason: "NO_PRIMARY_KEY", SkipDetail: "x" + strings.Repeat("ü", 5000)}, 2: {StateAgeMS: 1},
	}
	f.expect(Degraded, ReasonTableSkipped)
	f.wait(30)
	h := f.expect(Degraded, ReasonTableSkipped)
	require.Zero(t, h.LagMS)
	require.Equal(t, []SkippedTable{{fsm.TableRef{Schema: "public", Name: "t"}, "NO_PRIMARY_KEY", "x" + strings.Repeat("ü", 510) + "..."}}, h.Skipped)

	f.progress[2] = session.Progress{StateAgeMS: 1, StallReason: "SOURCE_STALLED"}
	require.Len(t, f.expect(Retrying, "SOURCE_STALLED").Skipped, 1)
	f.progress[2] = session.Progress{StateAgeMS: 1}
	f.expect(Degraded, ReasonTableSkipped)

	f.apply(&fsm.RegisterNode{Node: "n2", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1})
	f.apply(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, From: "n1", To: "n2"})
	delete(f.progress, 1)
	require.Len(t, f.expect(Degraded, ReasonTableSkipped).Skipped, 1, "a move is no proof of recovery")
}

func TestCopiesAreSummedPerTableAndBounded(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.apply(&fsm.AddTables{Changefeed: "f", Tables: []fsm.TableSpec{{Schema: "public", Name: "big", SplitKeys: []string{"a", "b"}}}})
	f.progress = map[fsm.DispatcherID]session.Progress{
		3: {StateAgeMS: 1, CopiedRows: 100},
		4: {StateAgeMS: 1, Copying: true, CopiedRows: 50, CopyTotal: 100, CopyETAMS: 700},
		5: {StateAgeMS: 1, Copying: true, CopiedRows: 90, CopyTotal: 100, CopyETAMS: 100},
	}
	for id := range f.progress {
		f.start(id)
	}
	big := fsm.TableRef{Schema: "public", Name: "big"}
	require.Equal(t, []Copy{{big, 240, 300, 700, 0}}, f.expect(Copying, ReasonInitialCopy).Copies)
	f.progress[5] = session.Progress{StateAgeMS: 1, Copying: true}
	require.Equal(t, []Copy{{big, 150, 0, 0, 0}}, f.expect(Copying, ReasonInitialCopy).Copies)

	var all Tables
	for range maxListed + 1 {
		all.add(fsm.Table{}, &tableTally{copying: true, skipped: SkippedTable{Reason: "X"}})
	}
	require.Equal(t, []int{maxListed, maxListed, maxListed + 1, maxListed + 1},
		[]int{len(all.Copies), len(all.Skipped), all.CopyCount, all.SkippedCount})
}
