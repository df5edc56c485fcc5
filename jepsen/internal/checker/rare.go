package checker

import (
	"slices"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// Rare counts the occurrences of a rare state. A single run may never reach the state, but a soak must.
type Rare struct {
	What  string
	Times int
}

// RareStates counts the rare states of a run. It does not count sinks that reject a stale owner. Leases stop almost every stale
// owner before it reaches the sink, so the workload fence-faults disables the gates to test that case.
func RareStates(ops []*history.Operation, operators []Operator, agents *evidence.Agents, changes []LeaderChange) []Rare {
	closed, reopened := 0, 0
	for _, e := range agents.Edges {
		switch {
		case e.Kind != "opened":
			closed++
		case e.Opening > 1:
			reopened++
		}
	}
	lost, replaced, aborted := 0, 0, 0
	for _, o := range operators {
		switch o.Result {
		case "failed":
			lost++
		case "replaced":
			replaced++
		case "canceled":
			aborted++
		}
	}
	again, late := repeated(ops)
	return []Rare{
		{"a gate closed because acks were missing", closed},
		{"a gate reopened within one incarnation", reopened},
		{"the leader changed with requests in flight", changedUnder(ops, changes)},
		{"an operator lost its destination", lost},
		{"an operator was cancelled", aborted},
		{"a removal replaced an operator", replaced},
		{"a request was deduplicated", again},
		{"a request was applied but its response was lost", late},
	}
}

// repeated counts the deduplicated responses, and those among them whose original response was lost.
func repeated(ops []*history.Operation) (again, late int) {
	received := map[string]bool{}
	for _, op := range ops {
		received[op.Request] = received[op.Request] || (op.Answer.Outcome.Acknowledged() && !op.Answer.Replayed)
	}
	for _, op := range ops {
		if op.Answer.Replayed {
			again++
			if !received[op.Request] {
				late++
			}
		}
	}
	return again, late
}

// changedUnder counts the leader changes that occurred with a request in flight.
func changedUnder(ops []*history.Operation, changes []LeaderChange) (n int) {
	leader := ""
	for _, change := range changes {
		if change.Leader == "" || change.Leader == leader {
			continue
		}
		if leader != "" && slices.ContainsFunc(ops, func(op *history.Operation) bool { return op.Call < change.At && op.Return > change.At }) {
			n++
		}
		leader = change.Leader
	}
	return n
}
