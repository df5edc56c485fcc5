package availability

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheLongerBoundsNeedAnUnrelatedLossAndEndToo(t *testing.T) {
	repaired := func(resumed float64) Run {
		run := handoff(resumed)
		run.Defects = poison(70, 160)
		return run
	}
	lateCrash := crash(0)
	lateCrash.Workers[0].Alive = span(190, 200)
	lateCrash.Shards[0].Ownerships = []Ownership{owns("b", 0, 190), owns("a", 190, 200), owns("b", 211, end)}
	for name, test := range map[string]struct {
		run                Run
		lost, lostTooEarly float64
		want               Kind
	}{
		"a defect is learned again": {lateCrash, 70.1, 70, Collateral},
		"a repair is doubted":       {repaired(232), 190, 189.9, Gap},
		"two leases in turn":        {failover(115), 103, 102.9, Gap},
	} {
		check := func(coincidence bool, others ...Worker) []Kind {
			run := test.run
			run.Coincidence = coincidence
			run.Workers = slices.Concat(others, run.Workers)
			return kinds(run, nil)
		}
		require.Empty(t, check(true, killed("c", 0, test.lost)), name)
		require.Contains(t, check(false, killed("c", 0, test.lost)), test.want, name)
		require.Contains(t, check(true, killed("c", 0, test.lostTooEarly)), test.want, name)
		require.Contains(t, check(true), test.want, name)
	}
}

func TestARepairedShardThatHasWorkedIsNotDoubtedAgain(t *testing.T) {
	retriedBy := func(lost float64) time.Duration {
		run := handoff(232)
		run.Coincidence = true
		run.Workers = append(run.Workers, killed("c", 0, lost), Worker{ID: "spare", Alive: span(0, end)})
		return newFacts(&run).retriedBy(160 * time.Second)
	}
	require.Equal(t, 249*time.Second, retriedBy(209))
	require.Equal(t, 200*time.Second, retriedBy(210))
}

func TestAHealthyShardMayBeTakenForPoisonOnlyBesideADefect(t *testing.T) {
	check := func(resumed float64, defects []Defect) []Kind {
		run := failover(resumed)
		run.Coincidence, run.Defects = true, defects
		run.Workers = append(run.Workers, killed("c", 0, 70), killed("d", 0, 85), Worker{ID: "spare", Alive: span(0, end)})
		run.Shards[0].Ownerships[0] = owns("a", 95, 100)
		run.Shards[0].Ownerships = append(run.Shards[0].Ownerships, owns("c", 0, 70), owns("d", 80, 85))
		return kinds(run, nil)
	}
	require.Empty(t, check(142, defect(0, end)))
	require.Equal(t, []Kind{Gap}, check(142.1, defect(0, end)))
	require.Equal(t, []Kind{Gap}, check(122.1, nil))
}

func TestOneRunInAHundredMayNeedTheLongerBounds(t *testing.T) {
	for runs, allowed := range map[int]int{4: 1, 250: 2, 1000: 10} {
		require.NoError(t, CheckCoincidences(allowed, runs))
		require.Error(t, CheckCoincidences(allowed+1, runs))
	}
}
