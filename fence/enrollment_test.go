package fence_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
)

// ticked returns a tracker whose tick 10 has renewed incarnation 5 at time 0, and that tick's batch.
func ticked(t *testing.T) (*fence.Tracker, *fence.Batch) {
	t.Helper()
	appends := fence.NewAppends()
	tr := newTracker(t, appends)
	tr.RecordHeartbeat(beat(5, 1), at(0))
	require.Empty(t, tr.CaptureEnrolled().Incarnations())
	b := tr.Capture()
	appends.NoteAppend(10, at(0))
	require.Len(t, tr.Release(b, testTerm, nil, at(0)), 1)
	return tr, b
}

func TestHazard_ARenewalOutlivesAViewThatLacksItsNode(t *testing.T) {
	tr, b := ticked(t)
	tr.Enroll(b, 10)
	tr.RecordHeartbeat(beat(5, 2), at(time.Second))
	require.Empty(t, tr.Capture().Incarnations())
	require.Equal(t, []uint64{5}, tr.CaptureEnrolled().Incarnations())

	require.Empty(t, tr.Due(at(time.Second), nil)) // with a view from before the registration
	nodes := []fence.Node{node(5, 10)}
	require.Empty(t, tr.Due(at(time.Second+testWait-1), nodes))
	require.Len(t, tr.Due(at(time.Second+testWait), nodes), 1)
}

func TestHazard_ATickThatIsDueEnrollsNobody(t *testing.T) {
	for _, forgotten := range []bool{false, true} {
		tr, b := ticked(t)
		require.Len(t, tr.Due(at(testWait), []fence.Node{node(5, 10)}), 1)
		if forgotten {
			tr.Due(at(testWait), nil)
		}
		tr.RecordHeartbeat(beat(5, 2), at(testWait))
		tr.Enroll(b, 10) // by a loop that was paused
		require.Empty(t, tr.CaptureEnrolled().Incarnations())

		tr.Enroll(tr.Capture(), 11)
		tr.RecordHeartbeat(beat(5, 3), at(testWait))
		require.Equal(t, []uint64{5}, tr.CaptureEnrolled().Incarnations())
	}
}
