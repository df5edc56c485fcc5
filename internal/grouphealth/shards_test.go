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
	s := newScene(t)
	old := s.start()
	s.register()
	s.apply(&fsm.Goodbye{Node: old.Name, Incarnation: old.Incarnation})
	group, _ := s.Group("g")
	for want, contact := range map[State]Contact{OK: {Heard: true}, Unknown: {}, Stalled: {Heard: true, Silent: true}} {
		in := Input{View: s.View(), Contact: func(*fsm.Node) Contact { return contact }}
		require.Equal(t, want, New(in, group).Evaluate().State)
	}
}
