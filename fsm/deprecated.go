package fsm

import "iter"

// This file keeps the names that releases 0.1.0 and 0.2.0 exported and that have been replaced.

// BarrierSaid is the kind of a barrier report.
//
// Deprecated: Use [BarrierReportKind].
type BarrierSaid = BarrierReportKind

// The kinds of barrier reports.
//
// Deprecated: Use [BarrierReportWaiting] and the other constants of [BarrierReportKind].
const (
	SaidWaiting  = BarrierReportWaiting
	SaidWritten  = BarrierReportWritten
	SaidPassed   = BarrierReportPassed
	SaidNotBegun = BarrierReportNotBegun
	SaidUnknown  = BarrierReportUnknown
)

// Ask is a column of the admission table.
//
// Deprecated: Use [RequestKind].
type Ask = RequestKind

// The columns of the admission table.
//
// Deprecated: Use [RequestAdd] and the other constants of [RequestKind].
const (
	ReqAdd      = RequestAdd
	ReqMove     = RequestMove
	ReqMoveFrom = RequestMoveAbsent
	ReqSplit    = RequestSplit
	ReqMerge    = RequestMerge
	ReqRemove   = RequestRemove
	ReqDrop     = RequestDrop
	ReqCancel   = RequestCancel
)

// Crew returns the size and hash of an incarnation's running set for a changefeed.
//
// Deprecated: Use RunningSet.
func (d *data) Crew(feed ChangefeedID, inc Incarnation) (set uint32, hash uint64) {
	return d.RunningSet(feed, inc)
}

// Crews yields the incarnations that have a non-empty running set for the changefeed.
//
// Deprecated: Use RunningIncarnations.
func (d *data) Crews(feed ChangefeedID) iter.Seq[Incarnation] {
	return d.RunningIncarnations(feed)
}
