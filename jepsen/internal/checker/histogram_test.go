package checker_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/checker"
)

func TestHistogramKeepsSignAndMagnitude(t *testing.T) {
	for _, value := range []int64{1, 2, 3, 1000, 1_500_000, 2_000_000_000, math.MaxInt64, -1, -7, -900_000_000, math.MinInt64} {
		s := checker.Histogram{}
		s.Add(value)
		require.Len(t, s, 1)
		from := float64(checker.BucketBound(s.Buckets()[0]))
		require.InEpsilon(t, float64(value), from, 0.2, "value %d is in the bucket from %v", value, from)
	}
	zero := checker.Histogram{}
	zero.Add(0)
	require.Equal(t, []int{0}, zero.Buckets())
	require.Zero(t, checker.BucketBound(0))
}

func TestHistogramsMerge(t *testing.T) {
	a, b := checker.Histogram{}, checker.Histogram{}
	a.Add(5)
	a.Add(-5)
	b.Add(5)
	sum := a.Plus(b)
	require.Len(t, sum, 2)
	require.Equal(t, []int64{1, 2}, []int64{sum[sum.Buckets()[0]], sum[sum.Buckets()[1]]})
	require.Equal(t, a, checker.Histogram(nil).Plus(a))
}
