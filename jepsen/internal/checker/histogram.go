package checker

import (
	"maps"
	"math"
	"slices"
)

// Histogram counts values by bucket. It is logarithmic and symmetric around zero: each bucket is about 20% wider than the one
// before. All histograms have the same buckets, so they merge without loss.
type Histogram map[int]int64

// bucketsPerDoubling is the number of buckets per doubling.
const bucketsPerDoubling = 4

// Add counts a value.
func (h Histogram) Add(value int64) { h[bucketOf(value)]++ }

// Plus returns the sum of two histograms. Either may be nil.
func (h Histogram) Plus(o Histogram) Histogram {
	sum := Histogram{}
	for _, one := range []Histogram{h, o} {
		for bucket, n := range one {
			sum[bucket] += n
		}
	}
	return sum
}

// Buckets returns the non-empty buckets in ascending order.
func (h Histogram) Buckets() []int { return slices.Sorted(maps.Keys(h)) }

// BucketBound returns the bound of a bucket that is closest to zero.
func BucketBound(bucket int) int64 {
	switch {
	case bucket < 0:
		return -BucketBound(-bucket)
	case bucket == 0:
		return 0
	}
	from := math.Ceil(math.Exp2(float64(bucket-1) / bucketsPerDoubling))
	if from >= math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(from)
}

// bucketOf returns 0 for zero, and n for values from 2^((n-1)/4) up to 2^(n/4). Negative values get negative buckets.
func bucketOf(value int64) int {
	switch {
	case value < 0:
		return -bucketOf(-max(value, -math.MaxInt64))
	case value == 0:
		return 0
	}
	return 1 + int(math.Floor(math.Log2(float64(value))*bucketsPerDoubling))
}
