// Package health computes whether a changefeed is replicating, and what to do if it is not. A changefeed's state, its concerns,
// the statuses of its tables, the metrics and the alerts all come from these rules, so they cannot disagree.
//
// Health is not stored. [Evaluate] derives it from the replicated state and from what the nodes report in their
// heartbeats and inspections, so a new leader reaches the same result as soon as it has heard from them.
package health

import (
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

// State has the numbers of weir.v1.HealthState.
type State uint8

// The states. From best to worst they are OK, Degraded, Copying, Retrying and Stopped. Degraded has the highest number only
// because it was added last.
const (
	OK State = iota + 1
	Copying
	Retrying
	Stopped
	Degraded
)

// String is the name that metrics and logs use.
func (s State) String() string {
	return [...]string{"unknown", "ok", "copying", "retrying", "stopped", "degraded"}[s]
}

// Reason codes. A failed or stalled dispatcher supplies its own.
const (
	ReasonInitialCopy      = "INITIAL_COPY"
	ReasonLagging          = "CHANGEFEED_LAGGING"
	ReasonRestoreHold      = "RESTORE_HOLD"
	ReasonTableSkipped     = taskreason.TableSkipped
	ReasonRangeUncovered   = "RANGE_NOT_REPLICATED"
	ReasonNotRunning       = "DISPATCHER_NOT_RUNNING"
	ReasonNoLiveNode       = "NO_LIVE_NODE"
	ReasonNoCapableNode    = "NO_CAPABLE_NODE"
	ReasonNodeUnreachable  = "NODE_UNREACHABLE"
	ReasonBarrierStalled   = "BARRIER_STALLED"
	ReasonBarrierUndecided = "BARRIER_UNDECIDED"
	ReasonPaused           = "CHANGEFEED_PAUSED"
	ReasonRemoving         = "CHANGEFEED_REMOVING"
	ReasonCreating         = "CHANGEFEED_CREATING"
	ReasonCleanupFailed    = "SLOT_CLEANUP_FAILED"
)

// Health is the result for one changefeed.
type Health struct {
	State State
	// Reason and Detail are empty when the state is OK.
	Reason, Detail string
	// SinceMS is when the state began, in Unix milliseconds.
	SinceMS int64
	// LagMS is how far the slowest dispatcher is behind the source; -1 if unknown.
	LagMS int64
	// Lagging means that the lag is above the changefeed's threshold, and is not just the duration of a copy.
	Lagging bool
	// Concerns is shared between results, and must not be modified.
	Concerns []concern.Concern
	Spans    Spans
	Tables
	// RowsPerSecond is the recent write rate. It is valid if Measured is set, which only the leader does.
	RowsPerSecond uint64
	Measured      bool
	// Source is nil unless the leader has inspected a PostgreSQL source, or has long failed to.
	Source *Source
	// Verification is the changefeed's schedule of verifications and the end of the last one. DifferingCount is the number
	// of tables whose replica is known to differ.
	Verification   fsm.Verification
	DifferingCount int
	// Suspects are the nodes that cannot run the changefeed although others can.
	Suspects []SuspectNode

	atMS       int64 // time of the evaluation
	observedMS int64 // time of the last evaluation that did not just repeat the one before
	episode    lagEpisode
}

// Node is what the leader knows about an incarnation from its session.
type Node struct {
	Schemes *session.Schemes
	// Reachable is false if the node has sent no heartbeat within its lease.
	Reachable bool
}

// Input is everything that health depends on.
type Input struct {
	View *fsm.View
	// NowMS is the wall clock in Unix milliseconds.
	NowMS int64
	// Nodes holds the incarnations that have a session in this term.
	Nodes map[fsm.Incarnation]Node
	// Progress returns the newest report about a placement, with StateAgeMS brought up to date.
	Progress func(fsm.Dispatcher) (session.Progress, bool)
	// Suspects are sorted by node.
	Suspects []SuspectNode
	// Ineligible, if set, says why a node that supports the changefeed's schemes may not run it; "" if it may.
	Ineligible func(fsm.Incarnation, fsm.Changefeed) string
	// Source is the result of [Source.Record], or nil.
	Source *Source
	// Differences are the findings of the last reconciliation.
	Differences []concern.Concern
	// Previous is the last result for the changefeed, if any. It keeps the start time fixed when the cause changes or
	// its first record has left the history.
	Previous Health
	// Recalled is the last lag that a former leader has recorded, if any.
	Recalled LagSample
}
