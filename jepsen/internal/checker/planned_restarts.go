package checker

import (
	"time"

	"github.com/weir-project/weir/jepsen/history"
)

// FaultInterval is the time during which a fault was active. Begun is when it was injected, and Mended when it was healed.
type FaultInterval struct{ Begun, Mended int64 }

// PlannedRestarts checks that drains and graceful restarts cause no client timeouts. A fault can cause timeouts by itself, so
// the check ignores requests that were in flight during a fault or within one timeout after it.
func PlannedRestarts(ops []*history.Operation, faults []FaultInterval, timeout time.Duration) *Report {
	r := &Report{Check: "planned restarts cause no client timeouts"}
	excluded := int64(0)
	for _, op := range ops {
		overlapsFault := false
		for _, f := range faults {
			overlapsFault = overlapsFault || (op.Call <= f.Mended+int64(timeout) && op.Return >= f.Begun)
		}
		if overlapsFault {
			excluded++
			continue
		}
		r.Looked++
		if !op.Answer.Outcome.Acknowledged() {
			r.violateAt(op.Return, "request %s by %s had no response after %v: %s %s",
				op.Request, op.Client, time.Duration(op.Return-op.Call), op.Answer.Brief(), op.Answer.Message)
		}
	}
	r.figure("requests that met a fault and do not count", excluded)
	return r
}
