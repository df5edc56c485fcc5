package changelog

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSampleIsBoundedAndUniform(t *testing.T) {
	const keys, limit, k = 200_000, 4096, 8
	s := newSample(limit)
	for i := range keys {
		s.Add(fmt.Sprintf("%08d", i))
	}
	require.Len(t, s.keys, limit)
	require.Len(t, s.top, limit)
	for i, cut := range s.Quantiles(k) {
		var at int
		_, err := fmt.Sscanf(strings.TrimLeft(cut, "0"), "%d", &at)
		require.NoError(t, err)
		require.InDelta(t, (i+1)*keys/k, at, keys/k*0.2)
	}
}
