package checker

import "time"

// Rest records how the cluster converged after the last fault. Times are CLOCK_BOOTTIME in nanoseconds.
type Rest struct {
	Begun int64 `json:"begun"`
	// Ended is when the cluster converged or the wait timed out.
	Ended int64 `json:"ended"`
	// Bound is the time allowed.
	Bound int64 `json:"bound"`
	// Left lists the work still pending at Ended.
	Left []Left `json:"left,omitempty"`
}

// Left is an unfinished piece of work.
type Left struct {
	What string `json:"what"`
	// Why is the cause that the cluster reports.
	Why string `json:"why"`
	// Running is set if the work is only lagging, so no cause is required.
	Running bool `json:"running,omitempty"`
}

// Progress checks liveness: within a bound after the last fault, operators and barriers finish, dispatchers run and
// checkpoints catch up. Stuck work must also report a cause. Machine load can explain late convergence, but not work that
// has stopped advancing.
func Progress(rest *Rest) *Report {
	r := &Report{Check: "the cluster converges after the faults", Looked: 1, Timely: len(rest.Left) == 0}
	for _, left := range rest.Left {
		r.Looked++
		switch took := time.Duration(rest.Ended - rest.Begun).Round(time.Millisecond); {
		case left.Why == "" && !left.Running:
			r.violateAt(rest.Ended, "after %v %s, and no cause is reported", took, left.What)
		default:
			r.violateAt(rest.Ended, "after %v %s: %s", took, left.What, left.Why)
		}
	}
	if took := rest.Ended - rest.Begun; len(rest.Left) == 0 && took > rest.Bound {
		r.violateAt(rest.Ended, "convergence took %v; %v is the bound", time.Duration(took), time.Duration(rest.Bound))
	}
	r.figure("until everything was at rest ms", (rest.Ended-rest.Begun)/int64(time.Millisecond))
	return r
}
