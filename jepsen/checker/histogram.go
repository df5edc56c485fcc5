package checker

import (
	"maps"
	"math"
	"slices"
)

// Spread is a logarithmic histogram, symmetric around zero, whose buckets (steps) grow by about 20%. Histograms merge
// without loss.
type Spread map[int]int64

// stepsAnOctave is the number of buckets per doubling.
const stepsAnOctave = 4

// Add counts a value.
func (s Spread) Add(value int64) { s[stepOf(value)]++ }

// Plus returns the sum of two histograms. Either may be nil.
func (s Spread) Plus(o Spread) Spread {
	sum := Spread{}
	for _, one := range []Spread{s, o} {
		for step, n := range one {
			sum[step] += n
		}
	}
	return sum
}

// Steps returns the non-empty buckets in ascending order.
func (s Spread) Steps() []int { return slices.Sorted(maps.Keys(s)) }

// StepFrom returns the bound of a bucket that is closest to zero.
func StepFrom(step int) int64 {
	switch {
	case step < 0:
		return -StepFrom(-step)
	case step == 0:
		return 0
	}
	from := math.Ceil(math.Exp2(float64(step-1) / stepsAnOctave))
	if from >= math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(from)
}

// stepOf is 0 for zero, and n for values from 2^((n-1)/4) up to 2^(n/4).
func stepOf(value int64) int {
	switch {
	case value < 0:
		return -stepOf(-max(value, -math.MaxInt64))
	case value == 0:
		return 0
	}
	return 1 + int(math.Floor(math.Log2(float64(value))*stepsAnOctave))
}
