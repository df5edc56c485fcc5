package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestInheritAcceptsOnlyWhatPrecedesTheFork(t *testing.T) {
	// Timeline 1 ends at 800 and timeline 2 at 1600. Timeline 3 was another server's.
	history, err := parseHistory(4, "1\t0/320\tno recovery target specified\n\n# comment\n2\t0/640\tno recovery target specified\n")
	require.NoError(t, err)
	for name, test := range map[string]struct {
		mark          string
		resume        uint64
		want, problem string
	}{
		"same timeline":          {mark: "4/1600/0", resume: 5000, want: "4/1600/5000/30/0"},
		"at the fork":            {mark: "2/800/1600", resume: 808, want: "4/1600/1600/30/0"},
		"start at the fork":      {mark: "2/800/0", resume: 1601, want: "4/1600/1600/30/0"},
		"two failovers":          {mark: "1/0/0", resume: 800, want: "4/1600/800/30/0"},
		"barrier after the fork": {mark: "2/800/0", resume: 1615, problem: "left timeline 2"},
		"page after the fork":    {mark: "2/800/1608", resume: 808, problem: "left timeline 2"},
		"after the first fork":   {mark: "1/0/0", resume: 808, problem: "left timeline 1"},
		"sibling":                {mark: "3/880/0", resume: 888, problem: "does not descend"},
		"same number":            {mark: "4/1608/0", resume: 1608, problem: "does not descend"},
		"former primary":         {mark: "5/2000/0", resume: 2000, problem: "former primary"},
		"earlier release":        {resume: 8, problem: "add timeline=4"},
		"same incarnation":       {mark: "4/1600/0/30/1800", resume: 5000, want: "4/1600/5000/30/1800"},
		"restart":                {mark: "4/1600/0/10/1800", resume: 2000, want: "4/1600/2000/30/1800"},
		"failover with a lag":    {mark: "2/800/0/5/1200", resume: 1600, want: "4/1600/1600/30/0"},
		"lost incarnation":       {mark: "4/1600/0/20/0", resume: 1608, problem: "before the start of the server"},
		"lost WAL":               {mark: "4/1600/2008/10/0", resume: 1608, problem: "WAL up to position 2000"},
		"lost advance":           {mark: "4/1600/0/10/1808", resume: 2000, problem: "slot at position 1800"},
		"damaged incarnation":    {mark: "4/1600/0/x", problem: "invalid mark"},
		"damaged":                {mark: "4/x", problem: "invalid mark"},
	} {
		placement := &placementTimeline{
			loc: &location{changefeed: "app", server: serverIdentity{timeline: 4, started: 30}}, history: history,
			note: publicationNote{Timeline: "1"}, incarnations: incarnations{{Started: 10}}.followedBy(incarnation{Started: 30}, 2000, 1800),
		}
		err := placement.Inherit(test.mark, fsm.At(test.resume))
		if test.problem == "" {
			require.NoError(t, err, name)
			require.Equal(t, test.want, placement.Mark(), name)
			continue
		}
		require.ErrorContains(t, err, test.problem, name)
		require.ErrorContains(t, err, "weir changefeed resume app --recopy", name)
	}
	_, err = parseHistory(2, "1\n")
	require.Error(t, err)
}

func TestAMarkOutlastsTheRemovalOfItsIncarnation(t *testing.T) {
	var list incarnations
	for i := range uint64(maxIncarnations + 1) {
		list = list.followedBy(incarnation{Started: 10 + 10*i}, 800, 0)
	}
	require.Len(t, list, maxIncarnations)
	require.Empty(t, list.loss(mark{started: 10, horizon: 800}))
	require.NotEmpty(t, list.loss(mark{started: 25, horizon: 800}))
}

func TestOnlyACleanRestartOrAPromotionRulesOutARecovery(t *testing.T) {
	list := incarnations{{Started: 1, Timeline: 1, StatsReset: 50}}
	for _, step := range []struct {
		name          string
		now           incarnation
		end, recovery uint64
	}{
		{"clean restart", incarnation{Started: 2, Timeline: 1, StatsReset: 50}, 100, 0},
		{"reset while running", incarnation{Started: 2, Timeline: 1, StatsReset: 60}, 150, 0},
		{"clean restart after that", incarnation{Started: 3, Timeline: 1, StatsReset: 60}, 200, 0},
		{"promotion", incarnation{Started: 4, Timeline: 2, StatsReset: 70}, 300, 0},
		{"crash", incarnation{Started: 5, Timeline: 2, StatsReset: 80}, 400, 400},
		{"clean restart after a crash", incarnation{Started: 6, Timeline: 2, StatsReset: 80}, 500, 400},
	} {
		list = list.followedBy(step.now, step.end, 0)
		require.Equal(t, step.recovery, list.last().Recovery, step.name)
	}
	ofRelease070 := incarnations{{Started: 1}}
	require.EqualValues(t, 100, ofRelease070.followedBy(list.last(), 100, 0).last().Recovery)
}
