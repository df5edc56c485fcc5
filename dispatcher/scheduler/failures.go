package scheduler

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// A node on which nothing can start is always the emptiest, so a scheduler that looks only at load sends it everything. This
// file finds such nodes in the placement history, which is replicated and so survives a change of leader. From level 5 on,
// suspect_workers.go does that for groups.
//
// A failure is blamed on its node unless the same dispatcher is failing on other nodes too. The node is then suspect for that
// changefeed, until a later placement of the changefeed runs there or the failure is older than failureMemoryMS.

const (
	failureMemoryMS = 600_000
	// recordsPerPlan limits the ended placements that one plan reads, and failuresPerPlan the failed ones that it judges.
	recordsPerPlan  = 1_024
	failuresPerPlan = 256
	// proofsPerNode limits the dispatchers that are scanned for one that clears a suspect.
	proofsPerNode = 1_024
	// provingMS is how long a placement must run to clear a suspect, because a fault may show only at the first write.
	provingMS = 3_000
)

// Suspect is a node on which placements of a changefeed have failed recently, while nothing points to the work itself.
type Suspect struct {
	Node       fsm.NodeName
	Changefeed fsm.ChangefeedID
	Failures   int
	// LastMS, Reason and Detail describe the latest failure.
	LastMS         uint64
	Reason, Detail string

	lastAt uint64 // log index
	ranMS  uint64 // the shortest run of a shard before one of the failures
}

// Suspects returns the nodes that the scheduler avoids for a changefeed or a group, sorted by node and changefeed.
func Suspects(view *fsm.View) []Suspect {
	all := SuspectsOf(view, 0)
	for group := range view.Groups() {
		all = append(all, SuspectsOf(view, group.ID)...)
	}
	return sortedSuspects(slices.Values(all))
}

// SuspectsOf is Suspects for one group, or for all changefeeds if the id is zero.
func SuspectsOf(view *fsm.View, id fsm.ChangefeedID) []Suspect {
	if group, _ := view.ChangefeedByID(id); group.IsGroup() && view.Meta().Level >= fsm.Level5 {
		return sortedSuspects(maps.Values(readGroupPast(view, &group).suspects))
	}
	return slices.DeleteFunc(sortedSuspects(maps.Values(readPast(view).suspects)), func(s Suspect) bool {
		feed, _ := view.ChangefeedByID(s.Changefeed)
		return s.Changefeed != id && (id != 0 || feed.IsGroup())
	})
}

func sortedSuspects(all iter.Seq[Suspect]) []Suspect {
	return slices.SortedFunc(all, func(a, b Suspect) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Changefeed, b.Changefeed))
	})
}

// suspicion is keyed by the node's name, because a restart rarely repairs a configuration.
type suspicion struct {
	node       fsm.NodeName
	changefeed fsm.ChangefeedID
}

// past is what the recent placement history says about the nodes.
type past struct {
	suspects map[suspicion]Suspect
	// interruptedMS is when a dispatcher that had been running elsewhere last failed to start on each node.
	interruptedMS map[fsm.NodeName]uint64
	shutdowns     shutdowns
	// quickFailureMS is when a shard of the group last failed right after its start.
	quickFailureMS uint64
}

func newPast() *past {
	return &past{suspects: make(map[suspicion]Suspect), interruptedMS: make(map[fsm.NodeName]uint64), shutdowns: make(shutdowns)}
}

// readPast reads the history of the changefeeds.
func readPast(view *fsm.View) *past {
	h := newPast()
	nowMS := view.Meta().TimeMS
	records, failures := 0, 0
	for r := range view.RecentPlacementsOf(0) {
		if nowMS-r.EndedMS >= failureMemoryMS || records == recordsPerPlan || failures == failuresPerPlan {
			break
		}
		records++
		if r.Reason == fsm.EndedByGoodbye {
			h.shutdowns.record(r.Node, nowMS-r.EndedMS)
		}
		if r.Failed() {
			failures++
			h.judge(view, &r)
		}
	}
	maps.DeleteFunc(h.suspects, func(_ suspicion, s Suspect) bool { return cleared(view, &s) })
	return h
}

