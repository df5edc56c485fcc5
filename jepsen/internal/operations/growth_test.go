package operations

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// sample is the value of a measure at a time since the start of a run.
type sample struct {
	at    time.Duration
	value float64
}

// growth compares the medians of four parts of the samples, which a sawtooth or a spike does not move. It returns their rise in an
// hour, and whether each exceeds the one before.
func growth(samples []sample) (perHour float64, steady bool) {
	const parts = 4
	var medians []sample
	for i := range parts {
		part := samples[i*len(samples)/parts : (i+1)*len(samples)/parts]
		values := make([]float64, len(part))
		for j, s := range part {
			values[j] = s.value
		}
		slices.Sort(values)
		medians = append(medians, sample{part[len(part)/2].at, values[len(part)/2]})
	}
	steady = true
	for i := 1; i < parts; i++ {
		steady = steady && medians[i].value > medians[i-1].value
	}
	first, last := medians[0], medians[parts-1]
	return (last.value - first.value) / (last.at - first.at).Hours(), steady
}

func TestGrowthTellsALeakFromAStepAndASawtooth(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	hour := func(value func(minute int) int) (samples []sample) {
		for minute := range 60 {
			samples = append(samples, sample{time.Duration(minute) * time.Minute, float64(value(minute))})
		}
		return samples
	}
	perHour, steady := growth(hour(func(minute int) int { return minute + random.IntN(10) }))
	require.True(t, steady)
	require.InDelta(t, 60, perHour, 10)
	_, steady = growth(hour(func(minute int) int { return minute / 30 * 100 }))
	require.False(t, steady)
	_, steady = growth(hour(func(minute int) int { return minute % 5 * 100 }))
	require.False(t, steady)
}
