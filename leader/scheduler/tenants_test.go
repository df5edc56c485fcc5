package scheduler_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// newTenantRounds returns a group whose workers w0, w1 and so on have the given numbers of shards, in the order of their ids.
func newTenantRounds(t *testing.T, counts ...int) *rounds {
	r, shards := newRounds(t), 0
	for _, count := range counts {
		shards += count
	}
	r.must(&fsm.CreateGroup{Name: "g", Count: uint32(shards)})
	var id fsm.DispatcherID
	for i, count := range counts {
		r.worker("g", fmt.Sprint("w", i))
		for range count {
			id++
			r.run(fmt.Sprint("g/w", i), id)
			r.rates[id] = 0
		}
	}
	r.wait(200_000)
	return r
}

func TestIdleShardsDoNotHideTheLoadOfBusyOnes(t *testing.T) {
	r := newTenantRounds(t, 31, 50, 69)
	r.rates[1], r.rates[2], r.rates[40] = 200, 200, 200
	r.pass(60)
	require.Equal(t, map[string]uint64{"g/w0": 200, "g/w1": 200, "g/w2": 200}, r.load())
	require.Empty(t, r.pass(120))
}

func TestATrickleOfLoadMovesNoIdleShards(t *testing.T) {
	for _, c := range []struct {
		counts []int
		rate   uint64
	}{{[]int{52, 50, 48}, 40}, {[]int{54, 50, 46}, 1}} {
		r := newTenantRounds(t, c.counts...)
		r.rates[1] = c.rate
		require.Empty(t, r.pass(30), "%v", c)
	}
}

func TestANewWorkerGetsTheShardsThatAreInNoLongWrite(t *testing.T) {
	r := newTenantRounds(t, 8)
	r.in.InLongWrite = func(row fsm.Dispatcher) bool { return row.ID <= 4 }
	r.worker("g", "new")
	moves := r.pass(60)
	require.Len(t, moves, 4)
	for _, move := range moves {
		require.Greater(t, move.Dispatcher, fsm.DispatcherID(4))
	}
}

// lowerBounds reports the rates of shards that lag.
type lowerBounds struct{ scheduler.Rates }

func (l lowerBounds) Rate(row fsm.Dispatcher) (uint64, bool) {
	rate, _ := l.Rates.Rate(row)
	return rate, false
}

func TestWhichShardsAreResized(t *testing.T) {
	auto := fsm.AutoResize{MinCount: 1, MaxCount: 8, SplitRate: 500, MergeRate: 10}
	for name, c := range map[string]struct {
		resize                 fsm.ResizeGroup
		rate                   uint64
		lags, inLongWrite, due bool
	}{
		"hot":                       {resize: fsm.ResizeGroup{Auto: auto}, rate: 900, due: true},
		"hot and lagging":           {resize: fsm.ResizeGroup{Auto: auto}, rate: 900, lags: true, due: true},
		"hot in a long write":       {resize: fsm.ResizeGroup{Auto: auto}, rate: 900, inLongWrite: true},
		"cold":                      {resize: fsm.ResizeGroup{Auto: auto}, rate: 1, due: true},
		"cold and lagging":          {resize: fsm.ResizeGroup{Auto: auto}, rate: 1, lags: true},
		"requested in a long write": {resize: fsm.ResizeGroup{Count: 4}, inLongWrite: true, due: true},
	} {
		r := newRounds(t)
		r.must(&fsm.CreateGroup{Name: "g", Count: 2})
		r.must(&fsm.RegisterNode{Node: "g/w", Group: "g", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1, Resizable: true})
		r.run("g/w", 1, 2)
		c.resize.Name = "g"
		r.must(&c.resize)
		r.rates[1], r.rates[2] = c.rate, c.rate
		in := r.input()
		in.ShardAverages, in.InLongWrite = in.Loads, func(fsm.Dispatcher) bool { return c.inLongWrite }
		if c.lags {
			in.ShardAverages = lowerBounds{in.Loads}
		}
		require.Equal(t, c.due, len(r.place(in).Proposals) > 0, name)
	}
}