// judge records a failure. Failures arrive newest first.
func (h *past) judge(view *fsm.View, r *fsm.PlacementRecord) {
	row, exists := view.Dispatcher(r.Dispatcher)
	if !exists {
		return
	}
	moved, elsewhere := circumstances(view, row, r)
	if moved {
		h.interruptedMS[r.Node] = max(h.interruptedMS[r.Node], r.EndedMS)
	}
	if elsewhere {
		return
	}
	table, _ := view.Table(row.Table)
	key := suspicion{r.Node, table.Changefeed}
	s, known := h.suspects[key]
	if !known {
		s = Suspect{Node: r.Node, Changefeed: table.Changefeed, LastMS: r.EndedMS, Reason: r.Reason, Detail: r.Detail, lastAt: r.EndedAt}
	}
	s.Failures++
	h.suspects[key] = s
}

// circumstances reports whether the failed placement was the destination of a move, and whether the dispatcher has also
// failed on another node and has not been seen to work since.
func circumstances(view *fsm.View, row fsm.Dispatcher, failure *fsm.PlacementRecord) (moved, elsewhere bool) {
	afterMove, worked := false, false
	for r := range view.History(row.ID) {
		switch {
		case r.Epoch == failure.Epoch:
			moved = afterMove
		case r.Failed():
			elsewhere = elsewhere || r.Node != failure.Node
		case r.HasRun && r.Epoch < failure.Epoch:
			elsewhere = false // those were earlier troubles
		case r.HasRun:
			worked = true
		}
		afterMove = r.OperatorKind == fsm.OpMove
	}
	return moved, elsewhere && !worked && !provenToRun(view, row)
}

func provenToRun(view *fsm.View, row fsm.Dispatcher) bool {
	return row.Phase == fsm.Running && view.Meta().TimeMS-row.PhaseMS >= provingMS
}

// cleared reports whether the suspect has started work of the changefeed since its last failure. Work from before does not
// count, because open connections outlive a changed password or firewall rule.
func cleared(view *fsm.View, s *Suspect) bool {
	n, _ := view.Node(s.Node)
	if running, _ := view.RunningSet(s.Changefeed, n.Incarnation); running == 0 {
		return false
	}
	budget := proofsPerNode
	for row := range view.DispatchersOn(n.Incarnation) {
		if budget == 0 {
			return true // it runs too much to be broken
		}
		budget--
		if row.PlacedAt <= s.lastAt || !provenToRun(view, row) {
			continue
		}
		if table, _ := view.Table(row.Table); table.Changefeed == s.Changefeed {
			return true
		}
	}
	return false
}

// streak describes the placements of a dispatcher that have failed since it last ended normally.
type streak struct {
	// failedOn maps each node to the position of its latest failure in the streak, starting at 1.
	failedOn map[fsm.NodeName]int
	// origin is the node from which a move took the dispatcher just before the streak.
	origin fsm.NodeName
	// length is the number of failures in the streak, as far as they are retained. ranMS is the run before the latest.
	length int
	ranMS  uint64
	// killsNodes means that the dispatcher's nodes keep dying.
	killsNodes bool
}

func (p *planner) streakOf(row fsm.Dispatcher) streak {
	if row.Failures == 0 || row.Phase != fsm.Absent {
		return streak{}
	}
	s := streak{failedOn: make(map[fsm.NodeName]int)}
	position := 0
	for r := range p.in.View.History(row.ID) {
		position++
		if r.Failed() {
			s.failedOn[r.Node] = position
			s.length, s.ranMS = s.length+1, r.RanMS
		} else {
			clear(s.failedOn)
			s.origin, s.length = "", 0
		}
		if r.OperatorKind == fsm.OpMove {
			s.origin = r.Node
		}
		s.killsNodes = row.Failures >= 2 && r.Lost()
	}
	return s
}
