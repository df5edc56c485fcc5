package checker

import (
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/evidence"
)

// Outage is a placement that was ended by a fault, or by a planned change.
type Outage struct {
	Dispatcher uint64
	// Epoch identifies the placement that ended.
	Epoch evidence.Epoch
	// At is the CLOCK_BOOTTIME at which the outage began.
	At int64
}

// Lasted returns the sorted outage durations. An outage ends when the sink first accepts a call of the given kind from a
// successor. Outages without a successor count as missing.
func Lasted(agents *evidence.Agents, kind string, outages []Outage) (lasted []time.Duration, missing int) {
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
		lasted = append(lasted, time.Duration(first-o.At))
	}
	slices.Sort(lasted)
	return lasted, missing
}

// Band is the range of outage durations that the protocol's timing allows.
type Band struct {
	// Least is the time before which the old owner may still write. Most is the upper bound on an idle machine.
	Least, Most time.Duration
	// Noise is added to Most to allow for machine load.
	Noise time.Duration
}

// Beyond counts the durations below and above the band.
func (b Band) Beyond(lasted []time.Duration) (soon, late int) {
	for _, d := range lasted {
		if d < b.Least {
			soon++
		}
		if d > b.Most+b.Noise {
			late++
		}
	}
	return soon, late
}
