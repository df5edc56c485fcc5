package leader

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

func TestOnlySteadilyStreamingSpansAreSplitOrMerged(t *testing.T) {
	const windowMS = 10_000
	for name, c := range map[string]struct {
		change       func(*session.Progress)
		split, merge bool
	}{
		"streaming":        {func(*session.Progress) {}, true, true},
		"no split key":     {func(p *session.Progress) { p.SplitKey = "" }, false, true},
		"lagging":          {func(p *session.Progress) { p.LagMS = windowMS }, true, false},
		"skipped":          {func(p *session.Progress) { p.SkipReason = "X" }, false, false},
		"copying":          {func(p *session.Progress) { p.Copying = true }, false, false},
		"stalled":          {func(p *session.Progress) { p.StallReason = "SINK_STALLED" }, false, false},
		"recently resumed": {func(p *session.Progress) { p.StateAgeMS = windowMS - 1 }, false, false},
		"placed again":     {func(p *session.Progress) { p.Epoch++ }, false, false},
		"counter reset":    {func(p *session.Progress) { p.Rows = 0 }, false, false},
	} {
		p := session.Progress{Dispatcher: 1, Epoch: 1, Rows: 500, StateAgeMS: windowMS, SplitKey: "m"}
		first, second := newAverages(clock.Reading{}), newAverages(clock.Reading{})
		require.Empty(t, first.measure(&averages{}, 0, []session.Progress{p}, true))
		p.Rows += 1000
		c.change(&p)
		busy := second.measure(first, windowMS, []session.Progress{p}, true)
		rate, known := second.Rate(fsm.Dispatcher{ID: 1, Epoch: p.Epoch})
		require.Equal(t, c.split, len(busy) == 1, name)
		require.Equal(t, c.merge, known, name)
		if known {
			require.Equal(t, uint64(100), rate, name)
		}
	}
}

func TestOnlyABlockedShardHasNoRate(t *testing.T) {
	rows := []fsm.Dispatcher{{ID: 1, Epoch: 1}}
	for reason, want := range map[string]average{
		session.ReasonErrorsCaught: {rate: 8, keptUp: true}, session.ReasonLagging: {rate: 8}, session.ReasonLagUnknown: {rate: 8}, "SHARD_TX_FAILING": {},
	} {
		first, second := newAverages(clock.Reading{}), newAverages(clock.Reading{})
		first.measureShards(&averages{}, 0, slices.Values(rows), []session.Progress{{Dispatcher: 1, Rows: 1}})
		second.measureShards(first, 1000, slices.Values(rows), []session.Progress{{Dispatcher: 1, Rows: 9, StallReason: reason}})
		rate, known := second.Rate(rows[0])
		require.Equal(t, want, average{rate: rate, keptUp: known}, reason)
	}
}
