package outlier

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

type fleet struct {
	Detector

	now      time.Duration
	workers  []Worker
	verdicts map[fsm.Incarnation]Verdict
	ejected  map[int]bool // at any time
}

func newFleet(size int) *fleet {
	f := &fleet{ejected: map[int]bool{}}
	for i := range size {
		name := fsm.NodeName(fmt.Sprint("w", i))
		f.workers = append(f.workers, Worker{Incarnation: fsm.Incarnation(i), Name: name, Address: "a", Shards: 4, Traffic: &session.Traffic{}})
	}
	return f
}

func (f *fleet) run(seconds int, report func(worker int, t *session.Traffic)) {
	for range seconds {
		f.now += time.Second
		for i := range f.workers {
			next := *f.workers[i].Traffic
			next.Unreached, next.FailingKeys, next.FailingShards = nil, 3, 3
			report(i, &next)
			f.workers[i].Traffic = &next
		}
		f.verdicts = map[fsm.Incarnation]Verdict{}
		f.Observe(f.now, f.workers, f.verdicts)
		for worker, v := range f.verdicts {
			if v.Ejected {
				f.ejected[int(worker)] = true
			}
		}
	}
}

func failures(errors ...uint64) func(int, *session.Traffic) {
	return func(worker int, t *session.Traffic) {
		t.Requests += 20
		t.Errors += errors[worker]
	}
}

func unreached(name fsm.NodeName, address string) []session.Unreached {
	return []session.Unreached{{Node: name, Address: address}}
}

func TestOnlyAProblemOfTheWorkerEjectsIt(t *testing.T) {
	narrow := func(keys, shards uint32) func(int, *session.Traffic) {
		return func(worker int, t *session.Traffic) {
			failures(20, 0, 0, 0)(worker, t)
			t.FailingKeys, t.FailingShards = keys, shards
		}
	}
	for name, c := range map[string]struct {
		report            func(int, *session.Traffic)
		reported, ejected int
	}{
		"rare errors":  {failures(1, 0, 0, 0), 0, 0},
		"one fails":    {failures(20, 0, 0, 0), 1, 1},
		"most fail":    {failures(20, 20, 20, 0), 3, 2},
		"all fail":     {failures(20, 20, 20, 20), 4, 0},
		"a bit worse":  {failures(3, 1, 1, 1), 1, 0},
		"one key":      {narrow(1, 3), 1, 0},
		"one shard":    {narrow(3, 1), 1, 0},
		"unreachable":  {func(_ int, t *session.Traffic) { t.Unreached = unreached("w0", "a") }, 1, 1},
		"old address":  {func(_ int, t *session.Traffic) { t.Unreached = unreached("w0", "b") }, 0, 0},
		"none reached": {func(w int, t *session.Traffic) { t.Unreached = unreached(fsm.NodeName(fmt.Sprint("w", 3-w)), "a") }, 4, 0},
		"others reach it": {func(_ int, t *session.Traffic) {
			t.Unreached = unreached("w0", "a")
			t.Received++
		}, 1, 0},
		"its peer's address": {func(worker int, t *session.Traffic) {
			t.Unreached, t.Received = unreached("w0", "a"), 1
			if worker == 0 {
				t.Unreached, t.Received = unreached("w1", "a"), 0
			}
		}, 1, 1},
		"a quiet peer": {func(worker int, t *session.Traffic) {
			switch worker {
			case 0:
				failures(20)(0, t)
			case 1:
				t.Requests++
			}
		}, 1, 1},
		"idle peers": {func(worker int, t *session.Traffic) {
			if worker == 0 {
				failures(20)(0, t)
			}
		}, 1, 0},
	} {
		f := newFleet(4)
		f.run(20, c.report)
		require.Len(t, f.verdicts, c.reported, name)
		require.Len(t, f.ejected, c.ejected, name)
		f.run(100, failures(0, 0, 0, 0))
		require.Empty(t, f.verdicts, name)
	}
}

func TestRandomErrorsOfAllWorkersEjectNone(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, percent := range []int{2, 8, 12, 30, 90} {
		for _, rate := range []int{1, 10, 100} {
			f := newFleet(3)
			f.run(3600, func(_ int, t *session.Traffic) {
				for range rate {
					t.Requests++
					if random.IntN(100) < percent {
						t.Errors++
					}
				}
			})
			require.Empty(t, f.ejected, "%d %% of %d requests a second", percent, rate)
		}
	}
}

func TestAFailedTrialDoublesTheEjection(t *testing.T) {
	f := newFleet(2)
	for _, seconds := range []int{30, 60, 120} {
		for range 10 {
			if !f.verdicts[0].Ejected {
				f.run(1, failures(20, 0))
			}
		}
		f.run(seconds-1, failures(0, 0))
		require.True(t, f.verdicts[0].Ejected)
		require.Equal(t, Failing, f.verdicts[0].Problem)
		f.run(1, failures(0, 0))
		require.True(t, f.verdicts[0].OnTrial)
	}
}

func TestATrialAndItsProblemEndOnlyAfterASuccess(t *testing.T) {
	f := newFleet(2)
	f.run(10, failures(20, 0))
	require.True(t, f.verdicts[0].Ejected)
	f.run(600, func(int, *session.Traffic) {})
	require.True(t, f.verdicts[0].OnTrial)
	require.Equal(t, Failing, f.verdicts[0].Problem)
	f.run(1, failures(0, 0))
	require.Equal(t, Verdict{OnTrial: true}, f.verdicts[0])
	f.run(30, failures(0, 0))
	require.Empty(t, f.verdicts)
}
