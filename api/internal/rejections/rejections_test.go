package rejections

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestEachRejectedWorkerCountsOnce(t *testing.T) {
	for name, c := range map[string]struct {
		attempts []string
		want     uint32
	}{
		"only without a name":     {[]string{"", ""}, 1},
		"with and without a name": {[]string{"", "jobs/a"}, 1},
		"retries":                 {[]string{"jobs/a", "jobs/a"}, 1},
		"several workers":         {[]string{"jobs/a", "", "jobs/b", "jobs/c"}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			var table Table
			view, now := fsm.New().View(), time.Now()
			for _, node := range c.attempts {
				table.Add(Rejection{Group: "jobs", Node: node, Reason: "LIMIT_REACHED"}, now)
			}
			table.Import("s2", table.Export(view, now), now) // the same workers have tried another server
			all := table.Of(view, "jobs", now)
			require.Len(t, all, 1)
			require.Equal(t, c.want, all[0].GetCount())
		})
	}
}

func TestARemovedGroupLosesItsCountersOnceNoWorkerWaits(t *testing.T) {
	state, now := fsm.New(), time.Now()
	var table Table
	for _, group := range []string{"", "removed"} {
		table.Add(Rejection{Group: group, Reason: "OVERLOADED", Transient: true}, now)
	}
	table.Export(state.View(), now)
	require.Len(t, table.Totals(), 2)
	table.Export(state.View(), now.Add(time.Minute))
	require.Equal(t, []Total{{Reason: "OVERLOADED", Count: 1}}, table.Totals())
}

func TestAnExistingGroupKeepsItsCounters(t *testing.T) {
	state, now := fsm.New(), time.Now()
	for i, command := range []fsm.Command{
		&fsm.BeginTerm{Server: "s1"},
		&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap},
		&fsm.AnnounceServer{Server: "s1", Address: "s1:7300", HighestLevel: fsm.HighestLevel},
		&fsm.SetFeatureLevel{Level: fsm.HighestLevel},
		&fsm.CreateGroup{Name: "jobs", Count: 1},
	} {
		verdict := state.Apply(fsm.Entry{Index: uint64(i + 1), Term: 1, Proposals: []fsm.Proposal{{Term: 1, Command: command}}})[0]
		require.True(t, verdict.OK(), verdict.Sentence())
	}
	var table Table
	table.Add(Rejection{Group: "jobs", Reason: "OVERLOADED", Transient: true}, now)
	table.Export(state.View(), now.Add(time.Minute))
	require.Equal(t, []Total{{Group: "jobs", Reason: "OVERLOADED", Count: 1}}, table.Totals())
}
