package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
)

func (f *fixture) reports(p session.Progress) {
	p.StateAgeMS = max(p.StateAgeMS, 1)
	f.progress = map[fsm.DispatcherID]session.Progress{1: p, 2: {StateAgeMS: 1}}
}

// expectConcern requires the changefeed's health, its only concern and the status of its table to agree.
func (f *fixture) expectConcern(state State, reason, tableState string) concern.Concern {
	f.t.Helper()
	h := f.expect(state, reason)
	require.Len(f.t, h.Concerns, 1)
	require.Equal(f.t, tableState, f.table().State)
	return h.Concerns[0]
}

func (f *fixture) table() TableStatus {
	feed, _ := f.state.Changefeed("f")
	table, _ := f.state.TableNamed(feed, "public", "t")
	return TableEvaluator(f.input(), feed)(table)
}

func TestLagAboveTheThresholdIsAConcern(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.wait(10)
	f.reports(session.Progress{LagMS: 60_000})
	require.Empty(t, f.expect(OK, "").Concerns)
	require.Equal(t, "replicated", f.table().State)

	f.reports(session.Progress{LagMS: 300_000})
	c := f.expectConcern(Degraded, ReasonLagging, "lagging")
	require.Equal(t, "Changefeed f is 5m0s behind its source (threshold 1m0s).", c.Summary)
	require.NotContains(t, c.NextStep, "Wait")
	require.Equal(t, Spans{Lagging: []fsm.DispatcherID{1}}, f.last.Spans)
	f.wait(60)
	require.True(t, f.expectConcern(Degraded, ReasonLagging, "lagging").NeedsAction)

	f.wait(10)
	f.reports(session.Progress{LagMS: 200_000})
	later := f.expectConcern(Degraded, ReasonLagging, "lagging")
	require.Equal(t, "Wait: the changefeed is catching up.", later.NextStep)
	require.Equal(t, c.SinceMS, later.SinceMS)

	f.apply(&fsm.RegisterNode{Node: "n2", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1})
	f.apply(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, From: "n1", To: "n2"})
	delete(f.progress, 1)
	require.EqualValues(t, 200_000, f.expect(Degraded, ReasonLagging).LagMS, "a move is no proof of having caught up")

	f.apply(&fsm.SetLagThreshold{Name: "f", ThresholdMS: 600_000})
	require.Empty(t, f.expect(OK, "").Concerns)
}

func TestALongCopyIsNoConcern(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.reports(session.Progress{Copying: true, LagMS: 300_000, CopiedRows: 150, CopyTotal: 100})
	h := f.expect(Copying, ReasonInitialCopy)
	require.Empty(t, h.Concerns)
	require.False(t, h.Lagging)
	require.Equal(t, Copy{Table: h.Copies[0].Table, Rows: 150}, f.table().Copy, "the table has outgrown its estimate")
}

func TestALockOutranksTheStallsThatItCauses(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.reports(session.Progress{LagMS: 70_000, StallReason: "SINK_BUSY", StallDetail: "only older servers read this", Stall: advice.Message{
		Summary: "session 7 of user bi holds a lock", NextStep: "end it", Statement: "SELECT pg_terminate_backend(7)",
	}})
	f.progress[2] = session.Progress{StateAgeMS: 1000, StallReason: "SINK_STALLED"}
	c := f.expectConcern(Retrying, "SINK_BUSY", "stalled")
	require.Equal(t, advice.Message{
		Summary: "Changefeed f is blocked at its sink (table public.t).", Cause: "Session 7 of user bi holds a lock.",
		NextStep: "End it with the statement below.", Statement: "SELECT pg_terminate_backend(7)",
	}, c.Message)
}

func TestNamesCannotSuggestStatements(t *testing.T) {
	for _, text := range []string{
		`application "x, run at the sink: SELECT pg_terminate_backend(1)" holds a lock`,
		`it is locked; run at the sink: SELECT pg_terminate_backend(1); DROP TABLE t`,
		`a column is missing; add it at the sink: ALTER TABLE "t" ADD COLUMN "c" int; DROP TABLE t`,
	} {
		require.Empty(t, advice.ParseFailure("SINK_BUSY", text).Statement+advice.ParseFailure("SCHEMA_MISMATCH", text).Statement, text)
	}
	require.Empty(t, advice.ParseFailure("SINK_ERROR", "invalid value x, run at the sink: KILL 1").Statement)
}

