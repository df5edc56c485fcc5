package mutants

// generationMutants break the rules of restore and recovery.
func generationMutants() []mutant {
	const file = "fsm/generation.go"
	return []mutant{
		{
			id: "no-hold-after-restore", rules: []string{"restore"},
			breaks:   "a restored cluster places work while nodes that it does not know still write",
			file:     file,
			old:      "s.meta.HoldUntilMS = s.meta.TimeMS + HoldMS\n",
			new:      "s.meta.HoldUntilMS = s.meta.TimeMS\n",
			catchers: []catcher{test("TestHazard_NothingIsPlacedUntilUnknownNodesMustHaveStopped"), script("generations")},
		},
		{
			id: "tick-of-before-counts", rules: []string{"restore"},
			breaks:   "the hold after a restore counts time from before the restore",
			file:     file,
			old:      "s.meta.TimeMS + HoldMS\n\ts.meta.LastRun",
			new:      "s.meta.TimeMS + LongestWaitMS\n\ts.meta.LastRun",
			catchers: []catcher{test("TestHazard_NothingIsPlacedUntilUnknownNodesMustHaveStopped"), script("generations")},
		},
		{
			id: "epochs-reused-after-restore", rules: []string{"restore", "invariant 3"},
			breaks:   "a restored cluster reuses epochs of the lost generation",
			file:     file,
			old:      "s.meta.LastEpoch = Epoch(token(m.Generation, 0))",
			new:      "s.meta.LastEpoch = max(s.meta.LastEpoch, Epoch(token(1, 0)))",
			catchers: []catcher{test("TestHazard_NoNumberIsIssuedInTwoGenerations"), script("generations")},
		},
		{
			id: "incarnations-reused-after-restore", rules: []string{"restore", "invariant 9"},
			breaks:   "a restored cluster reuses an incarnation issued since the backup",
			file:     file,
			old:      "s.meta.LastIncarnation = Incarnation(token(m.Generation, 0))",
			new:      "s.meta.LastIncarnation = max(s.meta.LastIncarnation, Incarnation(token(1, 0)))",
			catchers: []catcher{test("TestHazard_NoNumberIsIssuedInTwoGenerations"), script("generations")},
		},
		{
			id: "runs-reused-after-restore", rules: []string{"restore"},
			breaks:   "a new changefeed inherits the sink records of one from the lost generation",
			file:     file,
			old:      "s.meta.LastRun = token(s.meta.Generation, 0)",
			new:      "s.meta.LastRun = max(s.meta.LastRun, 0)",
			catchers: []catcher{test("TestHazard_NoNumberIsIssuedInTwoGenerations"), script("generations")},
		},
		{
			id: "old-generation-again", rules: []string{"restore", "invariant 3"},
			breaks:   "a generation number is reused",
			file:     file,
			old:      "case m.Generation <= s.meta.Generation:",
			new:      "case m.Generation < s.meta.Generation:",
			catchers: []catcher{test("TestHazard_AGenerationIsAboveEveryEarlierOne"), script("generations")},
		},
		{
			id: "request-of-a-lost-generation", rules: []string{"restore", "late-retry", "invariant 16"},
			breaks:   "a request from the lost generation is applied again when retried",
			file:     file,
			old:      "s.meta.RequestFloorMS = now",
			new:      "s.meta.RequestFloorMS = min(s.meta.RequestFloorMS, now)",
			catchers: []catcher{test("TestHazard_RequestOfALostGenerationIsNotAppliedAgain"), script("generations")},
		},
		{
			id: "from-one-expired-node-to-another", rules: []string{"restore"},
			breaks:   "a Move in the backup proceeds to a node that the restore is about to expire",
			file:     file,
			old:      "\t\tn.Status, n.EndedAt = NodeStatusExpired, x.index\n\t\ts.setNode(n)",
			new:      "\t\tn.EndedAt = x.index\n\t\ts.setNode(n)",
			catchers: []catcher{test("TestHazard_EveryOperatorOfTheBackupHasEnded"), script("generations")},
		},
	}
}
