package explore

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// `make explore` searches the large worlds exhaustively; this test stops at a state limit.
// statesOfEach bounds the search in each world. The nightly run has no such bound.
const statesOfEach = 1_500

func TestNoWorldBreaksARule(t *testing.T) {
	for _, w := range Worlds() {
		t.Run(w.Name, func(t *testing.T) {
			r, err := Explore(t.Context(), Config{World: w, MaxStates: statesOfEach})
			if err != nil {
				require.ErrorIs(t, err, ErrTooLarge)
			}
			require.Nil(t, r.Found)
			t.Logf("%d states, %d transitions, %d standings, %d real transitions, depth %d, complete %t",
				r.States, r.Transitions, r.FSMStates, r.Applied, r.Depth, err == nil)
		})
	}
}

// statesForSeededBugs is enough to find the bugs that `make mutants ONLY=seeded` plants for the following tests.
const statesForSeededBugs = 60_000

func TestGroupBarriersRaceWithMoves(t *testing.T) { requireNoViolation(t, groupBarrierMoveWorld()) }

func TestGroupBarriersRaceWithSplits(t *testing.T) { requireNoViolation(t, groupBarrierSplitWorld()) }

func TestCheckpointsRaceWithMoves(t *testing.T) { requireNoViolation(t, checkpointMoveWorld()) }

func TestCheckpointsRaceWithSplits(t *testing.T) { requireNoViolation(t, checkpointSplitWorld()) }

func TestGroupWatermarkPassesNoShard(t *testing.T) { requireNoViolation(t, groupWatermarkSplitWorld()) }

func TestGroupWatermarkPassesNoNewShard(t *testing.T) {
	requireNoViolation(t, groupWatermarkSignUpWorld())
}

func requireNoViolation(t *testing.T, w *World) {
	t.Helper()
	r, err := Explore(t.Context(), Config{World: w, MaxStates: statesForSeededBugs})
	if err != nil {
		require.ErrorIs(t, err, ErrTooLarge)
	}
	if r.Found != nil {
		require.NoError(t, r.Found.Err, "after %d steps and %d states\n%s", r.Found.Steps, r.States, r.Found.Script)
	}
}
