package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// A node on which nothing can start is always the emptiest, so a scheduler that looks only at load sends it everything. This file finds
// such nodes, whether they are agents or workers. A failure counts against its node unless one of these holds:
//
//   - The placement had run for a long time, so the error is rare.
//   - The dispatcher had just failed as quickly, or is still failing on other nodes. The work itself may then be broken.
//   - A placement that began on the node afterwards has lasted clearly longer.
//
// An agent retries transient errors by itself, so one failure that counts makes it suspect for that changefeed. A shard's handler returns
// every error that it meets, so a worker must also fail far more often than its peers; see peer_comparison.go.

const (
	// longRunMS is the run after which a failure is taken to be a rare error. Only the runs of shards are recorded.
	longRunMS = 30_000
	// clearlyLonger is the factor by which two runs must differ to count as different.
	clearlyLonger = 4
	// provingMS is how long a placement must run to show that it works, because a fault may show only at the first write.
	provingMS = 3_000
	// proofsPerNode limits the dispatchers that are scanned for one that clears a suspect.
	proofsPerNode = 1_024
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

// SuspectsOf returns the nodes that the scheduler avoids for one group, or for any changefeed if the id is zero. They are sorted by node
// and changefeed.
func SuspectsOf(view *fsm.View, id fsm.ChangefeedID) []Suspect {
	group, _ := view.GroupByID(id)
	return slices.DeleteFunc(slices.SortedFunc(maps.Values(readPast(view, &group).suspects), compareSuspects), func(s Suspect) bool {
		_, ofGroup := view.GroupByID(s.Changefeed)
		return s.Changefeed != id && (id != 0 || ofGroup)
	})
}

func compareSuspects(a, b Suspect) int {
	return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Changefeed, b.Changefeed))
}

// suspicion is keyed by the node's name, because a restart rarely repairs a configuration.
type suspicion struct {
	node       fsm.NodeName
	changefeed fsm.ChangefeedID
}

// run is an ended placement.
type run struct {
	fsm.PlacementRecord
	// attributed means that it failed, and that the dispatcher's own history does not explain that.
	attributed bool
}

// attribute marks the failures that count against their nodes, and notes the moves that have ended in one. The runs are in the order of
// their ends.
func (h *past) attribute(view *fsm.View, runs []run) {
	byDispatcher := make(map[fsm.DispatcherID][]*run)
	for i := range runs {
		byDispatcher[runs[i].Dispatcher] = append(byDispatcher[runs[i].Dispatcher], &runs[i])
	}
	for id, own := range byDispatcher { // the dispatchers do not affect each other, and the maximum does not depend on the order
		if move := attributeFailures(own); move != nil {
			h.interruptedMS[move.Node] = max(h.interruptedMS[move.Node], move.EndedMS)
		}
		if row, _ := view.Dispatcher(id); row.Phase != fsm.Running || view.Meta().TimeMS-row.PhaseMS < provingMS {
			excuseIfFailingElsewhere(own)
		}
	}
	for i := range runs {
		if runs[i].attributed {
			h.failedAt[runs[i].Node] = runs[i].EndedAt
		}
	}
}

// attributeFailures marks the failures of one dispatcher that its previous run does not explain. It returns the latest move that failed
// at its destination, if any.
func attributeFailures(runs []*run) (failedMove *run) {
	before := &run{Reason: fsm.EndedByGoodbye}
	var origin fsm.NodeName
	for _, r := range runs {
		if r.Failed() && r.RanMS < longRunMS {
			r.attributed = !before.Failed() || before.RanMS > clearlyLonger*r.RanMS+fsm.QuickFailureMS
			if before.OperatorKind == fsm.OpMove {
				failedMove, origin = r, before.Node
			} else if r.Node == origin && !r.attributed {
				failedMove = nil // it did no better after it had gone back
			}
		}
		before = r
	}
	return failedMove
}

// excuseIfFailingElsewhere takes the runs of a dispatcher that has not been seen to work since. It withdraws the failure that began the
// current series if another node has failed too.
func excuseIfFailingElsewhere(runs []*run) {
	for i, r := range slices.Backward(runs) {
		if !r.Failed() {
			return
		}
		if r.attributed {
			r.attributed = !slices.ContainsFunc(runs[i:], func(later *run) bool { return later.Node != r.Node })
			return
		}
	}
}

// findSuspects takes attributed runs, and the group as in readPast.
func (h *past) findSuspects(view *fsm.View, group *fsm.Group, runs []run) {
	if group.IsGroup() {
		newPeerComparison(view, group, runs).findSuspects(h)
		return
	}
	byNode := make(map[suspicion][]*run)
	for i := range runs {
		if row, exists := view.Dispatcher(runs[i].Dispatcher); exists {
			table, _ := view.Table(row.Table)
			key := suspicion{runs[i].Node, table.Changefeed}
			byNode[key] = append(byNode[key], &runs[i])
		}
	}
	for key, own := range byNode { // each iteration has another key, so the order does not matter
		if failures := countedFailures(view, key, own); len(failures) > 0 {
			h.addSuspect(key, failures)
		}
	}
}

func (h *past) addSuspect(key suspicion, failures []*run) {
	last := failures[len(failures)-1]
	// A timeout takes equally long each time. Runs of different lengths have worked until an error, and were not in vain.
	shortest := slices.MinFunc(failures, func(a, b *run) int { return cmp.Compare(a.RanMS, b.RanMS) })
	h.suspects[key] = Suspect{
		Node: key.node, Changefeed: key.changefeed, Failures: len(failures), LastMS: last.EndedMS, Reason: last.Reason, Detail: last.Detail,
		lastAt: last.EndedAt, ranMS: shortest.RanMS,
	}
}

// countedFailures returns those of a node's runs that count against it, oldest first. Work from before a failure does not discount it,
// because open connections outlive a changed password or firewall rule.
func countedFailures(view *fsm.View, key suspicion, runs []*run) []*run {
	failures := slices.DeleteFunc(slices.Clone(runs), func(r *run) bool { return !r.attributed })
	discount := func(placedAt, ranMS uint64) {
		if ranMS >= provingMS {
			failures = slices.DeleteFunc(failures, func(f *run) bool {
				return f.EndedAt < placedAt && ranMS >= min(clearlyLonger*f.RanMS, longRunMS)
			})
		}
	}
	for _, r := range slices.Backward(runs) {
		if r.HasRun && r.Operator != 0 { // an ordered stop does not record the length of the run
			discount(r.PlacedAt, longRunMS)
		}
		discount(r.PlacedAt, r.RanMS)
	}
	n, _ := view.Node(key.node)
	if running, _ := view.RunningSet(key.changefeed, n.Incarnation); running == 0 {
		return failures
	}
	budget := proofsPerNode
	for row := range view.DispatchersOn(n.Incarnation) {
		if budget == 0 || len(failures) == 0 { // a node that runs so much is not broken
			return nil
		}
		budget--
		if table, _ := view.Table(row.Table); row.Phase == fsm.Running && table.Changefeed == key.changefeed {
			discount(row.PlacedAt, view.Meta().TimeMS-row.PhaseMS)
		}
	}
	return failures
}
