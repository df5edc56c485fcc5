package mutants

// failsafeMutants break the rules by which work continues without a lease, and by which the cluster reports it.
func failsafeMutants() (all []leaseMutant) {
	const permit, worker, stragglers = "internal/node/failsafe/permit.go", "shards/internal/worker/failsafe.go", "fsm/straggler.go"
	simulated := byNamedTest("./leader", "TestSimulationOfFailsafe")
	add := func(id, breaks, file, old, mutated string, by shown) {
		all = append(all, leaseMutant{mutant{id: "failsafe-" + id, rules: []string{"failsafe"}, breaks: breaks, file: file, old: old, new: mutated}, by})
	}
	add("from-receipt", "a confirmation counts from its response", permit,
		"clock.Later(p.askedAt, askedAt)", "clock.Later(now, askedAt)", byNamedTest("./internal/node/failsafe", "TestASlowConfirmationCountsFromWhenItWasSent"))
	add("no-limit", "work continues beyond the limit", permit,
		"min(confirmed, leaseLeft+p.Limit)", "confirmed", simulated)
	add("unconfirmed", "work continues without confirmations", permit,
		"min(confirmed, leaseLeft+p.Limit)", "max(confirmed, leaseLeft+p.Limit)", simulated)
	add("claim-not-watched", "a successor does not notice that the store has lost its claim", permit,
		"< fence.MaxWait() {", "< -fence.MaxWait() {", simulated)
	add("revived", "a late confirmation revives a permit", permit,
		"if p.left(now, leaseLeft) > 0 {", "if p.claimed {", byNamedTest("./internal/node/failsafe", "TestAPermitThatHasRunOutIsNotRevived"))
	add("stale-memory", "memory is served for a whole lease after a confirmation", permit,
		"now) < MaxStaleness", "now) < p.Lease", byNamedTest("./shards", "TestFailsafeEndsWithinALeaseWithoutTheStore"))
	add("check-succeeds", "Check succeeds without a lease", worker,
		"\treturn ErrNoLease\n", "\treturn nil\n", byNamedTest("./shards", "TestFailsafeOutlastsRepeatedOutagesWithoutARestart"))
	add("unclaimed-start", "a handler starts although its claim has failed", worker,
		"Claim(ctx, s); err != nil {", "Claim(ctx, s); false {", byNamedTest("./shards", "TestAFailedClaimKeepsTheHandlerFromRunning"))
	add("expired-on-return", "the first worker to return causes the expiry of the others", "leader/failsafe.go",
		"if !returning ||", "if returning || !returning ||", byNamedTest("./internal/testing/cluster", "TestNothingRestartsOrMovesWhenTheClusterReturns"))
	add("forgotten-early", "a straggler is forgotten before its limit", stragglers,
		"s.HoldLeftMS() + MaxTickMS + n.FailsafeWaitMS()", "s.HoldLeftMS()", simulated)
	add("forgotten-at-start", "a straggler is forgotten before its successor's claim", stragglers,
		"row.Phase != Running ||", "row.Phase == Absent ||", byNamedTest("./internal/testing/explore", "TestSmallWorldsAreSound"))
	return all
}
