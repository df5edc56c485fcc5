package mutants

import "slices"

// groupMutants break the rules in which a shard group differs from a changefeed.
func groupMutants() []mutant {
	return slices.Concat(
		caughtBy("groups", "invariant 17", groupIsolationMutants()),
		caughtBy("group_shards", "held-range", namedShardMutants()),
		caughtBy("group_failures", "invariant 18", shardFailureMutants()),
		warmUpMutants(),
		resizeMutants(),
		groupBarrierMutants(),
	)
}

func caughtBy(scenario, rule string, all []mutant) []mutant {
	for i := range all {
		all[i].rules = []string{"groups", rule}
		all[i].catchers = []catcher{script(scenario)}
	}
	return all
}

func groupIsolationMutants() []mutant {
	return []mutant{
		{
			id: "shard-on-any-node", breaks: "a node outside the group gets a shard",
			file: "fsm/placement_rules.go", old: "if !n.Serves(&feed) {", new: "if !n.Serves(&feed) && !feed.IsGroup() {",
		},
		{
			id: "worker-gets-tables", breaks: "a group's worker gets a changefeed's table",
			file: "fsm/placement_rules.go", old: "if !n.Serves(&feed) {", new: "if !n.Serves(&feed) && feed.IsGroup() {",
		},
		{
			id: "worker-takes-any-name", breaks: "a node joins a group under a name outside it",
			file: "fsm/group_names.go", old: "!ok || CheckShardName(worker) != nil {", new: "ok && CheckShardName(worker) != nil {",
		},
		{
			id: "group-found-as-changefeed", breaks: "a command for changefeeds changes a group",
			file: "fsm/read.go", old: "ok && !f.IsGroup() {", new: "ok {",
		},
		{
			id: "changefeed-found-as-group", breaks: "a command for groups changes a changefeed",
			file: "fsm/group_read.go", old: "d.ChangefeedByID(id); f.IsGroup() {", new: "d.ChangefeedByID(id); f.ID != 0 {",
		},
		{
			id: "shard-is-split", breaks: "an operator splits or removes a shard",
			file: "fsm/admission.go", old: "case feed.IsGroup() && !places:", new: "case feed.IsGroup() && request == RequestMerge:",
		},
		{
			id: "group-count-changes", breaks: "a counted group gains a shard, so that keys change their shard",
			file: "fsm/group_commands.go", old: "case group.Group.Kind != GroupNamed:", new: "case group.Group.Kind == 0:",
		},
		{
			id: "group-has-schema-changes", breaks: "a worker's report of a schema change blocks its group",
			file: "fsm/barrier_report.go", old: "if feed.IsGroup() {\n\t\treturn d.answerShard(",
			new: "if feed.IsGroup() && r.Spec.Influence == 0 {\n\t\treturn d.answerShard(",
		},
	}
}

func namedShardMutants() []mutant {
	return []mutant{
		{
			id: "shard-added-twice", breaks: "adding a shard that exists gives its name two owners",
			file: "fsm/group_commands.go", old: "for _, name := range added {", new: "for _, name := range m.Add {",
		},
		{
			id: "shard-named-twice", breaks: "one command creates two shards of one name",
			file: "fsm/group_names.go", old: "seen[name] = true", new: "seen[name] = false",
		},
		{
			id: "shard-names-are-global", breaks: "equal shard names in two groups conflict",
			file: "fsm/read.go", old: "target{schema: f.Name, name: name}", new: "target{schema: \"group\", name: name}",
		},
	}
}

func shardFailureMutants() []mutant {
	return []mutant{
		{
			id: "shard-fails-its-group", breaks: "one shard's failures stop all shards",
			file: "fsm/placement.go", old: "ok && !feed.IsGroup() && !why.unproven", new: "ok && !why.unproven",
		},
		{
			id: "shard-parked-by-any-failure", breaks: "an outage parks shards until a person acts",
			file: "fsm/placement.go", old: "if why.fatal {", new: "if why.failure {",
		},
		{
			id: "parked-shard-starts", breaks: "a parked shard is placed",
			file: "fsm/admission.go", old: "case t.IsParked():", new: "case t.IsParked() && !places:",
		},
		{
			id: "parked-shard-moves-on", breaks: "a move starts a shard that its origin has parked",
			file: "fsm/group_failures.go", old: "if row.Phase == Stopping {", new: "if false {",
		},
		{
			id: "lapse-is-a-failure", breaks: "a lost quorum puts every shard into backoff",
			file: "fsm/placement.go", old: " || why.reason == EndedByLapse)", new: ")",
		},
	}
}
