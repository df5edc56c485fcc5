package server_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// extraVoter adds a voter that has never run.
type extraVoter struct{ server.Backend }

func (r extraVoter) Members() []server.RaftMember {
	return append(r.Backend.Members(), server.RaftMember{ID: "s3", Voter: true})
}

func TestUpgradeRequiresEveryVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.NewAt(t, fsm.MinLevel, 2, func(cfg *server.Config) { cfg.Backend = extraVoter{cfg.Backend} })
		cl, ctx := c.Client("s2"), within(t, 20*time.Second)
		announce := func(id fsm.ServerID, level uint32) {
			c.Log.MustApply(t, &fsm.AnnounceServer{Server: id, Address: apitest.Address(id), HighestLevel: level})
		}
		requireLevels := func(level, available uint32) {
			status, err := cl.Status(ctx, false, nil)
			require.NoError(t, err)
			require.Equal(t, level, status.GetLevel())
			require.Equal(t, available, status.GetAvailableLevel())
		}
		announce("s1", fsm.HighestLevel)
		announce("s2", fsm.HighestLevel)
		for _, next := range []uint32{fsm.MinLevel, fsm.HighestLevel} {
			_, err := cl.UpgradeCluster(ctx, &weirv1.UpgradeClusterRequest{})
			require.Equal(t, "FEATURE_LEVEL", client.Reason(err))
			require.ErrorContains(t, err, "s3")
			requireLevels(fsm.MinLevel, 0)
			announce("s3", next)
		}
		requireLevels(fsm.MinLevel, fsm.HighestLevel)
		for range 2 {
			resp, err := cl.UpgradeCluster(ctx, &weirv1.UpgradeClusterRequest{})
			require.NoError(t, err)
			require.EqualValues(t, fsm.HighestLevel, resp.GetLevel())
			requireLevels(fsm.HighestLevel, 0)
		}
	})
}

func TestUpgradeWaitsForARestartedServerToAnnounceItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.NewAt(t, fsm.MinLevel, 2)
		cl, ctx := c.Client("s1"), within(t, 20*time.Second)
		c.Log.MustApply(t, &fsm.AnnounceServer{Server: "s1", Address: apitest.Address("s1"), HighestLevel: fsm.HighestLevel})
		_, err := cl.Status(ctx, false, nil) // connect first, so that the upgrade arrives before the announcement
		require.NoError(t, err)
		late := time.AfterFunc(300*time.Millisecond, func() {
			c.Log.Commit(fsm.Proposal{Command: &fsm.AnnounceServer{Server: "s2", Address: apitest.Address("s2"), HighestLevel: fsm.HighestLevel}})
		})
		defer late.Stop()

		resp, err := cl.UpgradeCluster(ctx, &weirv1.UpgradeClusterRequest{})
		require.NoError(t, err)
		require.EqualValues(t, fsm.HighestLevel, resp.GetLevel())
	})
}
