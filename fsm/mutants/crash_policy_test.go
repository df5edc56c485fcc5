package mutants

// policyMutants remove each rule of the policy for errors and crashes. The test that fails is the situation which needs that rule.
func policyMutants() (all []leaseMutant) {
	const (
		losses, strikes  = "leader/policy/crashpolicy/losses.go", "leader/policy/crashpolicy/strikes.go"
		waits, probation = "leader/policy/crashpolicy/waits.go", "leader/policy/crashpolicy/probation.go"
		choose, isolate  = "leader/scheduler/choose.go", "leader/scheduler/isolate.go"
		errors, suspects = "leader/scheduler/shard_errors.go", "leader/scheduler/peer_comparison.go"
		failures         = "leader/scheduler/failures.go"
	)
	for _, m := range []struct{ rule, file, old, mutated, test string }{
		// The rules for crashes. Their number is limited, so that a person on call can predict them.
		{"survival", losses, "!l.Survived && !l.doomed", "!l.doomed", "TestCrash_APausedWorkerChargesNoShard"},
		{"culprit", losses, "return l.Culprit == shard", "return true", "TestCrash_ANamedShardIsIsolatedAtItsThirdCrash"},
		{"idle-crashes", losses, "!l.Survived && !l.doomed", "!l.Survived", "TestCrash_WorkersThatDieIdleClearTheShards"},
		{"election", losses, "if l.Inherited {", "if false {", "TestCrash_AnElectionClearsNoShard"},
		{"hidden-runs", strikes, " || l.Inherited:", ":", "TestCrash_RunsThatElectionsHideClearNoShard"},
		{"clearing", strikes, "if r.ranMS >= r.ClearMS {", "if false {", "TestCrash_ALongerRunClearsAShard"},
		{"head-start", waits, "return HoldMS\n", "return costlyMS\n", "TestCrash_ManyRepairedShardsRecoverTogether"},
		{"spreading", choose, "case c.crashes.Strikes > 1:", "case false:", "TestCrash_SpreadingLeavesASlowOneWithTheMostStrikes"},
		{"waves", "leader/scheduler/crashes.go", "return c.Suspect &&", "return false &&", "TestCrash_APromptOneIsFoundSoon"},
		{"suspects-on-probation", strikes, "return s.Suspect || (", "return (", "TestCrash_SuspectsUseWorkersOnProbation"},
		{"slow-on-probation", strikes, "s.nextOldestMS >= outliveMS(s.youngestMS)", "false", "TestCrash_ASlowOneEndsUpAlone"},
		{"similar-ages", strikes, "s.nextOldestMS >= outliveMS(s.youngestMS)", "true", "TestCrash_AStalledDeployOfABadReleaseKeepsNoShard"},
		{"one-older-worker", strikes, "s.nextOldestMS >= outliveMS", "s.oldestMS >= outliveMS", "TestCrash_OneLostMachineKeepsNoShardWithABadRelease"},
		{"isolation", strikes, "r.implicated() &&", "r.Strikes >= Repeated &&", "TestCrash_SlowOnesIsolateNoShard"},
		{"slow-crashes", strikes, "shorterMS > promptMS &&", "shorterMS > horizonMS &&", "TestCrash_TwoSlowOnesEndAnIsolation"},
		{"reservation", isolate, "if i.spare(m) {", "if false {", "TestCrash_RetriesBackOffApartFromTheOthers"},
		{"backoff", waits, "return backoffMS\n", "return HoldMS\n", "TestCrash_RetriesBackOffApartFromTheOthers"},
		{"turns", waits, "if to == WantedWorker {", "if false {", "TestCrash_IsolatedShardsTakeTurns"},
		{"busy-worker", waits, "s.isolatedMS/busyShare", "0", "TestCrash_RetriesThatCostOthersAreRare"},
		{"only-worker", waits, "to == OnlyWorker &&", "false &&", "TestCrash_RetriesThatCostOthersAreRare"},
		{"patience", isolate, "|| i.nowMS >= dueMS+", "|| false && i.nowMS >= dueMS+", "TestCrash_AShardIsRetriedAlthoughNoWorkerCanBeEmptied"},
		{"probation", probation, "w.Count == 0 || nowMS-w.LastMS > memoryMS", "true", "TestNewWorkersMustOutliveThoseThatKeepCrashing"},
		{"older-worker", probation, ", oldestMS*2/3", "", "TestCrash_ProbationNeedsAMuchOlderWorker"},
		{"lost-together", probation, "l.RegisteredMS < w.FirstMS", "false", "TestCrash_OnlyASeriesOfUnexplainedOnesMeansProbation"},
		{"explained-crash", strikes, "explained || r.Isolated()", "false", "TestCrash_OnlyASeriesOfUnexplainedOnesMeansProbation"},
		// The rules for errors.
		{"error-backoff", errors, "max(quick, 1)-1", "min(quick, 0)", "TestAnOutageEndsWithinSecondsAndLeavesTheGroupBalanced"},
		{"error-storm", errors, "row.Failures < stormFailures", "true", "TestTheRetriesOfALargeGroupAreSpreadOutOnlyDuringItsOutage"},
		{"error-elsewhere", errors, "return row.Failures > 1", "return false", "TestAnIsolatedShardLeavesAWorkerOnWhichItKeepsFailing"},
		{"error-untried", choose, "&& c.retried[m.name] > 0:", "&& false:", "TestAFailingShardTriesANewWorkerNext"},
		{"error-on-probation", choose, "stranded || c.crashes.IgnoresProbation()", "c.crashes.IgnoresProbation()", "TestShardsThatFailOnTheOldWorkersTryOneOnProbation"},
		{"error-goes-back", choose, "case c.streak.length == 1 &&", "case false &&", "TestAShardThatFailsAfterAMoveGoesBack"},
		{"suspect-worker", suspects, "if len(c.live) < 2 {", "if true {", "TestASuspectStaysOneUnderANewName"},
		{"suspect-host", suspects, "r.EndedAt < n.RegisteredAt", "false", "TestASuspectStaysOneUnderANewName"},
		{"shortest-run", failures, "slices.MinFunc", "slices.MaxFunc", "TestOneLongRunDoesNotDelayTheProbeOfASuspect"},
		{"broken-shard", failures, "= !before.Failed() ||", "= true ||", "TestABrokenShardMakesNoWorkerSuspect"},
		{"failing-elsewhere", failures, "later.Node != r.Node", "false", "TestADispatcherThatFailsEverywhereCondemnsNoNode"},
		{"peer-comparison", suspects, "if c.exceedsAPeer(", "if true || c.exceedsAPeer(", "TestARareErrorRestartsItsShardAtOnceAndBlamesNoWorker"},
	} {
		all = append(all, leaseMutant{
			mutant{id: "policy-" + m.rule, rules: []string{"policy"}, breaks: "the rule is removed", file: m.file, old: m.old, new: m.mutated},
			byNamedTest("./leader/scheduler", m.test),
		})
	}
	return all
}
