// Package wording translates text that the state machine stores into the text that users see.
//
// The details of verdicts, placements and barriers are part of the state hash. Rewording one would make an old log replay to a
// different state, and servers of different versions diverge. Unclear text therefore stays in the state, and is replaced when it
// is displayed.
package wording

import "strings"

// Replacement is a stored text and the text to display instead. If Stored ends in a space, it is a prefix that a value follows.
type Replacement struct{ Stored, Displayed string }

// Display returns the text to show for a stored one. Text without a replacement, such as a sink's error, is returned unchanged.
func Display(stored string) string {
	for _, r := range Replacements() {
		rest, found := strings.CutPrefix(stored, r.Stored)
		if found && (rest == "" || strings.HasSuffix(r.Stored, " ")) {
			return r.Displayed + rest
		}
	}
	return stored
}

// Replacements lists the stored texts that are not displayed as they are.
func Replacements() []Replacement {
	return []Replacement{
		// Why a command is malformed.
		{"a sink that checks no tokens needs its longest write time", "sink_max_write_ms is required when sink_fenced is false"},
		{"start position has no such stage", "the stage of the start position must be none, rows, ddl or sync"},
		{"the position has no such stage", "the stage of the position must be none, rows, ddl or sync"},
		{
			"no table is named, or the start position has no such stage",
			"name at least one table, and a start position whose stage is none, rows, ddl or sync",
		},
		{"no table is named", "name at least one table"},
		{"a limit of the policy is zero", "the policy's limits, retention settings and deadlines must be greater than zero"},
		{"lease is not within 200 ms and 30 s", "the lease must be between 200 ms and 30 s"},
		{"generation is not within 1 and 2^27-1", "the generation must be between 1 and 2^27-1"},
		{"a generation begins by bootstrap, restore or recover", "the cause of a generation must be bootstrap, restore or recover"},
		{"clock class is not known", "the node's clock class is unknown to this version"},
		{"a feature level is never lowered", "the feature level cannot be lowered"},
		{
			"a server announces its id, its gRPC address and its highest feature level",
			"a server must announce an id and a highest feature level; its id and address may have at most 128 bytes",
		},
		{"a decision is written, write again, or skip", "the decision must be written, write-again or skip"},
		{
			"only a sync point can be skipped; a schema change is written, or written again",
			"only a sync point can be skipped; for a schema change, the decision must be written or write-again",
		},
		{"operator kind is not one that can be asked for", "operators of this kind cannot be requested"},
		{
			"an add names a destination; a move names a destination and a named, any or no origin; a split names " +
				"at most 256 spans, or the keys between them, and a target for each or for none; " +
				"a merge names its sources alone; a remove names only the dispatcher",
			"the arguments do not fit the operator's kind: add takes a destination; move takes a destination and an optional origin; " +
				"split takes up to 256 spans or their split keys, and optionally one target per span; " +
				"merge takes only its sources; remove takes only the dispatcher",
		},

		// Why a placement ended.
		{"its lease is over", "the node's lease expired"},
		{"planned stop", "the node shut down gracefully"},
		{"its process has ended: the next one holds its lock", "the node's process exited, and a new process holds its lock file"},
		{"its process has ended: its parent has waited for it", "the node's process exited, as reported by its parent process"},

		// Why a barrier ended unwritten.
		{"everybody whom it concerned has gone", "all participating dispatchers were removed"},
		{"the changefeed was set back to ", "the changefeed was rewound to "},
		{"the distance of sync points was changed", "the sync point interval was changed"},
	}
}
