package mutants

// syncPointSkipMutants end a skipped sync point at the wrong time.
func syncPointSkipMutants() []mutant {
	const file = "fsm/sync_point.go"
	rules, scenario := []string{"sync-points"}, []catcher{script("sync_point_skip")}
	return []mutant{
		{
			id: "skipped-sync-point-strands-a-dispatcher", rules: rules, catchers: scenario,
			breaks: "a skipped sync point ends before a blocked dispatcher has got its pass order",
			file:   file,
			old:    "b.Result == BarrierSkipped && sum.blocked == 0",
			new:    "b.Result == BarrierSkipped && sum.blocked <= 1",
		},
		{
			id: "skipped-sync-points-pile-up", rules: rules, catchers: scenario,
			breaks: "a skipped sync point stays open until a copy has ended",
			file:   file,
			old:    "b.Result == BarrierSkipped && sum.blocked == 0",
			new:    "b.Result == BarrierSkipped && sum.behind == 0 && sum.blocked == 0",
		},
		{
			id: "skipped-sync-point-ends-below-level-4", rules: rules, catchers: []catcher{script("sync_point_skip_level3")},
			breaks: "a skipped sync point ends earlier than on servers of level 3",
			file:   file,
			old:    "return d.endsSkippedSyncPoints() && b.Result == BarrierSkipped",
			new:    "return b.Result == BarrierSkipped",
		},
	}
}
