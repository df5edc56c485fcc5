package mutants

// workMutants break operators, changefeeds, tables and snapshots.
func workMutants() []mutant {
	const (
		operator   = "fsm/operator.go"
		table      = "fsm/table.go"
		changefeed = "fsm/changefeed.go"
	)
	return []mutant{
		{
			id: "abort-without-stop", rules: []string{"invariant 2", "invariant 6"},
			breaks:   "an Add that is cancelled leaves its node without an order to stop",
			file:     operator,
			old:      "row.Phase == Starting {\n\t\ts.setPhase(row, Stopping, x)",
			new:      "row.Phase == Running {\n\t\ts.setPhase(row, Stopping, x)",
			catchers: []catcher{script("admission_add"), invariant("running operators are those in slots")},
		},
		{
			id: "replace-through-an-empty-slot", rules: []string{"invariant 2", "invariant 7", "replace"},
			breaks:   "an operator continues after a removal replaces it",
			file:     operator,
			old:      "s.finish(old, OpReplaced, why, x)",
			new:      "s.finish(0, OpReplaced, why, x)",
			catchers: []catcher{invariant("running operators are those in slots"), script("admission_add")},
		},
		{
			id: "removal-holds-nothing", rules: []string{"held-range", "invariant 5", "invariant 7"},
			breaks: "the range of a running removal is free for a new dispatcher",
			file:   operator,
			old:    "\ts.removals.add(s.heldRange(row))\n\tif row.Phase == Stopping",
			new:    "\tif row.Phase == Stopping",
			catchers: []catcher{
				script("admission_held"), test("TestHazard_ARangeThatARemovalHoldsIsNotFree"), test("TestHazard_HeldDispatcherIsNotStarted"),
				script("drop_at_every_step"), invariant("indexes equal a recomputation"), invariant("no start while a removal holds the range"),
			},
		},
		{
			id: "removal-without-stop", rules: []string{"invariant 7", "replace"},
			breaks:   "the removal of a starting dispatcher orders no stop",
			file:     operator,
			old:      "\tif row.Phase == Stopping {\n\t\ts.setDispatcher(row)\n\t} else {",
			new:      "\tif row.Phase != Running {\n\t\ts.setDispatcher(row)\n\t} else {",
			catchers: []catcher{invariant("running operators are those in slots"), script("drop_at_every_step")},
		},
		{
			id: "drop-misses-the-absent", rules: []string{"invariant 7", "B07"},
			breaks:   "a dropped table keeps its unplaced dispatchers",
			file:     table,
			old:      "s.admit(now, RequestDrop, admissionArgs{drop: true}, x)",
			new:      "if now.Phase != Absent {\n\t\t\t\ts.admit(now, RequestDrop, admissionArgs{drop: true}, x)\n\t\t\t}",
			catchers: []catcher{script("drop_at_every_step"), script("drop_changefeed"), invariant("after a drop nothing is started")},
		},
		{
			id: "spans-overlap", rules: []string{"invariant 5"},
			breaks:   "the spans of a pre-split table overlap",
			file:     table,
			old:      "range spec.spans {\n",
			new:      "range spec.spans {\n\t\tspan.Start = \"\"\n",
			catchers: []catcher{invariant("spans of a table never overlap")},
		},
		{
			id: "table-twice", rules: []string{"invariant 5", "tables"},
			breaks:   "two tables write the same downstream table",
			file:     table,
			old:      "if id, taken := tree.Get(&s.tableByTarget, target{sink, ref.Schema, ref.Name}); taken {",
			new:      "if id, taken := tree.Get(&s.tableByTarget, target{sink, ref.Schema, ref.Name}); taken && id == 0 {",
			catchers: []catcher{script("refusals"), script("drop_changefeed")},
		},
		{
			id: "pause-misses-operators", rules: []string{"pause-resume", "pause"},
			breaks:   "a pause lets running operators continue",
			file:     changefeed,
			old:      "op.Aborting || op.Kind == OpRemove || op.Kind == OpStop",
			new:      "op.Aborting || op.Kind != OpMove",
			catchers: []catcher{script("pause"), invariant("a paused changefeed runs nothing")},
		},
		{
			id: "pause-misses-runners", rules: []string{"pause-resume", "pause"},
			breaks:   "a pause sets a flag and leaves dispatchers running",
			file:     changefeed,
			old:      "\tcase row.Phase == Running:\n\t\top = s.newOperator",
			new:      "\tcase row.Phase == Running && row.Failures > 0:\n\t\top = s.newOperator",
			catchers: []catcher{script("pause"), invariant("a paused changefeed runs nothing")},
		},
		{
			id: "resume-of-a-running-one", rules: []string{"B10", "pause-resume"},
			breaks:   "a running changefeed can be resumed",
			file:     changefeed,
			old:      "case !feed.stopped():\n\t\treturn rejected(ChangefeedNotPaused, f)",
			new:      "case feed.Status == ChangefeedIsRemoving:\n\t\treturn rejected(ChangefeedNotPaused, f)",
			catchers: []catcher{script("pause"), test("TestField_B10")},
		},
		{
			id: "name-free-too-early", rules: []string{"held-range"},
			breaks: "the name of a changefeed is free while its last removal still runs",
			file:   changefeed,
			old:    "case len(tables) == 0:\n",
			new:    "case len(tables) < 2:\n",
			catchers: []catcher{
				script("drop_changefeed"), test("TestHazard_ARangeThatARemovalHoldsIsNotFree"),
				test("TestHazard_HeldDispatcherIsNotStarted"), invariant("no orphans"),
			},
		},
		{
			id: "rewind-without-force", rules: []string{"pause-resume", "runs"},
			breaks:   "a resume below the watermark rewinds without force",
			file:     changefeed,
			old:      "if rewinding && !m.Force {",
			new:      "if rewinding && m.From == (Position{}) {",
			catchers: []catcher{test("TestHazard_PauseResumeAndRemoveHaveRules"), script("runs")},
		},
		{
			id: "rewind-while-stopping", rules: []string{"pause-resume", "runs", "invariant 6"},
			breaks:   "a new run begins while dispatchers are still stopping",
			file:     changefeed,
			old:      "\tif rewinding {\n\t\tif v := s.checkAllStopped(feed); !v.OK() {",
			new:      "\tif rewinding {\n\t\tif v := s.checkAllStopped(Changefeed{}); !v.OK() {",
			catchers: []catcher{test("TestHazard_PauseResumeAndRemoveHaveRules"), script("runs")},
		},
		{
			id: "same-run", rules: []string{"pause-resume", "runs"},
			breaks:   "a rewind keeps the run number, so old barriers and resume positions count",
			file:     "fsm/rewind.go",
			old:      "\tfeed.Run = s.nextRun()\n",
			new:      "\t_ = s.nextRun()\n",
			catchers: []catcher{test("TestHazard_PauseResumeAndRemoveHaveRules"), script("runs"), invariant("no orphans")},
		},
		{
			id: "added-behind-a-grant", rules: []string{"table-start", "invariant 13"},
			breaks: "a table is added below a barrier that has been granted: its rows were missing when it was written",
			file:   table,
			old:    "earliest := feed.Watermark.Max(feed.Granted)",
			new:    "earliest := feed.Watermark",
			catchers: []catcher{
				test("TestHazard_TablesStartAfterWhatWasGranted"), script("watermark"), script("barrier_events"), script("barrier_effects"),
			},
		},
		{
			id: "added-behind-the-watermark", rules: []string{"table-start", "invariant 13"},
			breaks: "a table is added below the watermark",
			file:   table,
			old:    "earliest := feed.Watermark.Max(feed.Granted)",
			new:    "earliest := feed.Start.Max(feed.Granted)",
			catchers: []catcher{
				test("TestHazard_TablesStartAfterWhatWasGranted"), script("watermark"), script("barrier_events"), script("barrier_effects"),
			},
		},
		{
			id: "field-not-in-the-snapshot", rules: []string{"B67", "invariant 15"},
			breaks:   "a row forgets one of its fields in snapshots and in the state hash",
			file:     "fsm/codec_row.go",
			old:      "\tc.Bool(&d.HasRun)\n\twire.Uint(c, &d.Incarnation)",
			new:      "\twire.Uint(c, &d.Incarnation)",
			catchers: []catcher{test("TestField_B67")},
		},
		{
			id: "held-range-not-restored", rules: []string{"B67", "held-range", "invariant 15"},
			breaks:   "a restored state loses the ranges that removals hold",
			file:     "fsm/snapshot.go",
			old:      "ok && op.Kind == OpRemove {",
			new:      "ok && op.Kind == OpStop {",
			catchers: []catcher{test("TestField_B22_IndexesEqual"), invariant("indexes equal a recomputation")},
		},
		{
			id: "view-changes", rules: []string{"B69", "invariant 15"},
			breaks:   "a view changes while it is being read",
			file:     "fsm/state.go",
			old:      "operators: d.operators.clone(),",
			new:      "operators: d.operators,",
			catchers: []catcher{test("TestField_B69")},
		},
	}
}
