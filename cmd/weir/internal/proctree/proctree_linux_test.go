package proctree

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPIDRangesAreDisjointAndWithinTheLimit(t *testing.T) {
	for limit, count := range map[int]int{32768: 253, 99999: 778, 4194304: 1023} {
		ranges := pidRanges(limit)
		require.Len(t, ranges, count)
		slices.SortFunc(ranges, func(a, b pidRange) int { return a.first - b.first })
		end := reservedPIDs
		for _, r := range ranges {
			require.GreaterOrEqual(t, r.first, end)
			end = r.first + r.size
		}
		require.LessOrEqual(t, end, limit)
	}
}
