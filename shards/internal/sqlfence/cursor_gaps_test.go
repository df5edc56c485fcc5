package sqlfence

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func runsOf(ids []int64) (runs []Range) {
	for _, id := range ids {
		if last := len(runs) - 1; last >= 0 && runs[last].High == id-1 {
			runs[last].High = id
		} else {
			runs = append(runs, Range{id, id})
		}
	}
	return runs
}

func TestARangeWithoutRunsHasTheOtherIDs(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		low := random.Int64N(10)
		whole := Range{low, low + random.Int64N(10)}
		var present, missing []int64
		for id := range int64(20) {
			if random.IntN(2) == 0 {
				present = append(present, id)
			} else if whole.Low <= id && id <= whole.High {
				missing = append(missing, id)
			}
		}
		require.Equal(t, runsOf(missing), whole.without(runsOf(present)), "seed %d", seed)
	}
}

func (h *Horizons) due(seconds int64) []Range {
	due, _, _ := h.beginReview(time.Unix(seconds, 0))
	return due
}

func TestTheHorizonPassesNoIDBeforeItsGapsAreKnown(t *testing.T) {
	var h Horizons
	passed, era := h.endProbe(Sample{Maximum: 9})
	require.Zero(t, h.Current().ID)
	h.endScan(era, Range{1, 4}, []Range{{1, 1}, {4, 4}})
	require.EqualValues(t, 4, h.Current().ID)
	h.endScan(era, passed, []Range{{1, 4}, {9, 9}})
	require.EqualValues(t, 9, h.Current().ID)
	require.Equal(t, []Range{{2, 3}, {5, 8}}, h.due(1), "the later of two scans cannot close a gap")
}

func TestAGapIsReviewedLessOftenAsItAges(t *testing.T) {
	var h Horizons
	h.endScan(0, Range{1, 3}, []Range{{1, 1}, {3, 3}})
	var reviews int
	for now := int64(5); now < 3600; now += 5 {
		reviews += len(h.due(now))
	}
	require.InDelta(t, 65, reviews, 5, "one a minute, and a few more at first")
}

func TestTheFloorStandsForDeletedEventsAndTheirGaps(t *testing.T) {
	var h Horizons
	h.endScan(0, Range{1, 9}, []Range{{1, 1}, {3, 6}, {9, 9}})
	require.True(t, h.endReview(0, 5))
	require.True(t, h.endReview(0, 2), "a late event does not lower it")
	require.Equal(t, []Range{{1, 4}, {7, 8}}, h.due(1))
	h.Reported([]Range{{2, 2}, {8, 8}})
	require.Equal(t, []Range{{1, 1}, {3, 4}, {7, 7}}, h.due(2))
}

func TestGapsAreBoundedAndForgottenWithTheServer(t *testing.T) {
	var h Horizons
	for id := int64(2); id <= 4*maxGaps; id += 2 {
		h.endScan(0, Range{id - 1, id}, []Range{{id, id}})
	}
	due := h.due(1)
	require.Len(t, due, maxGaps)
	require.True(t, slices.Contains(due, Range{4*maxGaps - 1, 4*maxGaps - 1}))
	h.see(2, 0)
	h.endScan(0, Range{1, 3}, nil)
	require.Empty(t, h.due(2))
	require.False(t, h.endReview(0, 1))
}
