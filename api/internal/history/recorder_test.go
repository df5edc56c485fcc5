package history

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/role"
	"github.com/weir-project/weir/internal/rpc/host"
)

// rig is a leader's recorder, and the server around it. Tests run its rounds themselves.
type rig struct {
	*Recorder
	host.Replica

	t       testing.TB
	state   *fsm.State
	nowMS   int64
	diskLow bool
	current []*weirv1.Concern
	peers   map[fsm.ServerID]weirv1.HistoryClient
}

func (*rig) Leadership() role.Leadership { return role.Leadership{Term: 1, Leading: true} }

func (r *rig) AppliedView() (*fsm.View, bool) { return r.state.View(), true }

func newRig(t testing.TB) *rig {
	r := &rig{t: t, state: fsm.New(), nowMS: epochMS}
	r.Recorder = New(host.New(host.Config{
		ID: "s1", Replica: r, Timers: clock.SystemTimers{}, Logger: hclog.NewNullLogger(), Wall: func() int64 { return r.nowMS },
	}), r, t.TempDir())
	close(r.loaded)
	r.apply(&fsm.BeginTerm{Server: "s1"})
	r.apply(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap})
	r.apply(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.HighestLevel})
	r.apply(&fsm.SetFeatureLevel{Level: fsm.HighestLevel})
	return r
}

func (r *rig) Local() (*fsm.View, time.Duration, bool)          { return r.state.View(), 0, true }
func (r *rig) Contact() (bool, time.Duration)                   { return true, 0 }
func (*rig) Expand(e *weirv1.HistoryEvent) *weirv1.HistoryEvent { return e }
func (r *rig) AppliedIndex() uint64                             { return r.state.Meta().Index }
func (r *rig) Peers() map[fsm.ServerID]weirv1.HistoryClient     { return r.peers }
func (r *rig) DiskLow() bool                                    { return r.diskLow }

func (r *rig) Observe(context.Context, *fsm.View) ([]*weirv1.Concern, []Sample, error) {
	return r.current, nil, nil
}

func (r *rig) apply(c fsm.Command) fsm.Facts {
	entry := fsm.Entry{Index: r.AppliedIndex() + 1, Term: 1, Proposals: []fsm.Proposal{{Term: 1, WallMS: r.nowMS, By: "ann", Command: c}}}
	verdicts := r.state.Apply(entry)
	if !verdicts[0].OK() {
		r.t.Fatal(verdicts[0].Sentence())
	}
	r.Applied(entry, verdicts)
	return verdicts[0].Facts
}

func (r *rig) rounds(n int) {
	for range n {
		r.nowMS += periodMS
		r.round(r.t.Context())
	}
}

// events returns the oldest first.
func (r *rig) events(kinds ...string) (all []*event) {
	for cursor := ""; ; {
		page, next, err := r.Events(r.t.Context(), &weirv1.ListEventsRequest{Kinds: kinds}, cursor, 7)
		require.NoError(r.t, err)
		all, cursor = append(all, page.GetEvents()...), next
		if next == "" {
			slices.Reverse(all)
			return all
		}
	}
}

func (r *rig) createTables(n int) fsm.Incarnation {
	create := &fsm.CreateChangefeed{Name: "f", Source: "in://u:hunter2@h", Sink: "out:", SinkFenced: true}
	for i := range n {
		create.Tables = append(create.Tables, fsm.TableSpec{Schema: "public", Name: fmt.Sprint("t", i)})
	}
	r.apply(create)
	return r.apply(&fsm.RegisterNode{Node: "n1", LeaseMS: 3000, ClockClass: 1, Protocol: 1}).Incarnation
}

func (r *rig) failStart(inc fsm.Incarnation, id fsm.DispatcherID) {
	r.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id, To: "n1"})
	row, _ := r.state.Dispatcher(id)
	r.apply(&fsm.ReportPlacements{Node: "n1", Incarnation: inc, Reports: []fsm.PlacementReport{{
		Dispatcher: id, Epoch: row.Epoch, What: fsm.ReportStartFailed,
		Reason: "SINK_ERROR", Detail: "x://u:hunter2@db is down. Next step: Start it.",
	}}})
}

func total(events []*event) (n int) {
	for _, e := range events {
		n += int(max(e.GetCount(), 1))
	}
	return n
}

