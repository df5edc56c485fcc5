//go:build full

package upgrade

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testenv"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/release"
)

// A lost voter never announces the new version, so the level of old data cannot be raised. The error leads to the recovery.
func TestOldDataWithALostVoter(t *testing.T) {
	t.Parallel()
	c := newCluster(t, process.Weir(t), 0)
	m := c.extract(archivePath(release.All[0]))
	for _, server := range c.Servers[:2] {
		require.NoError(t, server.Start())
	}
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := c.api.Changefeeds(ctx, nil)
		require.Equal(t, "FEATURE_LEVEL_TOO_LOW", client.Reason(err), "%v", err)
		require.ErrorContains(t, err, "earlier release: s3")
		require.ErrorContains(t, err, "weir server restore --from")
	})
	logEnd := func() uint64 {
		members, err := c.api.Members(t.Context(), nil)
		require.NoError(t, err)
		return max(members[0].GetMatchedIndex(), members[1].GetMatchedIndex())
	}
	before := logEnd()
	time.Sleep(2 * time.Second)
	require.Equal(t, before, logEnd(), "the leader's loops propose nothing below the minimum level")
	c.killAll()

	recovered, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: c.Binary(), Servers: 1})
	require.NoError(t, err)
	t.Cleanup(func() { recovered.Stop(0) })
	_, err = recovered.Offline(t.Context(), "server", "restore", "--id", "s1", "--data", recovered.DataDir("s1"), "--from", c.DataDir("s1"))
	require.NoError(t, err)
	require.NoError(t, recovered.Start())
	c.api.Close()
	c.api, err = client.New(client.Config{Addresses: recovered.Addresses()})
	require.NoError(t, err)
	require.Greater(t, c.status().GetLevel(), m.Level)
	for _, s := range allSinks() {
		_, err := c.api.Changefeed(t.Context(), s.name, nil)
		require.NoError(t, err)
	}
}

// The servers run the previous release, but nobody has raised their level. The documented loop needs no further step.
func TestRollingUpgradeOfAClusterThatWasNeverRaised(t *testing.T) {
	t.Parallel()
	previous, err := previousRelease.Build(t.Context())
	if errors.Is(err, release.ErrNoHistory) {
		testenv.Missing(t, err.Error())
	}
	require.NoError(t, err)
	c := newCluster(t, previous, 0)
	m := c.extract(archivePath(release.All[1]))
	for _, server := range c.Servers {
		require.NoError(t, server.Start())
	}
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		status, err := c.api.Status(ctx, false, nil)
		require.NoError(t, err)
		require.Equal(t, previousRelease.Level-1, status.GetLevel(), "the lowest level at which that release serves")
		require.Equal(t, previousRelease.Level, status.GetAvailableLevel())
	})
	for _, server := range c.Servers {
		server.Stop(time.Minute)
		server.SetBinary(process.Weir(t))
		require.NoError(t, server.Start())
		c.awaitVoters(3)
		c.verifyReplays(m.Requests)
	}
	c.requireLevelOfPreviousRelease()
}
