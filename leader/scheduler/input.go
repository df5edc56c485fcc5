package scheduler

import "github.com/weir-project/weir/fsm"

// By is the Proposal.By of the scheduler's commands.
const By = "scheduler"

// Input is everything that a plan depends on.
type Input struct {
	View   *fsm.View
	Limits Limits
	// From is the previous plan's Next. The zero value starts at the beginning.
	From Cursor
	// Usable reports whether a live node should get work. It must be deterministic. Nil accepts every node.
	Usable func(fsm.Node) bool
	// Leaving reports whether a live node has asked to be emptied. It is then treated like a draining one. It may be nil.
	Leaving func(fsm.Node) bool
	// Outlier, if set, reports whether a worker should have no shard, or only one, because it has failed to serve its callers.
	Outlier func(fsm.Incarnation) (ejected, onTrial bool)
	// Works, if set, reports whether one of a worker's current handlers has made progress, or has said that it is ready.
	Works func(fsm.Incarnation) bool
	// Failing, if set, reports whether a worker fails many of its requests, whatever the cause.
	Failing func(fsm.Incarnation) bool
	// Supports reports whether a node has the source and the sink of a changefeed; nil means that every node has.
	Supports func(fsm.Incarnation, fsm.Changefeed) bool
	// WhyUnsupported, if set, says why Supports is false, for explanations.
	WhyUnsupported func(fsm.Incarnation, fsm.Changefeed) string
	// Packed reports whether each further node of a changefeed costs its source something, such as a replication slot. Such a
	// changefeed is kept on as few nodes as its load needs. Nil means that none is.
	Packed func(fsm.Changefeed) bool
	// Checks are the recent results of checks, in a fixed order. Work leaves a node whose check has failed.
	Checks []Check
	// CanCheck reports whether a node performs checks. A move to such a node waits until its check has passed. Nil means that
	// no node does.
	CanCheck func(fsm.Incarnation) bool
	// DryRun asks for the moves that would follow if balancing were on and the outstanding checks passed.
	DryRun bool
	// Skip, if set, excludes a dispatcher, for example because a command for it was just rejected. SkipOperator does the
	// same for a stuck operator.
	Skip         func(fsm.Dispatcher) bool
	SkipOperator func(fsm.Operator) bool
	// Loads provides row rates. Nil disables the policies that need them.
	Loads Loads
	// Speed, if set, returns the fraction of its weight that a node has shown it can carry: 1 unless it has fallen behind.
	Speed func(fsm.Incarnation) float64
	// InLongWrite, if set, reports whether interrupting a dispatcher would discard much work. It is then not moved for an
	// optimization, so that a large transaction is not restarted again and again.
	InLongWrite func(fsm.Dispatcher) bool
	// ReportsNumbers, if set, says whether a group's shards report numbers, although its watermark may not have risen yet.
	ReportsNumbers func(fsm.ChangefeedID) bool
	// WatermarkIsStuck, if set, says whether a group's watermark would not rise even if no further shard started.
	WatermarkIsStuck func(fsm.ChangefeedID) bool
	// Averages provides the long-term rates that decide splits and merges. Nil selects Loads.
	Averages Rates
	// ShardAverages provides the long-term rates by which groups are resized automatically. Nil disables that. A rate that is not known
	// is a lower bound, as for a shard that lags.
	ShardAverages Rates
	// SplitKeys returns the ascending keys at which to split a dispatcher, or false if there are none. Nil disables
	// splitting, because the scheduler does not know a table's key distribution.
	SplitKeys func(fsm.Dispatcher) ([]string, bool)
}

// Route is a node's access to the source and the sink of a changefeed.
type Route struct {
	Incarnation fsm.Incarnation
	Changefeed  fsm.ChangefeedID
}

// Check is the result of testing a route.
type Check struct {
	Route
	OK bool
	// RecoveredMS is the state-machine time at which a check of the changefeed last passed after one had failed, or 0.
	RecoveredMS uint64
	// Detail is the error if the check failed.
	Detail string
}

// Loads provides the rates that nodes report, in rows per second. They are soft state, so another leader may see different
// values. They must not change during one plan.
type Loads interface {
	// Node returns the total rate of an incarnation.
	Node(inc fsm.Incarnation) (rate uint64, known bool)
	// Rate returns the rate of a dispatcher's current placement.
	Rate(row fsm.Dispatcher) (rate uint64, known bool)
	// Busiest lists a few of the busiest placements of an incarnation, the busiest first.
	Busiest(inc fsm.Incarnation) []Busy
}

// Rates is the part of Loads that splits and merges need.
type Rates interface {
	Rate(row fsm.Dispatcher) (rate uint64, known bool)
	Busiest(inc fsm.Incarnation) []Busy
}

// Busy is a placement and its rate.
type Busy struct {
	fsm.Pair
	Rate uint64
}

// Cursor lets a plan resume the previous plan's scan, so that unschedulable dispatchers do not starve later ones.
type Cursor struct {
	// Changefeed and Dispatcher are the position of the scan of absent dispatchers, ordered by changefeed and id.
	Changefeed fsm.ChangefeedID
	Dispatcher fsm.DispatcherID
	// Merge is the position of the scan for merge candidates.
	Merge TableCursor
	// Audit is the first changefeed whose placement the next plan compares with its rules.
	Audit fsm.ChangefeedID
	// RestUntilMS is the state-machine time before which plans do not search for optimizations, as long as the usable nodes have the
	// hash RestMembers.
	RestUntilMS, RestMembers uint64

	// ResizeAtMS is the state-machine time before which plans do not compare a group's loads with its limits again.
	ResizeAtMS uint64
	// InterruptAtMS is the earliest time for a service's next handovers.
	InterruptAtMS uint64
	// The fields above belong to the changefeeds. The cursors of the groups are behind a pointer so that Cursor stays comparable.
	groups *groupCursors
}

// groupCursors is not changed once a plan has returned it.
type groupCursors map[fsm.ChangefeedID]Cursor

// of returns the cursor of one fleet.
func (c Cursor) of(f *fleet) Cursor {
	switch {
	case !f.isGroup():
		c.groups = nil
		return c
	case c.groups == nil:
		return Cursor{}
	default:
		return (*c.groups)[f.group.ID]
	}
}

// TableCursor is a position in a scan ordered by changefeed, table id and key.
type TableCursor struct {
	Changefeed fsm.ChangefeedID
	Table      fsm.TableID
	Start      string
}

func (c Cursor) after(d Cursor) bool {
	if c.Changefeed != d.Changefeed {
		return c.Changefeed > d.Changefeed
	}
	return c.Dispatcher > d.Dispatcher
}
