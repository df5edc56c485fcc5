package mutants

// groupBarrierBugs show that the model checker's worlds of group barriers and of the watermark can fail.
func groupBarrierBugs() []seededBug {
	const (
		working = "shards raise counters in their stores"
		moves   = "TestGroupBarriersRaceWithMoves"
		splits  = "TestGroupBarriersRaceWithSplits"
	)
	return []seededBug{
		{
			id: "arrival-without-owner-check", breaks: "an arrival counts although it is not from the shard's current owner",
			file: "fsm/barrier_report.go", old: "if !ok || !matches(row, inc, p.Epoch) {",
			new:      "if !ok || r.What != BarrierReportWaiting && !matches(row, inc, p.Epoch) {",
			workload: working, fault: "reports of former owners", show: byModel(moves, "stale input changes nothing"),
		},
		{
			id: "arrival-outlives-its-owner", breaks: "a former owner's arrival still counts after the shard has moved",
			file: "fsm/index.go", old: "return !d.HasArrived(key)", new: "return d.Position != key.Before()",
			workload: working, fault: "moves and an expiry", show: byModel(moves, "every arrival is by the current owner"),
		},
		{
			id: "successor-is-not-held", breaks: "a shard that starts during an action works",
			file: "fsm/group_arrivals.go", old: "return BarrierNotice{Key: b.Key, Name: b.Name, Action: ActionHold}", new: "return BarrierNotice{}",
			workload: working, fault: "splits and expiries", show: byModel(splits, "the stores equal the arrivals"),
		},
		{
			id: "action-before-the-last-arrival", breaks: "an action begins while one of several shards is missing",
			file: "fsm/group_barrier.go", old: "case sum.behind == 0:", new: "case sum.behind < sum.members:",
			workload: working, fault: "splits", show: byModel(splits, "no shard works during an action", "every arrival is by the current owner"),
		},
		{
			id: "action-reuses-its-token", breaks: "the shard that takes an action over gets the token of the lost holder",
			file: "fsm/group_action.go", old: "b.Token = s.nextEpoch()", new: "b.Token = cmp.Or(b.Token, s.nextEpoch())",
			workload: working, fault: "splits and expiries", show: byModel(splits, "each holder of an action has a higher token"),
		},
		{
			id: "checkpoint-counts-a-former-owner", breaks: "a former owner's arrival at a checkpoint still counts after the shard has moved",
			file: "fsm/index.go", old: "return !d.HasArrived(key)", new: "return key.Before() != d.Position",
			workload: working, fault: "moves and an expiry",
			show: byModel("TestCheckpointsRaceWithMoves", "every arrival is by the current owner"),
		},
		{
			id: "checkpoint-reuses-its-token", breaks: "the shard that takes a checkpoint's action over gets the token of the lost holder",
			file: "fsm/group_action.go", old: "b.Token = s.nextEpoch()", new: "if b.Token == 0 || b.StopsShards() { b.Token = s.nextEpoch() }",
			workload: working, fault: "splits and expiries",
			show: byModel("TestCheckpointsRaceWithSplits", "each holder of an action has a higher token"),
		},
		{
			id: "watermark-passes-a-new-shard", breaks: "the watermark rises to a number that was reached after a shard was added",
			file: "fsm/watermark.go", old: "min(to.TS, feed.Reached)", new: "to.TS",
			workload: working, fault: "shards that are added and removed",
			show: byModel("TestGroupWatermarkPassesNoNewShard", "the watermark never passes a shard"),
		},
		{
			id: "watermark-passes-an-unowned-shard", breaks: "a shard without a running owner does not hold its group's watermark",
			file: "fsm/watermark.go", old: "if row, ok := d.firstWithoutMinimum(&feed); ok {",
			new:      "if row, ok := d.firstWithoutMinimum(&feed); ok && !feed.IsGroup() {",
			workload: working, fault: "splits and expiries",
			show: byModel("TestGroupWatermarkPassesNoShard", "the watermark never passes a shard"),
		},
	}
}
