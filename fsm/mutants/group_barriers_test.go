package mutants

import "slices"

const (
	groupBarrierFile = "fsm/group_barrier.go"
	obstaclesFile    = "fsm/group_barrier_obstacles.go"
	cancelFile       = "fsm/group_barrier_cancel.go"
	arrivalsFile     = "fsm/group_arrivals.go"
)

// groupBarrierMutants break the rules of a group's barriers and of its watermark.
func groupBarrierMutants() []mutant {
	return slices.Concat(
		caughtBy("group_barrier", "invariant 19", []mutant{
			{
				id: "two-group-barriers", breaks: "a second barrier is accepted while shards wait at the first",
				file: "fsm/group_barrier.go", old: "if isOpen && !s.yieldsToRequests(&other) {",
				new: "if isOpen && other.Begun() {",
			},
			{
				id: "group-barrier-repeated", breaks: "a repeated name runs the action again",
				file: groupBarrierFile, old: "known && !b.canBeRequestedAgain() {", new: "known && !b.canBeRequestedAgain() && b.Status != BarrierEnded {",
			},
			{
				id: "shard-waits-for-ever", breaks: "the scheduler never balances a shard that has been at a barrier",
				file: groupBarrierFile, old: "s.releaseShards(b.Key.Changefeed)", new: "",
			},
		}),
		caughtBy("group_barrier_moves", "invariant 19", []mutant{
			{
				id: "arrival-is-inherited", breaks: "a former owner's arrival counts",
				file: "fsm/index.go", old: "return !d.HasArrived(key)", new: "return d.Position != key.Before()",
			},
			{
				id: "held-shard-replaces-the-value", breaks: "a repeated action gets other values",
				file: arrivalsFile, old: "if !b.Begun() { // a held", new: "if b.OfGroup() { // a held",
			},
		}),
		caughtBy("group_barrier_cancel", "invariant 19", []mutant{
			{
				id: "action-canceled-without-force", breaks: "a barrier whose action may have committed is reported as canceled",
				file: cancelFile, old: "case b.Begun() && !m.Force:", new: "case b.Begun() && !m.Force && b.Canceling:",
			},
			{
				id: "shards-continue-during-an-action", breaks: "a forced cancellation releases the shards before the action has stopped",
				file: cancelFile, old: "b.heldBy(row) && b.StopsShards() {", new: "b.heldBy(row) && !m.Force {",
			},
		}),
		caughtBy("group_watermark", "invariant 20", []mutant{
			{
				id: "group-watermark-trusts-positions", breaks: "the number of a barrier counts as the progress of a shard without an owner",
				file: "fsm/watermark.go", old: "if !feed.IsGroup() {", new: "if ok {",
			},
		}),
	)
}
