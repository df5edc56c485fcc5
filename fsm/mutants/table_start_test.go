package mutants

// tableStartMutants let barriers reach tables that were added after them.
func tableStartMutants() []mutant {
	const file = "fsm/table_start.go"
	rules, scenario := []string{"table-start"}, []catcher{script("table_start")}
	return []mutant{
		{
			id: "late-table-has-no-start", rules: rules, catchers: scenario,
			breaks: "an added table has no start position",
			file:   "fsm/table.go",
			old:    "t.Start = start",
			new:    "t.Start = Position{}",
		},
		{
			id: "late-table-below-level-4", rules: rules, catchers: []catcher{script("table_start_level3")},
			breaks: "a table gets a start position that servers of level 3 do not know",
			file:   "fsm/table.go",
			old:    "if s.recordsTableStarts() && feed.Trigger != 0 {",
			new:    "if feed.Trigger != 0 {",
		},
		{
			id: "late-table-participates", rules: rules, catchers: scenario,
			breaks: "a table takes part in a barrier from before its start",
			file:   "fsm/barrier_index.go",
			old:    "!influence.concerns(t) || t.startsAfter(b.Key) ||",
			new:    "!influence.concerns(t) ||",
		},
		{
			id: "late-table-is-dropped", rules: rules, catchers: scenario,
			breaks: "a barrier drops or renames a table that starts after it",
			file:   file,
			old:    "return t, ok && !t.startsAfter(key)",
			new:    "return t, ok",
		},
		{
			id: "late-table-is-not-spared", rules: rules, catchers: scenario,
			breaks: "the writer of a barrier is not told which tables start after it",
			file:   file,
			old:    "changed := setOf(b.mayChange())",
			new:    "changed := setOf(b.tableGroups())",
		},
		{
			id: "late-table-joins-a-write", rules: rules, catchers: scenario,
			breaks: "a table is added while an order to change its replica is outstanding",
			file:   file,
			old:    "return b.Status != BarrierPassing",
			new:    "return b.Status == BarrierUndecided",
		},
		{
			id: "late-table-joins-a-lost-write", rules: rules, catchers: scenario,
			breaks: "a table is added although the lost writer of a barrier may still change its replica",
			file:   file,
			old:    "return b.Permission > 0 && !b.NotBegun",
			new:    "return false",
		},
		{
			id: "late-table-is-rewound", rules: rules, catchers: scenario,
			breaks: "a rewind exposes a table to unwritten barriers from before its start",
			file:   file,
			old:    "\t\tto = t.Start\n",
			new:    "\t\tto = from\n",
		},
		{
			id: "late-table-keeps-its-start", rules: rules,
			breaks:   "a rewound dispatcher blocks at barriers that do not wait for it",
			file:     file,
			old:      "if to.Less(t.Start) {",
			new:      "if to.Less(Position{}) {",
			catchers: []catcher{invariant("no dispatcher is before its table's start"), script("table_start")},
		},
	}
}
