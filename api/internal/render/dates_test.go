package render_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/grouphealth"
)

// datedGroup is the group g, whose two shards have no owner yet, in a log with a wall clock.
type datedGroup struct {
	*fsm.State

	t      *testing.T
	term   uint64
	wallMS int64
	group  fsm.Group
	worker fsm.Node
}

func newDatedGroup(t *testing.T) *datedGroup {
	g := &datedGroup{State: fsm.New(), t: t, term: 1, wallMS: 1_800_000_000_000}
	g.do(&fsm.BeginTerm{Server: "s1"}, &fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap},
		&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level9}, &fsm.SetFeatureLevel{Level: fsm.Level9}, &fsm.Tick{})
	g.pass(1)
	g.do(&fsm.CreateGroup{Name: "g", Count: 2}, &fsm.RegisterNode{
		Node: "g/w", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Barriers: fsm.BarriersArrive, Checkpoints: fsm.BarriersArrive,
	})
	g.group, _ = g.Group("g")
	g.worker, _ = g.Node("g/w")
	return g
}

func (g *datedGroup) do(commands ...fsm.Command) {
	for _, c := range commands {
		v := g.Apply(fsm.Entry{Index: g.Meta().Index + 1, Term: g.term, Proposals: []fsm.Proposal{{Term: g.term, WallMS: g.wallMS, Command: c}}})[0]
		require.True(g.t, v.OK(), v.Sentence())
	}
}

func (g *datedGroup) pass(seconds int) {
	for range seconds {
		g.wallMS += 1000
		g.do(&fsm.Tick{ElapsedMS: 1000})
	}
}

func (g *datedGroup) outage(seconds int64) {
	g.term, g.wallMS = g.term+1, g.wallMS+1000*seconds
	g.do(&fsm.BeginTerm{Server: "s1"}, &fsm.Tick{})
}

func (g *datedGroup) run() {
	for id := range fsm.DispatcherID(2) {
		g.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id + 1, To: g.worker.Name})
		row, _ := g.Dispatcher(id + 1)
		g.do(&fsm.ReportPlacements{
			Node: g.worker.Name, Incarnation: g.worker.Incarnation,
			Reports: []fsm.PlacementReport{{Dispatcher: row.ID, Epoch: row.Epoch, What: fsm.ReportRunning}},
		})
	}
}

func TestADurationIncludesAnOutage(t *testing.T) {
	g := newDatedGroup(t)
	g.run()
	beganMS := g.wallMS
	g.do(&fsm.RequestBarrier{Group: "g", Name: "b"})
	g.pass(1)
	g.outage(90)
	g.pass(1)
	b, _ := g.OpenGroupBarrier(g.group.ID)
	require.EqualValues(t, 92_000, render.GroupBarrier(g.View(), "g", b, g.wallMS).GetOpenMs())

	g.do(&fsm.Goodbye{Node: g.worker.Name, Incarnation: g.worker.Incarnation})
	ended := render.History(g.View(), 1)[0]
	require.Equal(t, beganMS, ended.GetWallMs()-int64(ended.GetRanMs()))
}

func TestAnOutageDoesNotUseUpAProblemsPatience(t *testing.T) {
	g := newDatedGroup(t)
	needsAction := func() bool {
		unowned := grouphealth.New(grouphealth.Input{View: g.View(), WallMS: g.wallMS}, g.group).Evaluate().Concerns[0]
		require.Equal(t, grouphealth.ReasonShardUnowned, unowned.Reason)
		return unowned.NeedsAction
	}
	g.pass(1)
	g.outage(90)
	g.pass(1)
	require.False(t, needsAction())
	g.pass(60)
	require.True(t, needsAction())
}

func TestTheRecordOfALaterRoundSaysSo(t *testing.T) {
	g := newDatedGroup(t)
	g.run()
	g.do(&fsm.RequestBarrier{Group: "g", Name: "b"})
	b, _ := g.OpenGroupBarrier(g.group.ID)
	row, _ := g.Dispatcher(1)
	g.do(&fsm.ReportBarrier{Node: g.worker.Name, Incarnation: g.worker.Incarnation, Reports: []fsm.BarrierReport{
		{Key: b.Key, What: fsm.BarrierReportWaiting, Pairs: []fsm.Pair{{Dispatcher: row.ID, Epoch: row.Epoch}}},
	}})
	require.Empty(t, render.BarrierRecord(g.View(), b).GetIncomplete())
	g.pass(3)
	b, _ = g.OpenGroupBarrier(g.group.ID)
	require.Contains(t, render.BarrierRecord(g.View(), b).GetIncomplete(), "latest round")
}
