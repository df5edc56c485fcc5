package checker

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// checkpointHistory has four keys. Its second checkpoint follows the split of the odd ones.
type checkpointHistory struct {
	writes      []evidence.Entry
	checkpoints []Checkpoint
	outcomes    []BarrierOutcome
}

func newCheckpointHistory() *checkpointHistory {
	first := []Arrival{{"0", 2, "[1, 1]"}, {"1", 2, "[0, 0]"}}
	second := []Arrival{{"0", 2, "[1, 1]"}, {"1", 4, "[0]"}, {"3", 4, "[1]"}}
	return &checkpointHistory{
		writes: []evidence.Entry{{ID: 10, Table: "0"}, {ID: 10, Table: "2"}, {ID: 30, Table: "3"}, {ID: 50, Table: "1"}},
		checkpoints: []Checkpoint{
			{Barrier: "b", Arrivals: second, Seen: []int64{1, 0, 1, 1}, Position: 40},
			{Barrier: "a", Arrivals: first, Seen: []int64{1, 0, 1, 0}, Position: 20},
		},
		outcomes: []BarrierOutcome{{Barrier: "a", Arrivals: []Arrival{first[1], first[0]}}, {Barrier: "c", Canceled: true}},
	}
}

func (h *checkpointHistory) violations() []string {
	return slices.Concat(Checkpoints(4, h.checkpoints, h.writes).Violations, Publications(h.checkpoints, h.outcomes).Violations)
}

func TestCheckpointAnomalies(t *testing.T) {
	require.Empty(t, newCheckpointHistory().violations())
	for name, c := range map[string]struct {
		spoil func(*checkpointHistory)
		want  string
	}{
		"a write before the action's read":   {func(h *checkpointHistory) { h.checkpoints[0].Seen[1]++ }, "its action has read"},
		"a write before the action's commit": {func(h *checkpointHistory) { h.writes[3].ID = 39 }, "the store had [1 1 1 1]"},
		"an offset before its write":         {func(h *checkpointHistory) { h.writes[2].ID = 41 }, "the store had [1 0 1 0]"},
		"a missing shard":                    {func(h *checkpointHistory) { h.checkpoints[0].Arrivals = h.checkpoints[0].Arrivals[1:] }, "exactly one offset"},
		"a shard beside its halves": {
			func(h *checkpointHistory) {
				h.checkpoints[0].Arrivals = append(h.checkpoints[0].Arrivals, Arrival{"1", 2, "[0, 1]"})
			}, "exactly one offset",
		},
		"an empty value":       {func(h *checkpointHistory) { h.checkpoints[0].Arrivals[0].Value = "" }, "exactly one offset"},
		"a second commit":      {func(h *checkpointHistory) { h.checkpoints = append(h.checkpoints, h.checkpoints[0]) }, "and again"},
		"a lost checkpoint":    {func(h *checkpointHistory) { h.checkpoints = h.checkpoints[:1] }, "has no checkpoint"},
		"a canceled barrier":   {func(h *checkpointHistory) { h.outcomes[1].Barrier = "b" }, "was canceled"},
		"a misinformed client": {func(h *checkpointHistory) { h.outcomes[0].Arrivals[0].Value = "[0, 1]" }, "has received"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newCheckpointHistory()
			c.spoil(h)
			require.Len(t, h.violations(), 1)
			require.Contains(t, h.violations()[0], c.want)
		})
	}
}

func TestGroupWatermarkAnomalies(t *testing.T) {
	check := func(watermark, stored int64) *Report {
		return GroupWatermark([]GroupWatermarkSample{{}, {Watermark: 5, Stored: 7}, {Watermark: watermark, Stored: stored}})
	}
	require.Empty(t, check(7, 7).Violations)
	require.EqualValues(t, 1, check(5, 7).Figures[Advances])
	require.Equal(t, []string{"the watermark went back from 5 to 4"}, check(4, 7).Violations)
	require.Equal(t, []string{"the watermark was 8 while a key had only reached 7"}, check(8, 7).Violations)
}
