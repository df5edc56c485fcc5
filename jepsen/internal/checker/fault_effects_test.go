package checker_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

func TestIneffectiveFaultsAreViolations(t *testing.T) {
	cut := checker.FaultEffect{N: 1, Kind: "one-way", Target: "n1", Begun: 100, Mended: 300, Silences: true}
	killed := checker.FaultEffect{N: 2, Kind: "kill", Target: "s1", Begun: 100, Mended: 300, Kills: true}
	effects := func(b checker.FaultEffect, gone int64, calls ...evidence.Call) *checker.Report {
		return checker.FaultEffects([]checker.FaultEffect{b}, &evidence.Agents{Calls: calls},
			[]cluster.Incarnation{{Process: "s1", Started: 1, Signalled: gone, Gone: gone}}, 50*time.Nanosecond)
	}
	clean(t, effects(cut, 0, call("n1", 1, 90, 154, 160), call("n1", 1, 301, 302, 303), call("n2", 1, 190, 200, 210)))
	broken(t, effects(cut, 0, call("n1", 1, 150, 156, 160)), "could still write there")
	clean(t, effects(killed, 101))
	broken(t, effects(killed, 0), "nothing was killed")
	broken(t, effects(killed, 99), "nothing was killed")
}

func TestAKillCountsIfItInterruptsAGracefulShutdown(t *testing.T) {
	kill := []checker.FaultEffect{{Target: "s2", Begun: 100, Mended: 200, Kills: true}}
	for status, violations := range map[string]int{"signal: killed": 0, "exit status 0": 1} {
		incarnations := []cluster.Incarnation{{Process: "s2", Signalled: 90, Gone: 110, Status: status}}
		require.Len(t, checker.FaultEffects(kill, nil, incarnations, time.Second).Violations, violations, status)
	}
}
