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
