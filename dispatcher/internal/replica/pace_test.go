package replica

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
)

var errTimeout = errors.New("statement timeout")

// writeRows writes rows that take the given times, at a server with a statement timeout of DefaultLease.
func writeRows(t *testing.T, p *pace, costs []time.Duration) (attempts int, err error) {
	t.Helper()
	err = p.retry(func() error {
		attempts++
		require.Less(t, attempts, 10, "the writer makes no progress")
		for left := costs; len(left) > 0; {
			chunk := left[:min(len(left), p.limit)]
			if err := p.measure(len(chunk), func() error { return execute(chunk) }); err != nil {
				return err
			}
			left = left[len(chunk):]
		}
		return nil
	}, func(err error) bool { return errors.Is(err, errTimeout) })
	return attempts, err
}

func execute(costs []time.Duration) error {
	var total time.Duration
	for _, cost := range costs {
		total += cost
	}
	time.Sleep(min(total, DefaultLease))
	if total > DefaultLease {
		return errTimeout
	}
	return nil
}

func rowsOf(n int, cost time.Duration) []time.Duration {
	return slices.Repeat([]time.Duration{cost}, n)
}

func TestChunksShrinkForASlowTableAndGrowBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPace(clock.NewBubble(), DefaultLease)
		for _, want := range []int{2, 1, 1} {
			attempts, err := writeRows(t, &p, rowsOf(3000, 2*time.Millisecond))
			require.NoError(t, err)
			require.Equal(t, want, attempts, "only the first batch times out")
		}
		require.Equal(t, 500, p.limit)
		_, err := writeRows(t, &p, rowsOf(3000, time.Microsecond))
		require.NoError(t, err)
		require.Equal(t, chunkRows, p.limit)
	})
}

func TestSlowRowsAfterFastOnesAreWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPace(clock.NewBubble(), DefaultLease)
		_, err := writeRows(t, &p, append(rowsOf(10_000, time.Microsecond), rowsOf(100, 1500*time.Millisecond)...))
		require.NoError(t, err)
	})
}

func TestARowThatOutlastsTheTimeoutFailsTheWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPace(clock.NewBubble(), DefaultLease)
		attempts, err := writeRows(t, &p, rowsOf(3000, time.Minute))
		require.ErrorIs(t, err, errTimeout)
		require.Equal(t, 6, attempts)
		_, err = writeRows(t, &p, rowsOf(5000, time.Microsecond))
		require.NoError(t, err)
		require.Equal(t, chunkRows, p.limit, "the retry need not crawl once the sink has recovered")
	})
}
