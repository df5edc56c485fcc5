package scheduler

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBackoffStaysAtItsMaximum(t *testing.T) {
	l := Limits{BackoffMS: 100, MaxBackoffMS: 30_000}
	for _, failures := range []uint32{10, 64, 65, math.MaxUint32} {
		require.Equal(t, l.MaxBackoffMS, l.backoff(failures))
	}
}
