package mutants

// warmUpMutants break the phase in which the destination of a move warms up.
func warmUpMutants() []mutant {
	const file = "fsm/warm_up.go"
	return caughtBy("warm_up", "row move/destination-warming", []mutant{
		{
			id: "warming-admits-a-move", breaks: "a second move is admitted while the first is warming",
			file: "fsm/admission.go", old: "SlotMoveWarming:     {0, exists, exists,", new: "SlotMoveWarming:     {0, exists, admitMove,",
		},
		{
			id: "anyone-ends-a-warm-up", breaks: "another node's report stops the origin",
			file: file, old: "op.ToIncarnation == inc &&", new: "op.ToIncarnation >= inc &&",
		},
		{
			id: "warm-up-stops-for-a-fenced-node", breaks: "the origin stops although the destination cannot take over",
			file: file, old: "to.Status != NodeStatusLive {", new: "to.Status > NodeStatusFenced {",
		},
		{
			id: "warm-up-starts-a-parked-shard", breaks: "a move starts a shard that its origin has parked",
			file: file, old: "t.IsParked() {", new: "t.IsParked() && t.Dropping {",
		},
		{
			id: "warm-up-never-ends", breaks: "a destination that never reports holds the slot for ever",
			file: "fsm/deadline.go", old: "if op.Warming {", new: "if op.Warming && op.Aborting {",
		},
		{
			id: "pause-leaves-a-warm-up", breaks: "a pause replaces a warming move in its slot, and leaves it running",
			file: "fsm/changefeed.go", old: "if op.Warming {", new: "if op.Warming && op.Aborting {",
		},
	})
}

// failedWarmUpMutants break the rules that keep an optional move or resize from doing harm.
func failedWarmUpMutants() (all []leaseMutant) {
	add := func(id, breaks, file, old, mutated string, by shown) {
		all = append(all, leaseMutant{mutant{id: "warm-up-" + id, rules: []string{"warm-up"}, breaks: breaks, file: file, old: old, new: mutated}, by})
	}
	add("timeout-proceeds", "an optional move proceeds after its timeout", "fsm/warm_up_failures.go",
		"origin.Draining && !op", "origin.Draining || !op", byNamedTest("./fsm", "TestAFailedWarmUpEndsItsOperatorAndStopsNothing"))
	add("drain-times-out", "a slow warm-up blocks a drain", "fsm/warm_up_failures.go",
		"origin.Draining && !op", "origin.Draining && op", byNamedTest("./fsm", "TestTheDeadlineOfAWarmUpForcesOnlyADrainOrAnEarlierLevel"))
	add("failure-below-level-6", "a report changes the state at a released level", "fsm/warm_up.go",
		"ReportStartFailed && d.guardsWarmUps()", "ReportStartFailed", byNamedTest("./fsm", "TestTheDeadlineOfAWarmUpForcesOnlyADrainOrAnEarlierLevel"))
	add("crash-unrecorded", "a shutdown is recorded instead of a crash", "fsm/warm_up_failures.go",
		"if crashed(n, why) {", "if !crashed(n, why) {", byNamedTest("./fsm", "TestOnlyACrashIsChargedToAWarmUp"))
	add("counted-separately", "simultaneous failures each lengthen the backoff", "fsm/warm_up_failures.go",
		"op.Since > f.At", "op.Since > 0", byNamedTest("./fsm", "TestFailedWarmUpsAreCountedUntilASuccess"))
	add("never-cleared", "a success leaves the record", "fsm/placement.go",
		"s.noteLoaded(row)", "s.noteLoaded(Dispatcher{})", byNamedTest("./fsm", "TestFailedWarmUpsAreCountedUntilASuccess"))
	add("cold-handover", "a handover does not wait for the report", "fsm/warm_up.go",
		"if op.Warm {", "if op.Warming {", byNamedTest("./fsm", "TestAWarmMoveWaitsForItsHandover"))
	add("absent-split-hangs", "the split of an absent shard waits for a stop", "fsm/reshard.go",
		"rows[0].Phase == Absent {", "rows[0].Phase == Starting {", byNamedTest("./fsm", "TestAShardThatDoesNotRunCanBeSplitFromLevel6"))
	add("resize-no-backoff", "a failed step is repeated at once", "leader/scheduler/resize.go",
		"warmup.RetryAtMS(&failure)", "min(0, warmup.RetryAtMS(&failure))", byNamedTest("./shards", "TestAResizeThatCannotWarmUpBacksOffAndKeepsTheOldShards"))
	add("worker-no-backoff", "a worker that cannot load is trusted", "leader/scheduler/trust.go",
		"return failsToLoad", "return trusted", byNamedTest("./shards", "TestAWorkerThatCannotWarmUpInterruptsNothing"))
	add("shard-no-backoff", "a failed move is repeated at once", "leader/scheduler/warm_up.go",
		"return p.nowMS < dueMS", "return p.nowMS < min(0, dueMS)", byNamedTest("./shards", "TestAShardThatCannotWarmUpIsRetriedWhileItsOwnerLeaves"))
	add("no-last-resort", "a worker that shuts down waits for a backoff", "leader/scheduler/warm_up.go",
		"return from.leaving &&", "return !from.leaving &&", byNamedTest("./shards", "TestAShardThatCannotWarmUpIsRetriedWhileItsOwnerLeaves"))
	add("after-the-probe", "the warm-ups of a deploy wait for the probe", "leader/scheduler/warm_up.go",
		"&& to.warms &&", "&& !to.warms &&", byNamedTest("./shards", "TestADeployNeedsOneWarmUpAndStillProbes"))
	add("no-probe", "all warm shards are handed to an unproven worker", "leader/scheduler/warm_up.go",
		"&& !to.proven &&", "&& to.proven &&", byNamedTest("./shards", "TestADeployNeedsOneWarmUpAndStillProbes"))
	add("no-redirect", "warm shards keep waiting for a worker that has failed its probe", "leader/scheduler/warm_up.go",
		"distrusted && !p.isLastResort", "distrusted && p.isLastResort", byNamedTest("./shards", "TestAFailedProbeRedirectsTheWarmShards"))
	add("any-resize-undoes", "any resize merges broken shards with working ones", "leader/scheduler/undo_resize.go",
		"k.Count == p.group.Resizing.Count", "k.Count > 0", byNamedTest("./shards", "TestAResizeCanBeUndoneWhileItsShardsFail"))
	add("undo-waits-for-start", "a shard that never starts blocks the resize back", "leader/scheduler/undo_resize.go",
		"|| p.neverStarts(row)", "", byNamedTest("./shards", "TestAResizeCanBeUndoneWhileItsShardsFail"))
	return all
}
