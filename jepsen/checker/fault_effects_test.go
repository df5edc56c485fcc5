package checker_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/checker"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/evidence"
)

func TestIneffectiveFaultsAreViolations(t *testing.T) {
	cut := checker.Blow{N: 1, Kind: "one-way", Target: "n1", Begun: 100, Mended: 300, Silences: true}
	killed := checker.Blow{N: 2, Kind: "kill", Target: "s1", Begun: 100, Mended: 300, Kills: true}
	blows := func(b checker.Blow, gone int64, calls ...evidence.Call) *checker.Report {
		return checker.Blows([]checker.Blow{b}, &evidence.Agents{Calls: calls},
			[]cluster.Life{{Process: "s1", Started: 1, Signalled: gone, Gone: gone}}, 50*time.Nanosecond)
	}
	clean(t, blows(cut, 0, call("n1", 1, 90, 154, 160), call("n1", 1, 301, 302, 303), call("n2", 1, 190, 200, 210)))
	broken(t, blows(cut, 0, call("n1", 1, 150, 156, 160)), "could still write there")
	clean(t, blows(killed, 101))
	broken(t, blows(killed, 0), "nothing was killed")
	broken(t, blows(killed, 99), "nothing was killed")
}

func TestAKillCountsIfItInterruptsAGracefulShutdown(t *testing.T) {
	kill := []checker.Blow{{Target: "s2", Begun: 100, Mended: 200, Kills: true}}
	for status, violations := range map[string]int{"signal: killed": 0, "exit status 0": 1} {
		lives := []cluster.Life{{Process: "s2", Signalled: 90, Gone: 110, Status: status}}
		require.Len(t, checker.Blows(kill, nil, lives, time.Second).Violations, violations, status)
	}
}
