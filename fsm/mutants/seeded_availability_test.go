package mutants

// availabilityBugs cost work without ever giving a shard two owners, so only the availability checker can find them.
func availabilityBugs() []seededBug {
	return []seededBug{
		{
			id: "slow-takeover", breaks: "every takeover of a shard in the database takes 8 s",
			file: "shards/shardsql/eviction.go",
			old:  "pause := backoff{",
			new: "if err := clock.Sleep(ctx, e.shard.Worker().Timers, max(0, 8*time.Second-e.age())); err != nil {\n\t\treturn err\n\t}\n" +
				"\tpause := backoff{",
			workload: "workers of a shard group write to PostgreSQL", fault: "moves, kills, pauses and partitions",
			show: byRun("shard-fencing --short", "every shard has a working owner"),
		},
		{
			id: "poison-never-isolated", breaks: "a shard that kills its workers is never isolated",
			file:     "leader/policy/crashpolicy/strikes.go",
			old:      "return s.isolations > 0",
			new:      "return false",
			workload: "worlds of misbehaving applications", fault: "a poison shard",
			show: byEveryWorld("poison shard", "violation: collateral", "violation: unnamed poison"),
		},
	}
}