func TestFailuresAreNamedAndThenCounted(t *testing.T) {
	r := newRig(t)
	inc := r.createTables(1000)
	for id := range fsm.DispatcherID(1000) {
		r.failStart(inc, id+1)
	}
	events := r.events(kindFailure)
	require.Len(t, events, maxSimilar)
	require.Equal(t, 1000, total(events))
	require.Equal(t, "Table public.t0 of changefeed f failed on node n1.", events[0].GetSummary())
	require.Equal(t, "x://u:[redacted]@db is down.", events[0].GetCause())
	require.Equal(t, "Start it.", events[0].GetNextStep())
	for range repeatRounds {
		r.failStart(inc, 1)
		r.rounds(1)
	}
	events = r.events(kindFailure)
	require.Len(t, events, maxSimilar+1)
	require.Equal(t, 1000+repeatRounds, total(events))
	require.NotContains(t, fmt.Sprint(r.events()), "hunter2")
}

func TestRequestsNameTheirRequester(t *testing.T) {
	r := newRig(t)
	inc := r.createTables(3)
	for _, ids := range [][]fsm.DispatcherID{{1}, {2, 3}} {
		for _, id := range ids {
			r.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id, To: "n1"})
			row, _ := r.state.Dispatcher(id)
			r.apply(&fsm.ReportPlacements{Node: "n1", Incarnation: inc, Reports: []fsm.PlacementReport{{
				Dispatcher: id, Epoch: row.Epoch, What: fsm.ReportRunning,
			}}})
		}
		r.rounds(1)
	}
	r.Completed(&weirv1.CopyTablesRequest{Changefeed: "f", Tables: []*weirv1.TableRef{{Schema: "public", Name: "t1"}}}, "bob")
	var lines []string
	for _, e := range r.events(kindRequest)[1:] {
		lines = append(lines, e.GetBy()+": "+e.GetSummary())
	}
	require.Equal(t, []string{
		fmt.Sprintf("ann: The feature level was set to %d.", fsm.HighestLevel),
		"ann: Changefeed f was created with 3 tables.",
		"ann: Changefeed f added dispatcher 1 (public.t0) to node n1.",
		"ann: Changefeed f added 2 dispatchers to node n1.",
		"bob: Changefeed f was requested to copy public.t1.",
	}, lines)
}

func TestAStormStaysWithinItsLane(t *testing.T) {
	const rounds = 200
	r := newRig(t)
	for round := range rounds {
		for i := range 300 {
			r.submit(failureLane, &event{UnixMs: r.nowMS, Kind: kindFailure, Reason: fmt.Sprint(round, i), Cause: strings.Repeat("x", 500)})
		}
		r.rounds(1)
	}
	require.Less(t, r.store.snapshot()[eventStream].cost, burstBytes+rounds*bytesPerRound+2000)
	require.LessOrEqual(t, len(r.lanes[failureLane].waiting), maxWaiting+1)
	require.Equal(t, rounds*300, total(r.events(kindFailure))+total(r.lanes[failureLane].waiting))
	r.createTables(1)
	require.Len(t, r.events(kindRequest), 3)

	twoDays := int(laneCount) * (burstBytes + int(2*dayMS/periodMS)*bytesPerRound)
	require.Less(t, twoDays, eventStream.limit()/4*3, "docs/reference/limits.md promises two days")
}

func TestEveryCommandHasItsOwnWording(t *testing.T) {
	for kind := range fsm.CommandKind(255) {
		if command, ok := fsm.NewCommand(kind); ok {
			require.NotContains(t, describeCommand(&fsm.Proposal{Command: command}, &fsm.Facts{}, 0).GetSummary(), "The command")
		}
	}
}

func TestPasswordsAreRemoved(t *testing.T) {
	for _, text := range []string{"x://u:a@/hunter2@h", "host=h Password = 'a hunter2'", "ALTER ROLE r PASSWORD 'hunter2'", "?pwd=hunter2"} {
		require.NotContains(t, clean(text), "hunter2")
	}
	const harmless = `postgres://u@h:5432/db: password authentication failed for user "u"`
	require.Equal(t, harmless, clean(harmless+"\xfc"))
}

type peer struct {
	weirv1.HistoryClient

	of      *rig
	cluster string
}

func (p peer) PullHistory(_ context.Context, req *weirv1.PullHistoryRequest, _ ...grpc.CallOption) (*weirv1.PullHistoryResponse, error) {
	resp := p.of.Records(req)
	resp.Cluster = p.cluster
	return resp, nil
}

