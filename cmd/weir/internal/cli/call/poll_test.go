package call

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
)

func TestPollAddsLittleToAShortWaitAndAsksRarelyInALongOne(t *testing.T) {
	for _, wait := range []time.Duration{100 * time.Millisecond, 1100 * time.Millisecond, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			x := &Call{Context: t.Context(), Env: Env{Stderr: io.Discard}, API: &client.Client{}}
			began, checks := time.Now(), 0
			require.NoError(t, x.Poll(time.Hour, func(context.Context, *client.Client) (string, error) {
				checks++
				return DescribeIf(time.Since(began) < wait, "waiting"), nil
			}))
			require.LessOrEqual(t, time.Since(began)-wait, min(wait/4, longestPause))
			require.LessOrEqual(t, checks, int(wait/longestPause)+20)
		})
	}
}
