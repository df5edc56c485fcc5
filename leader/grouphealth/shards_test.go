package grouphealth

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/liveness"
)

func TestTheIsolatedShardWithTheMostCrashesIsNamed(t *testing.T) {
	healthy := func(isolated *tally) {
		isolated.addByCrashes(fsm.Shard{Name: "healthy"}, fsm.Dispatcher{ID: 1}, 5, 80_000)
	}
	poison := func(isolated *tally) {
		isolated.addByCrashes(fsm.Shard{Name: "poison"}, fsm.Dispatcher{ID: 2}, 9, 108_000)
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
	for want, contact := range map[State]liveness.Contact{OK: {Heard: true}, Unknown: {}, Stalled: {Heard: true, Silent: true}} {
		in := Input{View: s.View(), Contact: func(*fsm.Node) liveness.Contact { return contact }}
		require.Equal(t, want, New(in, group).Evaluate().State)
	}
}

func TestAShardThatCatchesErrorsWorksButIsNotOK(t *testing.T) {
	s := newScene(t)
	s.start()
	s.pass(700)
	for ageMS, needsAction := range map[int64]bool{590_000: false, 600_000: true} {
		h := s.health(session.Progress{StallReason: session.ReasonErrorsCaught, StallDetail: "the cache is down", StateAgeMS: ageMS})
		require.Equal(t, Degraded, h.State)
		require.Equal(t, 1, h.Running)
		require.Len(t, h.Concerns, 1)
		require.Equal(t, "SHARD_ERRORS_CAUGHT", h.Concerns[0].Reason)
		require.Contains(t, h.Concerns[0].Cause, "the cache is down")
		require.Equal(t, needsAction, h.Concerns[0].NeedsAction)
	}
}
