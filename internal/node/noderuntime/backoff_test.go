package noderuntime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBackoffGrowsIsBoundedAndSpreads(t *testing.T) {
	least, most := 50*time.Millisecond, time.Second
	seen := make(map[time.Duration]bool)
	for n := 1; n < 100; n++ {
		d := Backoff("n1", n, least, most)
		require.GreaterOrEqual(t, d, least/2)
		require.LessOrEqual(t, d, most)
		if n > 6 {
			require.GreaterOrEqual(t, d, most/2)
		}
		seen[d] = true
		require.Equal(t, d, Backoff("n1", n, least, most))
	}
	require.Greater(t, len(seen), 50)
	require.NotEqual(t, Backoff("n1", 7, least, most), Backoff("n2", 7, least, most))
}
