package run

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
)

// bootSecond is a time of the runs below, which begin an hour after the boot.
func bootSecond(s int) int64 { return int64(time.Hour + time.Duration(s)*time.Second) }

// interruptedGroup returns 100 s in which n1 has all shards but the first, which is on n2 until second 20 and on n1 from the given
// second on. Weir reports that truthfully.
func interruptedGroup(resumes int, faults ...fault.Record) *groupRecords {
	g := &groupRecords{shardSetup: mixedWorkers, span: checker.Window{From: bootSecond(0), To: bootSecond(100)}, faults: faults}
	for pid, name := range []string{"n1", "n2"} {
		g.lives = append(g.lives, cluster.Incarnation{Process: name, PID: pid, Started: bootSecond(-9), Gone: bootSecond(101), Status: "exit status 0"})
	}
	write := func(shard int, node string, token evidence.Epoch, from, to int) {
		for s := from; s < to; s++ {
			g.calls = append(g.calls, evidence.Call{
				Node: node, Table: strconv.Itoa(shard), Epoch: token, Begun: bootSecond(s), Returned: bootSecond(s + 1), Outcome: "accepted",
			})
		}
	}
	write(0, "n2", 100, 0, 20)
	write(0, "n1", 101, resumes, 100)
	for shard := 1; shard < shardCount; shard++ {
		write(shard, "n1", evidence.Epoch(shard), 0, 100)
	}
	for s := range 100 {
		r := groupReport{At: bootSecond(s), Health: "ok", Running: shardCount, Workers: 2}
		if 20 <= s && s < resumes {
			r.Health, r.Running = "degraded", shardCount-1
		}
		for _, r.Source = range []string{fromAPI, fromMetrics} {
			g.reports = append(g.reports, r)
		}
	}
	return g
}

func faultAt(kind, target string, from, to int) fault.Record {
	return fault.Record{Kind: kind, Targets: []string{target}, Begun: bootSecond(from), Injected: bootSecond(from), Mended: bootSecond(to)}
}

func availabilityOf(g *groupRecords) (violations, missed []string) {
	s := &Summary{}
	g.check(s)
	return s.Reports[0].Violations, s.MissedMinimums()
}

// slowWriteOf returns a write of shard 0 that fails in the end.
func slowWriteOf(node string, token evidence.Epoch, from, to int) evidence.Call {
	return evidence.Call{Node: node, Table: "0", Epoch: token, Begun: bootSecond(from), Returned: bootSecond(to), Outcome: "failed"}
}

func TestOnlyFaultsAndBoundedTakeoversExcuseAGap(t *testing.T) {
	type faults = []fault.Record
	type writes = []evidence.Call
	noQuorum := faultAt("kill-servers", "s1", 20, 25)
	noQuorum.Majority = true
	pause, halves := faultAt("pause-go", "n2", 20, 25), faultAt("halves", "s1", 20, 26)
	// The first write of the successor begins at second 23, and succeeds just before its usual ones.
	takeover := func(until int) evidence.Call {
		c := slowWriteOf("n1", 101, 23, until)
		c.Returned--
		c.Outcome = "accepted"
		return c
	}
	interrupted := slowWriteOf("n2", 100, 20, 25)
	for name, c := range map[string]struct {
		resumes int
		faults  faults
		slow    writes
		excused bool
	}{
		"a handoff":                        {resumes: 21, excused: true},
		"no cause":                         {resumes: 23},
		"a paused owner":                   {resumes: 23, faults: faults{pause}, excused: true},
		"a late failover":                  {resumes: 25, faults: faults{pause}},
		"no quorum":                        {resumes: 28, faults: faults{noQuorum}, excused: true},
		"a server that stays down":         {resumes: 28, faults: faults{faultAt("kill-leader", "s1", 20, 25)}},
		"a slow write without a fault":     {resumes: 25, slow: writes{interrupted}},
		"the slow write of a paused owner": {resumes: 25, slow: writes{interrupted}, faults: faults{pause}},
		"a write across a partition":       {resumes: 33, slow: writes{slowWriteOf("n2", 100, 20, 33)}, faults: faults{halves}, excused: true},
		"a write long after a partition":   {resumes: 35, slow: writes{slowWriteOf("n2", 100, 20, 35)}, faults: faults{halves}},
		"a takeover":                       {resumes: 28, slow: writes{interrupted, takeover(28)}, faults: faults{pause}, excused: true},
		"a takeover that takes too long":   {resumes: 29, slow: writes{interrupted, takeover(29)}, faults: faults{pause}},
		"a takeover that nothing blocks":   {resumes: 26, slow: writes{takeover(26)}, faults: faults{pause}},
	} {
		t.Run(name, func(t *testing.T) {
			g := interruptedGroup(c.resumes, c.faults...)
			g.calls = append(g.calls, c.slow...)
			violations, missed := availabilityOf(g)
			require.Empty(t, missed)
			if c.excused {
				require.Empty(t, violations)
				return
			}
			require.Len(t, violations, 1)
			require.Contains(t, violations[0], "shard 0 had no working owner")
		})
	}
}

func TestExcusedGapsStillCountAgainstThePlainShare(t *testing.T) {
	restore := faultAt(restoreKind, "s1", 20, 48) // the shards may wait until second 86
	g := interruptedGroup(86, restore)
	g.calls = slices.DeleteFunc(g.calls, func(c evidence.Call) bool { return bootSecond(20) <= c.Begun && c.Begun < bootSecond(86) })
	for i := range g.reports {
		if r := &g.reports[i]; r.Health != "ok" {
			r.Running = 0
		}
	}
	violations, missed := availabilityOf(g)
	require.Empty(t, violations)
	require.Len(t, missed, 1)
	require.Contains(t, missed[0], "percent of the whole run in which the shards worked: 34,")
}

func TestAGapShowsWhileTheWorkersStillRun(t *testing.T) {
	for resumes, gap := range map[int]bool{21: false, 23: true} {
		g := interruptedGroup(resumes)
		for i := range g.lives {
			g.lives[i].Gone, g.lives[i].Status = 0, ""
		}
		require.Equal(t, gap, g.hasGapSoFar(), resumes)
	}
}

func TestMetricsAreComparedWithTheLedgers(t *testing.T) {
	noQuorum := faultAt("kill-servers", "s1", 20, 40)
	noQuorum.Majority = true
	g := interruptedGroup(40, noQuorum)
	for i := range g.reports {
		if g.reports[i].Source == fromMetrics {
			g.reports[i].Health = "ok"
		}
	}
	violations, _ := availabilityOf(g)
	require.Len(t, violations, 1)
	require.Contains(t, violations[0], "metrics reported ok")
}

func TestARunThatLeavesTooLittleToCheckFails(t *testing.T) {
	var elections []fault.Record
	for s := 0; s < 100; s += 5 {
		elections = append(elections, faultAt("kill-leader", "s1", s, s+1))
	}
	g := interruptedGroup(20, elections...)
	g.reports = slices.DeleteFunc(g.reports, func(r groupReport) bool { return r.Source == fromMetrics })
	_, missed := availabilityOf(g)
	require.Len(t, missed, 2)
	require.Contains(t, missed[0], "seconds in which availability was checked")
	require.Contains(t, missed[1], "samples of metrics")
}
