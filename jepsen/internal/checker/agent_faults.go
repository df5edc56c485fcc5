package checker

import (
	"time"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// InFlight counts the calls to sinks that a node was making at an instant.
func InFlight(agents *evidence.Agents, node string, at int64) int {
	n := 0
	for i := range agents.Calls {
		if c := &agents.Calls[i]; c.Node == node && c.Begun <= at && (c.Unfinished() || c.Returned >= at) {
			n++
		}
	}
	return n
}

// NearLeaseEnd reports whether at is within distance of a lease expiry on the node.
func NearLeaseEnd(agents *evidence.Agents, node string, at int64, distance time.Duration) bool {
	for _, e := range agents.Edges {
		if e.Node == node && e.Kind != "opened" && e.Deadline != 0 && max(at-e.Deadline, e.Deadline-at) <= int64(distance) {
			return true
		}
	}
	return false
}

// OpenThroughout reports whether a node's gate stayed open for the whole interval. If the interval is a partition that lasted
// longer than a lease, an open gate shows that the partition had no effect.
//
// A gate closes at its deadline, but the ledger can show that late or not at all: a paused agent notices only when it resumes,
// and a killed one never does. A missing record therefore proves nothing. The gate counts as open only if it permitted a call
// at or after the end of the interval, or if it was recorded as closing after that.
func OpenThroughout(agents *evidence.Agents, node string, from, until int64) bool {
	var current opening
	for _, e := range agents.Edges {
		if e.Node == node && e.Kind == "opened" && e.NoticedAt <= from {
			current = opening{e.Node, e.Incarnation, e.Opening}
		}
	}
	for i := range agents.Calls {
		if c := &agents.Calls[i]; (opening{c.Node, c.Incarnation, c.Opening}) == current && c.Allowed >= until {
			return true
		}
	}
	for _, e := range agents.Edges {
		if e.Kind != "opened" && (opening{e.Node, e.Incarnation, e.Opening}) == current {
			return min(e.NoticedAt, e.Deadline) > until
		}
	}
	return false
}

// FencedCalls counts the calls that a sink rejected for a stale fencing token.
func FencedCalls(agents *evidence.Agents, sink string) int {
	n := 0
	for i := range agents.Calls {
		if c := &agents.Calls[i]; c.Sink == sink && c.Outcome == "fenced" {
			n++
		}
	}
	return n
}

// Takeovers returns, for each range that the node owned at the given time, the delay until the first accepted write under a
// later epoch. left counts the ranges without such a write.
func Takeovers(agents *evidence.Agents, node, sink string, at int64) (after []time.Duration, left int) {
	type placement struct {
		epoch evidence.Epoch
		node  string
	}
	owners, next := map[uint64]placement{}, map[uint64]int64{}
	written := map[uint64]bool{} // the trigger dispatcher writes no rows
	for i := range agents.Calls {
		c := &agents.Calls[i]
		if c.Sink != sink || c.Begun > at {
			continue
		}
		written[c.Dispatcher] = written[c.Dispatcher] || c.Kind == "write"
		if c.Epoch > owners[c.Dispatcher].epoch {
			owners[c.Dispatcher] = placement{c.Epoch, c.Node}
		}
	}
	for i := range agents.Calls {
		c := &agents.Calls[i]
		owner, known := owners[c.Dispatcher]
		if !known || owner.node != node || c.Epoch <= owner.epoch || c.Kind != "write" || c.Outcome != "accepted" {
			continue
		}
		if old := next[c.Dispatcher]; old == 0 || c.Returned < old {
			next[c.Dispatcher] = c.Returned
		}
	}
	for dispatcher, owner := range owners {
		switch returned := next[dispatcher]; {
		case owner.node != node || !written[dispatcher]:
		case returned == 0:
			left++
		default:
			after = append(after, time.Duration(returned-at))
		}
	}
	return after, left
}
