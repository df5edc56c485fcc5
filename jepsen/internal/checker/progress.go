package checker

import "time"

// Convergence records how the cluster converged after the last fault. Times are CLOCK_BOOTTIME in nanoseconds.
type Convergence struct {
	Begun int64 `json:"begun"`
	// Ended is when the cluster converged or the wait timed out.
	Ended int64 `json:"ended"`
	// Bound is the time allowed.
	Bound int64 `json:"bound"`
	// Left lists the work still pending at Ended.
	Left []PendingWork `json:"left,omitempty"`
}

// PendingWork is an unfinished piece of work.
type PendingWork struct {
	What string `json:"what"`
	// Why is the cause that the cluster reports.
	Why string `json:"why"`
	// Running is set if the work is only lagging, so no cause is required.
	Running bool `json:"running,omitempty"`
}

// Progress checks liveness: within a bound after the last fault, operators and barriers finish, dispatchers run and checkpoints
// catch up. Stuck work must also report a cause.
//
// A busy machine can make a cluster converge late, so that alone is reported as a timing failure ([Report.Timely]). It cannot
// make work stop advancing, so unfinished work is never excused in that way.
func Progress(c *Convergence) *Report {
	r := &Report{Check: "the cluster converges after the faults", Looked: 1, Timely: len(c.Left) == 0}
	for _, pending := range c.Left {
		r.Looked++
		switch took := time.Duration(c.Ended - c.Begun).Round(time.Millisecond); {
		case pending.Why == "" && !pending.Running:
			r.violateAt(c.Ended, "after %v %s, and no cause is reported", took, pending.What)
		default:
			r.violateAt(c.Ended, "after %v %s: %s", took, pending.What, pending.Why)
		}
	}
	if took := c.Ended - c.Begun; len(c.Left) == 0 && took > c.Bound {
		r.violateAt(c.Ended, "convergence took %v; %v is the bound", time.Duration(took), time.Duration(c.Bound))
	}
	r.figure("until everything was at rest ms", (c.Ended-c.Begun)/int64(time.Millisecond))
	return r
}
