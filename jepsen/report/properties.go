package report

// Must maps each checker's name to the property that it verifies.
func Must() map[string]string {
	return map[string]string{
		"log order is real-time order":                                             "A request that was called after another one had been answered does not stand before it in the log.",
		"each request takes effect once":                                           "Both answers to a request that was sent twice are one verdict; no operator or epoch is given twice.",
		"acknowledged verdicts stand":                                              "The same request gets the same verdict after the run; what was called not proposed has none.",
		"one operator a dispatcher":                                                "The operators of a dispatcher never overlap, and every refusal names one that was there.",
		"one winner a race, whom every loser is told":                              "Of all that ask for a free dispatcher at once exactly one is admitted.",
		"nobody may write what was taken away":                                     "The last leave to write under an epoch lies before the entry that ended it was seen applied.",
		"a start is obeyed at most once":                                           "An epoch is begun once, by the node that the cluster placed it on.",
		"one open gate a range":                                                    "The last leave to write under one epoch lies before the first call of the next one: no two owners could write one range at one instant.",
		"tokens at the sink never go back":                                         "The sink accepted nothing of an older owner after a newer one had claimed the range.",
		"each change is delivered once":                                            "The sink accepted as many changes of each table as the log has, without those committed while the table was out of its changefeed.",
		"the sink holds what the log says":                                         "Every row and column equals what an independent reader makes of the log.",
		"the replica equals the upstream, row by row":                              "Both databases give the same text for every column of every row.",
		"every answer is what the log says":                                        "A model with rules of its own plays the log: each answer is the model's at the entry that it names, and each read shows what was there.",
		"the history of each dispatcher is linearizable":                           "One order of all its operations explains what every client was told; found without a look at log indexes.",
		"reads see what was answered before them":                                  "A read shows nothing older than what had been answered when it was asked, and nothing that was asked for after it.",
		"after the faults everything ends and arrives":                             "Operators and events end, everything wanted runs and watermarks move within the bound; what is stuck says why.",
		"somebody leads soon after the last fault":                                 "Fifteen seconds after the last fault at most there is a leader.",
		"the watermark passes nothing that is not delivered":                       "After a watermark was told, the sink accepts no rows from before it; it never goes back.",
		"an event is written once, between what is before it and what is after it": "Every row before an event is in the sink when it is written, none behind it; nobody goes on before that; none is missing.",
		"each change is delivered, merged ranges may repeat some":                  "The sink accepted every change; only who follows a merge may bring some again.",
		"every watcher sees every change, once and in order":                       "Whoever follows a dispatcher, at whatever server, is shown each change of its owner.",
		"planned operations cost no client its answer":                             "Drains and restarts let every request be answered within the client's patience.",
		"faults do what they are for":                                              "A killed process is gone, and who hears nobody writes no longer than its lease: else the harness broke nothing.",
		"equal log, equal state":                                                   "The state hash at an entry is the same on every server and after every restart.",
	}
}
