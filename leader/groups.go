package leader

import (
	"context"
	"maps"
	"time"

	"github.com/weir-project/weir/fsm"
)

const (
	// workerMemoryMS is how long a group's worker stays in the list of nodes after its incarnation has ended.
	workerMemoryMS     = 600_000
	workerRemovalEvery = 30 * time.Second
)

// workerRemovalLoop removes the workers that have ended long ago. Autoscaled workers never return under the same name, so their
// rows would otherwise accumulate until Policy.MaxNodes. A worker stays if a user has drained it or pinned a shard to it, because
// its removal would undo that.
func (r *leaderTerm) workerRemovalLoop(ctx context.Context) error {
	// The state records the log index of an end but not its time, so each leader counts from when it first sees it.
	seenMS := make(map[fsm.Incarnation]uint64)
	return r.every(ctx, workerRemovalEvery, func(ctx context.Context) error {
		removals := workerRemovals(r.fresh(), seenMS)
		if len(removals) == 0 {
			return nil
		}
		if _, err := r.propose(ctx, byLeader, removals...); err != nil {
			r.log.Debug("ended workers not removed; will retry", "error", err)
		}
		return nil
	})
}

// workerRemovals returns the removals that are due, and brings seenMS up to date.
func workerRemovals(view *fsm.View, seenMS map[fsm.Incarnation]uint64) (removals []fsm.Command) {
	maps.DeleteFunc(seenMS, func(inc fsm.Incarnation, _ uint64) bool {
		_, exists := view.NodeOf(inc)
		return !exists
	})
	pinned := make(map[fsm.NodeName]bool)
	for _, name := range view.Pins() {
		pinned[name] = true
	}
	nowMS := view.Meta().TimeMS
	for n := range view.Nodes() {
		if n.Group == "" || !ended(n.Status) || n.Draining || pinned[n.Name] {
			continue
		}
		switch sinceMS, seen := seenMS[n.Incarnation]; {
		case !seen:
			seenMS[n.Incarnation] = nowMS
		case nowMS-sinceMS >= workerMemoryMS && len(removals) < perProposal:
			removals = append(removals, &fsm.RemoveNode{Node: n.Name})
		}
	}
	return removals
}
