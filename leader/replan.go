package leader

import (
	"slices"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// A move takes a few milliseconds, so waiting for the scheduler's period would be most of a join, a drain or a handoff. The leader
// therefore also plans whenever something has happened that can allow a further step:
//
//   - A request has changed a node, a changefeed or a group.
//   - A heartbeat has made a worker usable, or has shown that it works.
//   - Nodes have reported on the operators of a recent plan.
//   - A shard has become absent.
//
// None of that happens in an idle cluster. Requests that arrive during a plan cause only one more.

// earlyPlansPerTick limits the plans that one group's absent shards may request. Each group has its own count, so that one whose shards
// keep failing does not delay the handoffs of the others.
const earlyPlansPerTick = 3

// earlyPlans is the state of planForChanges.
type earlyPlans struct {
	view *fsm.View // of the previous call
	// counts holds the number of plans that each group has requested at the log time of that view.
	counts map[fsm.ChangefeedID]int
}

// requestPlan starts a round now, even if the scheduler is resting.
func (r *leaderTerm) requestPlan() {
	r.planRequested.Store(true)
	signal(r.planDue)
}

// suggestPlan starts a round now, unless the fleet is so large that the scheduler rests between rounds.
func (r *leaderTerm) suggestPlan() { signal(r.planDue) }

// planForChanges is called with each new state.
func (r *leaderTerm) planForChanges(view *fsm.View) {
	diff := fsm.Diff{Before: r.earlyPlans.view, After: view}
	r.earlyPlans.view = view
	if diff.Before == nil {
		return
	}
	if r.hasAbsentShards(diff) || hasNewWork(diff) {
		r.requestPlan()
	} else if hasChangedNodes(diff) {
		r.suggestPlan()
	}
}

func hasNewWork(diff fsm.Diff) bool {
	for _, deltas := range []func(func(fsm.Delta[fsm.Changefeed]) bool){diff.Changefeeds(), diff.Groups()} {
		for d := range deltas {
			hasChanged := d.After.StatusAt != d.Before.StatusAt || d.After.Resizing.Count != d.Before.Resizing.Count
			if d.Exists && d.After.Status == fsm.ChangefeedRunning && hasChanged {
				return true
			}
		}
	}
	return false
}

func hasChangedNodes(diff fsm.Diff) bool {
	for d := range diff.Nodes() {
		if d.After.Draining != d.Before.Draining || d.After.NodeSettings != d.Before.NodeSettings {
			return true
		}
	}
	return false
}

// hasAbsentShards reports whether a shard may have become absent, because one was created or has lost its placement.
func (r *leaderTerm) hasAbsentShards(diff fsm.Diff) (found bool) {
	before, after, early := diff.Before.Meta(), diff.After.Meta(), &r.earlyPlans
	if before.TimeMS != after.TimeMS {
		early.counts = nil
	}
	if before.LastDispatcher == after.LastDispatcher && before.LastRecord == after.LastRecord {
		return false
	}
	if early.counts == nil {
		early.counts = make(map[fsm.ChangefeedID]int)
	}
	for group := range diff.After.Groups() {
		changed := before.LastDispatcher != after.LastDispatcher || endedAfter(diff.After, group.ID, before.LastRecord)
		if !changed || group.Status != fsm.ChangefeedRunning || early.counts[group.ID] == earlyPlansPerTick {
			continue
		}
		for range diff.After.AbsentDispatchers(group.ID) {
			early.counts[group.ID]++
			found = true
			break
		}
	}
	return found
}

// endedAfter reports whether a placement of the group has ended after the record with a sequence number.
func endedAfter(view *fsm.View, group fsm.ChangefeedID, seq uint64) bool {
	for record := range view.RecentPlacementsOf(group) {
		return record.Seq > seq
	}
	return false
}

// followPlan makes the nodes' reports start further rounds, after a plan that may have left work over. A round is limited, and so are
// the starts and the moves under way. Single starts do not count, because a shard that keeps failing causes those without end. before
// is the view of this round.
func (r *leaderTerm) followPlan(before *fsm.View, proposals []fsm.Proposal) {
	isBacklog := len(proposals) >= backlogStarts && r.fresh().Meta().LastEpoch-before.Meta().LastEpoch >= backlogStarts
	if isBacklog {
		r.requestPlan()
	}
	if isBacklog || slices.ContainsFunc(proposals, isPaced) {
		r.planning.followedAt = r.cfg.Clock.Now()
		r.followsPlan.Store(true)
	} else if before.OperatorCount() == 0 || clock.MaxElapsed(r.planning.followedAt, r.cfg.Clock.Now()) >= followFor {
		r.followsPlan.Store(false)
	}
}

// isPaced reports whether the scheduler may be waiting for the end of a command's operator before it proposes more.
func isPaced(p fsm.Proposal) bool {
	switch c := p.Command.(type) {
	case *fsm.AdmitOperator:
		return c.Op == fsm.OpMove
	case *fsm.Reshard, *fsm.HandOver:
		return true
	default:
		return false
	}
}
