package checker

import (
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// Outage is the time in which a dispatcher writes nothing, after a fault or a planned change has ended its placement.
type Outage struct {
	Dispatcher uint64
	// Epoch identifies the placement that ended.
	Epoch evidence.Epoch
	// At is the CLOCK_BOOTTIME at which the outage began.
	At int64
}

// OutageDurations returns the sorted outage durations. An outage ends when the sink first accepts a call of the given kind from
// a successor. Outages without a successor count as missing.
func OutageDurations(agents *evidence.Agents, kind string, outages []Outage) (durations []time.Duration, missing int) {
	calls := map[uint64][]evidence.Call{}
	for _, c := range agents.Calls {
		if c.Kind == kind && c.Outcome == "accepted" {
			calls[c.Dispatcher] = append(calls[c.Dispatcher], c)
		}
	}
	for _, o := range outages {
		first := int64(0)
		for _, c := range calls[o.Dispatcher] {
			if c.Epoch > o.Epoch && (first == 0 || c.Returned < first) {
				first = c.Returned
			}
		}
		if first == 0 {
			missing++
			continue
		}
		durations = append(durations, time.Duration(first-o.At))
	}
	slices.Sort(durations)
	return durations, missing
}

// OutageBounds is the range of outage durations that the protocol's timing allows.
type OutageBounds struct {
	// Least is the time for which the old owner may still write, so no successor may start sooner. Most is the upper bound on an
	// idle machine.
	Least, Most time.Duration
	// Noise is added to Most to allow for machine load.
	Noise time.Duration
}

// Beyond counts the durations below and above the bounds.
func (b OutageBounds) Beyond(durations []time.Duration) (early, late int) {
	for _, d := range durations {
		if d < b.Least {
			early++
		}
		if d > b.Most+b.Noise {
			late++
		}
	}
	return early, late
}
