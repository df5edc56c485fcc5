package mutants

// resizeMutants break the splits and merges of shards.
func resizeMutants() []mutant {
	const reshard, resize, warmUp = "fsm/reshard.go", "fsm/resize.go", "fsm/warm_up.go"
	return caughtBy("resize", "invariant 17", []mutant{
		{
			id: "reshard-takes-other-keys", breaks: "new shards have keys that the old ones lack, and another shard owns",
			file: "fsm/shard_keys.go", old: "return sum == part*(denominator/whole)", new: "return sum <= part*(denominator/whole)",
		},
		{
			id: "reshard-ignores-the-slots", breaks: "a merge takes a shard that a move or a split holds",
			file: reshard, old: "s.admit(row, RequestMerge, a, x); !v.OK() {", new: "s.admit(row, RequestMerge, a, x); !v.OK() && row.Slot == 0 {",
		},
		{
			id: "reshard-in-a-paused-group", breaks: "a pause does not keep a shard from being split",
			file: reshard, old: "!v.OK() && !onlyParked", new: "v.Reason == ShardParked && !onlyParked",
		},
		{
			id: "reshard-against-a-resize", breaks: "a step leads away from the count of a resize",
			file: reshard, old: "group.Resizing.Left > 0 && m.Count !=", new: "group.Resizing.Left > 3 && m.Count !=",
		},
		{
			id: "resize-never-ends", breaks: "replaced shards still count as left",
			file: reshard, old: "old[i].Count != count {", new: "old[i].Count == count {",
		},
		{
			id: "resize-under-a-fixed-worker", breaks: "a group is resized although a live worker assumes a fixed count",
			file: resize, old: "if !n.Resizable && !n.ended() {", new: "if !n.Resizable && n.ended() {",
		},
		{
			id: "fixed-worker-joins-late", breaks: "a worker that assumes a fixed count joins a resized group",
			file: resize, old: "case group.IsResized() && group.Status != ChangefeedIsRemoving:", new: "case group.IsResized() && group.stopped():",
		},
		{
			id: "resize-leaves-other-steps", breaks: "a split toward another count completes during a resize",
			file: resize, old: "op.Changefeed == group.Name && !op.Aborting", new: "op.Changefeed == group.Name && op.Aborting",
		},
		{
			id: "resize-replaces-running-shards", breaks: "shards are replaced at once although they can still write",
			file: resize, old: "if row.Phase != Absent || !group.stopped() {", new: "if row.Phase == Stopping {",
		},
		{
			id: "first-warm-shard-stops-the-sources", breaks: "the old shards stop before all new ones are warm",
			file: warmUp, old: "if op.warmingChild() < 0 {", new: "if op.warmingChild() != 0 {",
		},
		{
			id: "anyone-warms-a-new-shard", breaks: "a report counts for a shard that goes to another worker",
			file: warmUp, old: "op.Targets[i].Incarnation == inc", new: "op.Targets[i].Incarnation >= inc",
		},
		{
			id: "merge-takes-back-a-removal", breaks: "a warming merge frees the slot that a removal has taken",
			file: warmUp, old: "row.Slot == op.ID { // a removal", new: "row.Slot != 0 { // a removal",
		},
		{
			id: "drain-overlooks-new-shards", breaks: "a drain completes while a split is about to start a shard there",
			file: "fsm/index.go", old: "if o.IsReshard() && target.Incarnation != 0 &&", new: "if o.IsReshard() && o.Moved && target.Incarnation != 0 &&",
		},
	})
}
