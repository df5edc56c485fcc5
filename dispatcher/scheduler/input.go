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
	// Supports reports whether a node has the source and the sink of a changefeed; nil means that every node has.
	Supports func(fsm.Incarnation, fsm.Changefeed) bool
	// Skip, if set, excludes a dispatcher, for example because a command for it was just rejected. SkipOperator does the
	// same for a stuck operator.
	Skip         func(fsm.Dispatcher) bool
	SkipOperator func(fsm.Operator) bool
	// Loads provides row rates. Nil disables the policies that need them.
	Loads Loads
	// Averages provides the long-term rates that decide splits and merges. Nil selects Loads.
	Averages Rates
	// SplitKeys returns the ascending keys at which to split a dispatcher, or false if there are none. Nil disables
	// splitting, because the scheduler does not know a table's key distribution.
	SplitKeys func(fsm.Dispatcher) ([]string, bool)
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
