package mutants

// scopeMutants break the patterns that decide which created and renamed tables a changefeed replicates.
func scopeMutants() []mutant {
	const file = "fsm/scope.go"
	all := []mutant{
		{
			id: "scope-admits-every-table", breaks: "a table outside the patterns is replicated",
			file: "fsm/barrier_effects.go", old: "if outside[spec.TableRef] {", new: "if len(outside) < 0 {",
		},
		{
			id: "scope-is-not-in-the-order", breaks: "the writer creates a replica of a table outside the patterns",
			file: "fsm/orders.go", old: "slices.Concat(d.laterTables(b), d.outOfScope(b))", new: "slices.Concat(d.laterTables(b))",
		},
		{
			id: "scope-ignores-the-uri", breaks: "a table is renamed to an excluded name and joins",
			file: file, old: `sourceOption(f.Source, "exclude"))}`, new: `sourceOption("", "exclude"))}`,
		},
		{
			id: "scope-entered-without-a-copy", breaks: "a table that is renamed into the patterns lacks its rows",
			file: "fsm/barrier_effects.go", old: "Position{TS: b.Key.At.TS + 1}", new: "b.Key.At",
		},
		{
			id: "scope-revives-a-dropped-table", breaks: "a rename brings back a table that the user has dropped",
			file: file, old: "(!exists && !scope.selects(r.From)) ||", new: "!exists ||",
		},
		{
			id: "scope-drops-a-named-table", breaks: "a table that was added by name is lost when it is renamed",
			file: file, old: "scope.selectsByPattern(r.From) && !t.Identity.Named {", new: "scope.selects(r.From) && !t.Identity.Named {",
			catchers: []catcher{script("scope_named")},
		},
		{
			id: "scope-ignores-the-named-mark", breaks: "a table that was added by a name that a pattern also matches is lost when it is renamed",
			file: file, old: "!t.Identity.Named {", new: "(!t.Identity.Named || true) {",
			catchers: []catcher{script("scope_named")},
		},
		{
			id: "scope-narrows-a-changefeed", breaks: "adding a pattern keeps other new tables from joining",
			file: file, old: "(more == Scope{} || d.hasTables(feed))", new: "(more == Scope{})",
		},
		{
			id: "scope-grows-during-a-write", breaks: "a table joins although the write order has left it out",
			file: "fsm/table_start.go", old: "if m.Scope != (Scope{}) && b.Spec.HasEffects() {", new: "if m.Scope != (Scope{}) && false {",
		},
	}
	for i := range all {
		all[i].rules = []string{"scope"}
		if all[i].catchers == nil {
			all[i].catchers = []catcher{script("scope")}
		}
	}
	return all
}
