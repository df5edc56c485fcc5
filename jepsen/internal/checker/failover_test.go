package checker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

func TestAnOutageLastsUntilASuccessorsFirstAcceptedWrite(t *testing.T) {
	call := func(d uint64, e evidence.Epoch, kind, outcome string, returned int64) evidence.Call {
		return evidence.Call{Dispatcher: d, Epoch: e, Kind: kind, Outcome: outcome, Returned: returned}
	}
	agents := &evidence.Agents{Calls: []evidence.Call{
		call(1, 4, "write", "accepted", 90), call(1, 4, "write", "accepted", 110), // the old owner, also after the fault
		call(1, 6, "claim", "accepted", 120), call(1, 6, "write", "refused", 130),
		call(1, 6, "write", "accepted", 160), call(1, 6, "write", "accepted", 150),
		call(2, 9, "write", "accepted", 120),
	}}
	lasted, missing := OutageDurations(agents, "write", []Outage{{1, 4, 100}, {2, 9, 100}})
	require.Equal(t, []time.Duration{50}, lasted)
	require.Equal(t, 1, missing, "dispatcher 2 has no successor")
}

func TestBandCountsEarlyAndLateOutages(t *testing.T) {
	b := OutageBounds{Least: 10, Most: 20, Noise: 5}
	soon, late := b.Beyond([]time.Duration{9, 10, 25, 26, 27})
	require.Equal(t, [2]int{1, 2}, [2]int{soon, late})
}
