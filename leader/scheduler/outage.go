package scheduler

import "github.com/weir-project/weir/fsm"

// While a source has no primary, each start of a dispatcher fails, and its backoff grows. That backoff says nothing about the new primary.
// Two kinds of failures therefore do not count towards it: those from before the access checks saw an outage end, and those of an earlier
// outage, after which the changefeed has advanced. The failure count itself stays, so a changefeed that never recovers still fails.

// sourceError is the reason code of a placement that could not reach its source.
const sourceError = "SOURCE_ERROR"

// failuresThatCount returns the number of an absent dispatcher's failures that decide its backoff.
func (p *planner) failuresThatCount(row fsm.Dispatcher) uint32 {
	if row.Failures < 2 {
		return row.Failures
	}
	table, _ := p.in.View.Table(row.Table)
	feed, _ := p.in.View.ChangefeedByID(table.Changefeed)
	var earlier bool
	var counted uint32
	for r := range p.in.View.History(row.ID) { // oldest first
		switch {
		case r.EndedMS < p.recoveredMS[feed.ID]:
			earlier, counted = true, 0
		case r.Reason == sourceError && r.PlacedAt < feed.WatermarkAt: // it has advanced since that start, so this failure began a new outage
			earlier, counted = true, 1
		default:
			counted++
		}
	}
	if !earlier {
		return row.Failures
	}
	return min(max(counted, 1), row.Failures)
}
