package report

// Properties maps each checker's name to the property that it verifies.
func Properties() map[string]string {
	return map[string]string{
		"log order is real-time order":                       "A request sent after another returned does not precede it in the log.",
		"each request takes effect once":                     "Duplicates get the same verdict, and no operator id or epoch is reused.",
		"acknowledged verdicts are durable":                  "A resent request gets its original verdict. One that was not proposed has none.",
		"one operator per dispatcher":                        "A dispatcher's operators never overlap, and each conflict names a running one.",
		"each race has one winner":                           "Exactly one contender is admitted, and each rejection names it.",
		"no write follows the end of its placement":          "An epoch's last permitted write precedes the log entry that ended it.",
		"each epoch starts at most once":                     "An epoch starts once, on its assigned node.",
		"one writer per range":                               "An epoch's last permitted write precedes the first sink call of the next.",
		"tokens at the sink never go back":                   "The sink accepts no write from an owner after a newer one claimed the range.",
		"each change is delivered once":                      "The sink accepts as many changes as each table had while in the changefeed.",
		"sink rows match the change log":                     "Every row equals the result of an independent replay of the log.",
		"the replica equals the upstream, row by row":        "Both databases give the same text for every column of every row.",
		"tables are equal whenever health is ok":             "After a fault of the sink, a table differs only while a problem is reported.",
		"responses match the model":                          "Responses and reads match an independent model that replays the Raft log.",
		"the history of each dispatcher is linearizable":     "One order of operations explains all responses, without using log indexes.",
		"reads are linearizable":                             "A read reflects all earlier responses and no later request.",
		"the cluster converges after the faults":             "Operators and barriers finish and dispatchers catch up within the bound.",
		"a leader is elected after the last fault":           "There is a leader within 15 seconds.",
		"the watermark passes only delivered changes":        "The watermark never decreases, and the sink accepts no rows below it.",
		"barriers are written once and in order":             "Each barrier is written after all earlier rows and before any later ones.",
		"each change is delivered at least once":             "The sink accepts every change. Only a merge may repeat some.",
		"every watcher sees every change, once and in order": "A watcher at any server sees each change of a dispatcher's owner.",
		"watch streams miss and repeat no change":            "A Watch stream has each change of the log once and in order, at any server.",
		"planned restarts cause no client timeouts":          "Every request gets a response in time during drains and restarts.",
		"work with a healthy node makes progress":            "Work leaves an agent that cannot reach a database, and none is moved back to it.",
		"only a broken node is named":                        "The concerns name an agent that cannot reach a database, and no other.",
		"every shard makes progress":                         "No shard goes without a committed write for long, except during a restore.",
		"every shard has a working owner":                    "Each gap in a shard's work is within its bound, and health, counts and metrics agree with the ledgers.",
		"ledgers and database agree":                         "Each acknowledged write is in the database, and each write there is in its worker's ledger.",
		"faults take effect":                                 "Killed processes exit, and partitioned agents stop writing within a lease.",
		"state hashes match":                                 "The hash at a log index is the same on all servers and across restarts.",
	}
}
