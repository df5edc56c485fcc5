package fault

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/history"
)

func TestQuotaLastsUntilEnoughFaultsHit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := &faultTracker{t: t}, offlineScheduler(t, 1)
		q := &Quota{Concurrency: 2, PauseMax: time.Second, Goals: []Goal{
			{Kind: s.kind("leader", ItsTargets, leader), Count: 4},
			{Kind: s.kind("follower", ItsTargets, follower), Count: 3, CountMisses: true},
		}}
		// The leader has no work for ten seconds, and the followers never have any.
		time.AfterFunc(10*time.Second, func() { c.Recorder.Begin(history.Operation{}) })
		records, err := c.Script(func() error {
			c.Fill(t.Context(), q)
			return nil
		})
		require.NoError(t, err)
		require.Zero(t, s.broken)
		require.Equal(t, 4, q.Goals[0].Reached(records))
		require.Equal(t, 3, q.Goals[1].Reached(records))
		require.Zero(t, Goal{Kind: q.Goals[1].Kind}.Reached(records))
	})
}

func TestQuotaFailsIfATargetDoesNotRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := offlineScheduler(t, 1)
		q := &Quota{
			Goals: []Goal{{Kind: Named("pause-agent"), Count: 1}}, PauseMax: time.Second,
			Ready: func(context.Context, string) bool { return false },
		}
		_, err := c.Script(func() error {
			c.Fill(t.Context(), q)
			return nil
		})
		require.ErrorContains(t, err, "has not recovered")
	})
}
