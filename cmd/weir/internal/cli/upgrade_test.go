package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func TestClusterUpgrade(t *testing.T) {
	f := &fakeServer{status: &weirv1.GetStatusResponse{Level: 1, Members: []*weirv1.Member{
		{Id: "s1", Voter: true, HighestLevel: fsm.HighestLevel}, {Id: "s2", Voter: true, HighestLevel: 1},
	}}}
	require.NotContains(t, run(t, f, "cluster", "status").stdout, "upgrade")
	connect, stop := f.start()
	defer stop()
	api, err := connect(client.Config{Addresses: []string{"s1:1"}})
	require.NoError(t, err)
	defer api.Close()
	require.ErrorContains(t, outdatedServer(t.Context(), api, nil), "server s2")

	f.status.AvailableLevel = 2
	require.Contains(t, run(t, f, "cluster", "status").stdout, "level 2 is available: weir cluster upgrade")
	require.Equal(t, "the cluster is at feature level 2\n", run(t, f, "cluster", "upgrade").stdout)
}

func TestClusterUpgradeUnderLeaderOfEarlierRelease(t *testing.T) {
	f := &fakeServer{status: &weirv1.GetStatusResponse{Level: 2, Leader: "s2", Members: []*weirv1.Member{
		{Id: "s1", Voter: true, HighestLevel: fsm.HighestLevel}, {Id: "s2", Voter: true, HighestLevel: 2},
	}}}
	r := run(t, f, "cluster", "upgrade")
	require.Empty(t, r.stdout)
	require.Contains(t, r.stderr, "FEATURE_LEVEL: the cluster is at feature level 2")

	f.status.Members[0].HighestLevel = 2
	require.Equal(t, "the cluster is at feature level 2\n", run(t, f, "cluster", "upgrade").stdout)
}