func TestPullsContinueAcrossPagesAndRestarts(t *testing.T) {
	r := newRig(t)
	for i, cluster := range []string{"c", "another", "c"} {
		restarted := newRig(t)
		for j := range 3 {
			restarted.store.add(filler(int64(10*i+j), pullPageBytes/2))
		}
		r.peers = map[fsm.ServerID]weirv1.HistoryClient{"s2": peer{of: restarted, cluster: cluster}}
		r.rounds(1)
	}
	require.Equal(t, []int64{0, 1, 2, 20, 21, 22}, fillerTimes(r.store))
}

func TestConcernsPassToTheNextLeader(t *testing.T) {
	lasting := &weirv1.Concern{Reason: "A", Subject: "a", Summary: "A lasts.", Severity: warning, SinceUnixMs: epochMS + 1}
	old, r := newRig(t), newRig(t)
	old.current = []*weirv1.Concern{lasting, {Reason: "B", Subject: "b", Summary: "B ends.", Severity: warning}}
	old.rounds(3)
	r.nowMS, r.peers = old.nowMS, map[fsm.ServerID]weirv1.HistoryClient{"s2": peer{of: old, cluster: "c"}}
	r.rounds(3) // the new leader has not noticed the problem yet
	r.current = []*weirv1.Concern{lasting}
	r.rounds(5)
	sinceMS, _ := r.ConcernSince("A", "a")
	require.Equal(t, epochMS+1, sinceMS)
	lasting.Severity, lasting.Summary = actionRequired, "A is worse."
	r.rounds(2)
	var summaries []string
	for _, e := range r.events(kindConcern, kindResolved) {
		summaries = append(summaries, e.GetSummary())
	}
	require.Equal(t, []string{"A lasts.", "B ends.", "Ended after 15s: B ends.", "A is worse."}, summaries)
}

func TestAConcernKeepsItsFirstDateForAsLongAsItLasts(t *testing.T) {
	r := newRig(t)
	dated := func(evidenceMS int64) *weirv1.Concern {
		c := &weirv1.Concern{Reason: "A", Subject: "a", Severity: warning, SinceUnixMs: evidenceMS}
		r.Date(c)
		return c
	}
	first := r.nowMS - 1000
	require.Equal(t, first, dated(first).GetSinceUnixMs())
	require.Equal(t, first, dated(first-300).GetSinceUnixMs(), "before the history has it")
	r.current = []*weirv1.Concern{dated(first + 300)}
	r.rounds(2)
	require.Equal(t, first, dated(first-60_000).GetSinceUnixMs())
	r.current = nil
	r.rounds(endedAfter + 1)
	require.Equal(t, r.nowMS, dated(r.nowMS).GetSinceUnixMs())
}

func TestRecurringConcernLastsFromItsOwnBeginning(t *testing.T) {
	r := newRig(t)
	for range 2 {
		r.current = []*weirv1.Concern{{Reason: "A", Subject: "a", Summary: "A fails.", Severity: warning, SinceUnixMs: epochMS}}
		r.rounds(3)
		r.current = nil
		r.rounds(10)
	}
	ends := r.events(kindResolved)
	require.Len(t, ends, 2)
	require.Equal(t, ends[0].GetSummary(), ends[1].GetSummary())
}

// BenchmarkApplied measures what history adds to a log entry of 256 admissions.
func BenchmarkApplied(b *testing.B) {
	r := newRig(b)
	entry := fsm.Entry{Proposals: slices.Repeat([]fsm.Proposal{{Command: &fsm.AdmitOperator{}}}, 256)}
	verdicts := slices.Repeat([]fsm.Verdict{{Reason: fsm.Accepted}}, 256)
	for b.Loop() {
		r.Applied(entry, verdicts)
	}
}

// BenchmarkOutcomes measures a round in which 10,000 operators and as many tables have failed.
func BenchmarkOutcomes(b *testing.B) {
	r := newRig(b)
	inc := r.createTables(10_000)
	for id := range fsm.DispatcherID(10_000) {
		r.failStart(inc, id+1)
	}
	for b.Loop() {
		outcomesOf(r.state.View(), r.applied.times)
	}
}

func TestANodeThatReturnsIsNoFailover(t *testing.T) {
	batch := operatorBatch{first: fsm.Operator{To: "n1"}, subjects: map[fsm.DispatcherID]string{1: "", 2: ""}, lostNode: "n1"}
	require.Contains(t, batch.describe(fsm.New().View()).GetSummary(), "started 2 dispatchers again on node n1")
}
