package checker

import (
	"time"

	"github.com/weir-project/weir/jepsen/history"
)

// Trouble is an interval during which a fault was active.
type Trouble struct{ Begun, Mended int64 }

// Budget checks that planned operations cause no client timeouts. It ignores requests that were in flight during a fault or
// within one timeout after it.
func Budget(ops []*history.Operation, faults []Trouble, timeout time.Duration) *Report {
	r := &Report{Check: "planned restarts cause no client timeouts"}
	took := Spread{}
	spared := int64(0)
	for _, op := range ops {
		met := false
		for _, f := range faults {
			met = met || (op.Call <= f.Mended+int64(timeout) && op.Return >= f.Begun)
		}
		if met {
			spared++
			continue
		}
		r.Looked++
		took.Add(op.Return - op.Call)
		if !op.Answer.Outcome.Acknowledged() {
			r.violateAt(op.Return, "request %s by %s had no response after %v: %s %s",
				op.Request, op.Client, time.Duration(op.Return-op.Call), op.Answer.Brief(), op.Answer.Message)
		}
	}
	r.Spreads = map[string]Spread{"time to answer ns": took}
	r.figure("requests that met a fault and do not count", spared)
	return r
}
