package mutants

// policyMutants remove each rule of the policy for errors and crashes. The test that fails is the situation which needs that rule.
func policyMutants() (all []leaseMutant) {
	const (
		losses, strikes  = "internal/crashpolicy/losses.go", "internal/crashpolicy/strikes.go"
		waits, probation = "internal/crashpolicy/waits.go", "internal/crashpolicy/probation.go"
		halves, policy   = "internal/crashpolicy/halves.go", "internal/crashpolicy/policy.go"
		choose, isolate  = "dispatcher/scheduler/choose.go", "dispatcher/scheduler/isolate.go"
		errors, suspects = "dispatcher/scheduler/shard_errors.go", "dispatcher/scheduler/suspect_workers.go"
	)
	for _, m := range []struct{ rule, file, old, mutated, test string }{
		{"survival", losses, "!l.Survived && !l.doomed", "!l.doomed", "TestCrash_APausedWorkerChargesNoShard"},
		{"culprit", losses, "return l.Culprit == shard", "return true", "TestCrash_ANamedShardIsIsolatedAtItsThirdCrash"},
		{"idle-crashes", losses, "!l.Survived && !l.doomed", "!l.Survived", "TestCrash_WorkersThatDieIdleClearTheShards"},
		{"election", losses, "if l.Inherited {", "if false {", "TestCrash_AnElectionClearsNoShard"},
		{"hidden-runs", strikes, " || l.Inherited:", ":", "TestCrash_RunsThatElectionsHideClearNoShard"},
		{"same-age", losses, "apartMS < sameAgeMS", "false", "TestCrash_WorkersThatDieIdleAtTheSameAgeClearTheShards"},
		{"crashes-everywhere", losses, "markSameAge(losses)", "", "TestCrash_AReleaseThatCrashesEverywhereKeepsNoShardIsolated"},
		{"futile-wait", waits, "case s.doubted &&", "case false &&", "TestCrash_AReleaseThatCrashesAtRandomAgesStarvesNoShard"},
		{"ties", strikes, "s.Strikes >= tiedStrikes", "false", "TestCrash_ShardsThatAlwaysRestartTogetherAreMovedApart"},
		{"halves-beside-isolation", "dispatcher/scheduler/crashes.go", "m.trust == reserved", "false", "TestCrash_TwoSlowOnesOnTwoWorkersAreBothFound"},
		{"halves", halves, "return s.heldBack &&", "return false &&", "TestCrash_ASlowOneIsFoundWhileOnlyOneWorkerIsUpAtATime"},
		{"other-half", halves, "l.Shards < a.unexplained.Shards ||", "", "TestCrash_AReleaseOnTheOnlyWorkerCostsEachShardOneRun"},
		{"prompt-restarts", halves, "l.promptRestarts < tiedStrikes", "true", "TestCrash_AReleaseOnTheOnlyWorkerCostsEachShardOneRun"},
		{"one-search", halves, "&& r.futileMS <= a.isolationMS", "", "TestCrash_AReleaseOnTheOnlyWorkerCostsEachShardOneRun"},
		{"next-search", halves, "<= a.isolationMS", "== 0", "TestCrash_TwoSlowOnesOnTwoWorkersAreBothFound"},
		{"whole-turns", waits, "s.slow && !s.doubted", "false", "TestCrash_ARepairedSlowOneDoesNotKeepDyingWithAnother"},
		{"crash-during-wait", policy, "a.Workers.LastMS > s.LastMS", "false", "TestCrash_ASlowOneStopsWaitingOnceTheOnlyWorkerCrashesWithoutIt"},
		{"other-losses", strikes, "r.unusual || !alone", "r.unusual || false", "TestCrash_OnesAmongUnrelatedLossesCauseNoLongWait"},
		{"clearing", strikes, "case r.ranMS < r.ClearMS:", "case true:", "TestCrash_ALongerRunClearsAShard"},
		{"relapse", strikes, "case !relapsed:", "case true:", "TestCrash_OnesAtRandomTimesDoNotEscape"},
		{"longest-run", strikes, "max(runMS, r.longestMS)", "runMS", "TestCrash_OnesAtRandomTimesDoNotEscape"},
		{"longest-run-kept", strikes, "!relapsed && !r.Isolated()", "!relapsed", "TestCrash_AnotherLossDoesNotShortenAnIsolation"},
		{"unlike-crashes", strikes, "|| !r.unusual", "|| true", "TestCrash_UnlikeOnesCauseNoLongWait"},
		{"head-start", waits, "return HoldMS\n", "return costlyMS\n", "TestCrash_ManyRepairedShardsRecoverTogether"},
		{"spreading", choose, "case c.crashes.Strikes > 1:", "case false:", "TestCrash_ALateOneIsFoundBySpreading"},
		{"waves", "dispatcher/scheduler/crashes.go", "return c.Suspect &&", "return false &&", "TestCrash_APromptOneIsFoundSoon"},
		{"suspects-on-probation", choose, "stranded || c.crashes.Suspect", "stranded", "TestCrash_SuspectsUseWorkersOnProbation"},
		{"prompt-isolation", strikes, "if !r.Suspect && l", "if l", "TestCrash_APromptOneIsFoundSoon"},
		{"late-isolation", strikes, "r.singledOut <= Repeated", "false", "TestCrash_ALateOneMustRepeatItself"},
		{"reservation", isolate, "if i.spare(m) {", "if false {", "TestCrash_RetriesBackOffApartFromTheOthers"},
		{"backoff", waits, "!s.confirmed() || s.unusual", "true", "TestCrash_RetriesBackOffApartFromTheOthers"},
		{"unusual-crash", waits, "|| s.unusual", "", "TestCrash_OneThatVariesStaysIsolatedAndIsRetriedSoon"},
		{"turns", waits, "to == WantedWorker &&", "false &&", "TestCrash_IsolatedShardsTakeTurns"},
		{"busy-worker", waits, "s.isolatedMS/busyShare", "0", "TestCrash_RetriesThatCostOthersAreRare"},
		{"only-worker", waits, "to == OnlyWorker &&", "false &&", "TestCrash_RetriesThatCostOthersAreRare"},
		{"patience", isolate, "|| i.nowMS >= dueMS+", "|| false && i.nowMS >= dueMS+", "TestCrash_AShardIsRetriedAlthoughNoWorkerCanBeEmptied"},
		{"probation", probation, "a.Workers.Count < 2", "true", "TestNewWorkersMustOutliveThoseThatKeepCrashing"},
		{"older-worker", probation, ", oldestMS*2/3", "", "TestCrash_ProbationNeedsAMuchOlderWorker"},
		{"lost-together", probation, "l.RegisteredMS < w.FirstMS", "false", "TestCrash_OnlyASeriesOfUnexplainedOnesMeansProbation"},
		{"explained-crash", strikes, "explained || r.Isolated()", "false", "TestCrash_OnlyASeriesOfUnexplainedOnesMeansProbation"},
		{"error-backoff", errors, "max(quick, 1)-1", "min(quick, 0)", "TestAnOutageEndsWithinSecondsAndLeavesTheGroupBalanced"},
		{"error-storm", errors, "row.Failures < stormFailures", "true", "TestTheRetriesOfALargeGroupAreSpreadOutOnlyDuringItsOutage"},
		{"error-elsewhere", errors, "return row.Failures > 1", "return false", "TestAnIsolatedShardLeavesAWorkerOnWhichItKeepsFailing"},
		{"error-untried", choose, "&& c.retried[m.name] > 0:", "&& false:", "TestAFailingShardTriesANewWorkerNext"},
		{"error-on-probation", choose, "stranded || c.crashes.Suspect", "c.crashes.Suspect", "TestShardsThatFailOnTheOldWorkersTryOneOnProbation"},
		{"error-goes-back", choose, "case c.streak.length == 1 &&", "case false &&", "TestAShardThatFailsAfterAMoveGoesBack"},
		{"suspect-worker", suspects, "if len(c.live) < 2 {", "if true {", "TestASuspectStaysOneUnderANewName"},
		{"suspect-host", suspects, "r.EndedAt < n.RegisteredAt", "false", "TestASuspectStaysOneUnderANewName"},
		{"shortest-run", suspects, "slices.MinFunc", "slices.MaxFunc", "TestOneLongRunDoesNotDelayTheProbeOfASuspect"},
		{"broken-shard", suspects, "= !before.Failed() ||", "= true ||", "TestABrokenShardMakesNoWorkerSuspect"},
		{"peer-comparison", suspects, "if c.exceedsAPeer(", "if true || c.exceedsAPeer(", "TestARareErrorRestartsItsShardAtOnceAndBlamesNoWorker"},
	} {
		all = append(all, leaseMutant{
			mutant{id: "policy-" + m.rule, rules: []string{"policy"}, breaks: "the rule is removed", file: m.file, old: m.old, new: m.mutated},
			byNamedTest("./dispatcher/scheduler", m.test),
		})
	}
	return all
}
