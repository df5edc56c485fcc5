package checker

import (
	"time"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// EndedPlacement is a placement that the cluster has ended.
type EndedPlacement struct {
	Dispatcher uint64
	Epoch      evidence.Epoch
	// Ended is when the ending entry was first observed as applied, an upper bound on the actual time.
	Ended  int64
	Reason string
}

// Revocations checks that no write was permitted after its placement had ended. [Gates] finds such a write only if a successor
// had already started. This check also finds it when the successor happened to be slow.
func Revocations(agents *evidence.Agents, ended []EndedPlacement) *Report {
	r := &Report{Check: "no write follows the end of its placement"}
	type placement struct {
		dispatcher uint64
		epoch      evidence.Epoch
	}
	newest := map[placement]*evidence.Call{}
	for i := range agents.Calls {
		c := &agents.Calls[i]
		if at := (placement{c.Dispatcher, c.Epoch}); newest[at] == nil || newest[at].Allowed < c.Allowed {
			newest[at] = c
		}
	}
	for _, l := range ended {
		c := newest[placement{l.Dispatcher, l.Epoch}]
		if c == nil || c.Allowed == 0 || l.Ended == 0 {
			continue
		}
		r.Looked++
		if late := c.Allowed - l.Ended; late > 0 {
			r.violateAt(c.Allowed, "dispatcher %d under epoch %v on %s was permitted to write %v after its placement had ended (%s)",
				l.Dispatcher, l.Epoch, c.Node, time.Duration(late), l.Reason)
		}
	}
	return r
}
