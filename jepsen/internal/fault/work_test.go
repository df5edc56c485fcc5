package fault

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
)

func TestHealingIsIdempotent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		rejectedAs := func(reasons ...string) func(context.Context) error {
			tries = 0
			return func(context.Context) error {
				tries++
				return &client.Error{Reason: reasons[min(tries, len(reasons))-1]}
			}
		}
		err := retryUntilApplied(t.Context(), "resume", "NOT_PAUSED", rejectedAs("OUTCOME_UNKNOWN", "NOT_PAUSED"))
		require.NoError(t, err, "the attempt with an unknown outcome was applied")
		require.Equal(t, 2, tries)
		err = retryUntilApplied(t.Context(), "resume", "NOT_PAUSED", rejectedAs("NO_LEADER"))
		require.ErrorIs(t, err, ErrUnavailable)
		require.ErrorContains(t, err, "NO_LEADER")
	})
}