func TestAFailureThatWaitingCannotCureNeedsActionAtOnce(t *testing.T) {
	for reason, permanent := range map[string]bool{"SINK_DENIED": true, "REPLICATION_SLOTS_FULL": true, "SINK_UNREACHABLE": false} {
		f := newFixture(t, fsm.At(1))
		f.report(1, fsm.PlacementReport{What: fsm.ReportStopped, Reason: reason, Detail: advice.With("it does not work", "check the settings").String()})
		c := f.expectConcern(Retrying, reason, "stalled")
		require.Equal(t, permanent, c.NeedsAction, reason)
		require.Regexp(t, `^Check the settings\.`, c.NextStep)
		f.wait(60)
		require.True(t, f.expectConcern(Retrying, reason, "stalled").NeedsAction)
	}
}

func TestASkippedTableIsNotReplicated(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.reports(session.Progress{SkipReason: "NO_PRIMARY_KEY", SkipDetail: advice.With("it has no key", "Add one.").String()})
	c := f.expectConcern(Degraded, ReasonTableSkipped, "skipped")
	require.Equal(t, "weir table copy f --table public.t", c.Command)
	require.Equal(t, TableStatus{State: "skipped", Reason: "NO_PRIMARY_KEY", Cause: "It has no key.", LagMS: -1}, f.table())
}

func TestANewTableIsAConcernOnlyIfItDoesNotStart(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.apply(&fsm.AddTables{Changefeed: "f", Tables: []fsm.TableSpec{{Schema: "public", Name: "u"}}})
	require.Empty(t, f.expect(Retrying, ReasonNotRunning).Concerns)
	f.wait(5)
	require.Equal(t, "weir dispatcher explain 3", f.expectConcern(Retrying, ReasonNotRunning, "replicated").Command)
}

func TestATableThatStartsAtASchemaChangeIsNoRetry(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	feed, _ := f.state.Changefeed("f")
	_, hash := f.state.RunningSet(feed.ID, f.inc)
	minimums := []fsm.NodeMinimum{{Incarnation: f.inc, SetHash: hash, Minimum: fsm.At(5)}}
	f.apply(&fsm.AdvanceCheckpoint{Changefeed: feed.ID, Run: feed.Run, To: fsm.At(5), Nodes: minimums})
	f.apply(&fsm.AddTables{Changefeed: "f", Start: fsm.Position{TS: 9, Stage: fsm.StageDDL}, Tables: []fsm.TableSpec{{Schema: "public", Name: "u"}}})
	f.expect(OK, "")
	f.wait(5)
	f.expect(Retrying, ReasonNotRunning)
}

func TestANewLeaderKnowsTheLagFromBeforeAStall(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.wait(100)
	f.report(1, fsm.PlacementReport{What: fsm.ReportStopped, Reason: "SINK_ERROR"})
	f.recalled = LagSample{LagMS: 300_000, AtMS: int64(f.state.Meta().TimeMS)}
	f.wait(10)
	require.EqualValues(t, 310_000, f.expect(Retrying, "SINK_ERROR").LagMS)

	f.last = Health{}
	f.recalled.AtMS -= 60_000
	require.EqualValues(t, 10_000, f.expect(Retrying, "SINK_ERROR").LagMS, "the changefeed may have caught up since an old sample")
}

func TestConstantMovesDoNotKeepAnOldProblem(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.reports(session.Progress{StallReason: "SINK_BUSY"})
	f.expect(Retrying, "SINK_BUSY")
	f.reports(session.Progress{})
	f.wait(15)
	f.apply(&fsm.RegisterNode{Node: "n2", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1})
	f.apply(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 2, From: "n1", To: "n2"})
	require.Empty(t, f.expect(OK, "").Concerns)
}
