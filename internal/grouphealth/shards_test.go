package grouphealth

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestTheIsolatedShardWithTheMostCrashesIsNamed(t *testing.T) {
	healthy := func(isolated *tally) {
		isolated.addByCrashes(fsm.Table{Name: "healthy"}, fsm.Dispatcher{ID: 1, PhaseMS: 80_000}, 5)
	}
	poison := func(isolated *tally) {
		isolated.addByCrashes(fsm.Table{Name: "poison"}, fsm.Dispatcher{ID: 2, PhaseMS: 108_000}, 9)
	}
	for _, order := range [][]func(*tally){{healthy, poison}, {poison, healthy}} {
		var isolated tally
		for _, add := range order {
			add(&isolated)
		}
		require.Equal(t, "poison", isolated.table.Name)
		require.EqualValues(t, 2, isolated.row.ID)
		require.Equal(t, 2, isolated.count)
		require.EqualValues(t, 80_000, isolated.sinceMS, "the concern still began with the earliest")
	}
}

func TestAHandoverIsNotOKWithoutAWorkerThatIsHeard(t *testing.T) {
	s := fsm.New()
	apply := func(c fsm.Command) fsm.Facts {
		v := s.Apply(fsm.Entry{Index: s.Meta().Index + 1, Term: 1, Proposals: []fsm.Proposal{{Term: 1, Command: c}}})[0]
		require.True(t, v.OK(), v.Sentence())
		return v.Facts
	}
	apply(&fsm.BeginTerm{Server: "s1"})
	apply(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap})
	apply(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level6})
	apply(&fsm.SetFeatureLevel{Level: fsm.Level6})
	apply(&fsm.CreateGroup{Name: "g", Count: 1})
	for _, name := range []fsm.NodeName{"g/old", "g/new"} {
		apply(&fsm.RegisterNode{Node: name, Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	}
	apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: "g/old"})
	row, _ := s.Dispatcher(1)
	apply(&fsm.ReportPlacements{Node: "g/old", Incarnation: row.Incarnation, Reports: []fsm.PlacementReport{{
		PlacementPosition: fsm.PlacementPosition{Dispatcher: 1, Epoch: row.Epoch}, What: fsm.ReportRunning,
	}}})
	apply(&fsm.Goodbye{Node: "g/old", Incarnation: row.Incarnation})
	group, _ := s.Group("g")
	for want, contact := range map[State]Contact{OK: {Heard: true}, Unknown: {}, Stalled: {Heard: true, Silent: true}} {
		in := Input{View: s.View(), Contact: func(*fsm.Node) Contact { return contact }}
		require.Equal(t, want, New(in, group).Evaluate().State)
	}
}
