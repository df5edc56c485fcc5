package cli

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func TestClusterUpgrade(t *testing.T) {
	f := &fakeServer{status: &weirv1.GetStatusResponse{Level: fsm.MinLevel, Members: []*weirv1.Member{
		{Id: "s1", Voter: true, HighestLevel: fsm.HighestLevel}, {Id: "s2", Voter: true, HighestLevel: fsm.MinLevel},
	}}}
	require.NotContains(t, run(t, f, "cluster", "status").stdout, "upgrade")

	f.status.AvailableLevel = fsm.HighestLevel
	require.Contains(t, run(t, f, "cluster", "status").stdout, fmt.Sprintf("level %d is available: weir cluster upgrade", fsm.HighestLevel))
}

func TestClusterUpgradeUnderLeaderOfEarlierRelease(t *testing.T) {
	f := &fakeServer{status: &weirv1.GetStatusResponse{Level: fsm.MinLevel, Leader: "s2", Members: []*weirv1.Member{
		{Id: "s1", Voter: true, HighestLevel: fsm.HighestLevel}, {Id: "s2", Voter: true, HighestLevel: fsm.MinLevel},
	}}}
	r := run(t, f, "cluster", "upgrade")
	require.Empty(t, r.stdout)
	require.Contains(t, r.stderr, fmt.Sprint("FEATURE_LEVEL: the cluster is at feature level ", fsm.MinLevel))

	f.status.Members[0].HighestLevel = fsm.MinLevel
	require.Equal(t, fmt.Sprintln("the cluster is at feature level", fsm.MinLevel), run(t, f, "cluster", "upgrade").stdout)
}

func TestAClusterBelowTheMinimumLevelCanOnlyBeUpgraded(t *testing.T) {
	f := shop()
	f.status.Level = fsm.MinLevel - 1
	r := run(t, f, "changefeed", "pause", "shop")
	require.Equal(t, ExitRejected, r.code)
	require.Contains(t, r.stderr, "FEATURE_LEVEL")
	require.Nil(t, f.header, "the server might ignore a part of the request")

	require.Equal(t, ExitOK, run(t, f, "cluster", "upgrade").code)
}
