package scenario

import (
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm/internal/wording"
)

// sameOutput compares a block's expected and actual output. It also accepts the wording that the verb explain had in earlier
// releases, so that scripts recorded with them still pass.
func sameOutput(want, got []string) bool {
	return slices.EqualFunc(want, got, func(w, g string) bool {
		if w == g || isRewordedForGroups(w, g) {
			return true
		}
		r := strings.NewReplacer(slices.Concat(storedPhrases(), legacyVerdictPhrases(), legacyExplanationPhrases())...)
		return r.Replace(w) == r.Replace(g) // g too, since names and statements may contain a phrase
	})
}

// isRewordedForGroups reports whether got says of a shard or a worker what release 0.3.0 said of a dispatcher or a node. Those sentences
// have other values too, such as a name instead of an id, so no list of phrases can map them. The lines with a verdict's facts write
// NAME=VALUE, and are still compared exactly.
func isRewordedForGroups(want, got string) bool {
	speaksOf := func(line string, nouns ...string) bool {
		return slices.ContainsFunc(strings.Fields(line), func(word string) bool { return slices.Contains(nouns, word) })
	}
	return speaksOf(got, "shard", "worker") && !speaksOf(want, "worker") && speaksOf(want, "dispatcher", "node", "changefeed")
}

// storedPhrases returns pairs of stored and displayed text. Releases 0.1.0 and 0.2.0 displayed the stored text.
func storedPhrases() []string {
	var pairs []string
	for _, r := range wording.Replacements() {
		pairs = append(pairs, r.Stored, r.Displayed)
	}
	return pairs
}

// legacyVerdictPhrases returns pairs of former and current text of verdict sentences.
func legacyVerdictPhrases() []string {
	return []string{
		"have an operator run", "have an administrator run",
		"another operator's certificate", "another administrator's certificate",
		" is not known to this version", " is unknown to this version",
		"not admitted, since item ", "not admitted because item ",
		" was refused", " was rejected",
		" is being stopped; it ends ", " is aborting and will end as ",
		", with the dispatcher absent, once what may run has stopped: ", ", leaving the dispatcher absent; wait for it with: ",
		"correct it, or ask without all-or-nothing", "correct it, or retry without all-or-nothing",
		"the server that proposed this does not lead in the term that counts, ",
		"the proposing server is not the leader of the current term ",
		"ask again with ", "retry with ",
		"wait for its first leader, which starts it", "wait until its first leader has bootstrapped it",
		"and answers before ", "and results from before ",
		" may have been forgotten: ", " may have been evicted: ",
		"carried out already; look, then ask with", "applied already; check the state, then retry with",
		"the request says that it was built at log time ", "the request's timestamp is in the future: ",
		" ms, which is ", " ms, but log time is ",
		" ms only now; ", " ms; ",
		"build it again with the time of a fresh answer", "retry with the time from a recent response",
		"another request, answered at entry", "a different request at log entry",
		"free some, or raise the limit by policy", "reduce usage, or raise the limit with: weir policy set",
		"set the clock right, or begin again in a minute", "correct the clock, or retry in a minute",
		"; correct it and ask again", "",
		"this answers a single report, not a command", "this reason applies to a single report, not a command",
		" still holds its name as incarnation ", " is still registered as incarnation ",
		" ms is over", " ms has expired",
		" by now; an older one can do nothing any more and must", "; a process with an older incarnation must",
		" dispatchers on it or on their way;", " dispatchers placed on it or moving to it;",
		"has ended, but what it sent last to a sink that ", "has exited, but its last write to an ",
		"checks no tokens may take effect for ", "unfenced sink may take effect for ",
		" ms more; ask again then", " ms more; retry after that",
		" was heard again at entry ", " renewed its lease at entry ",
		"pause it first if it is to be changed or set back", "pause it before updating or rewinding it",
		"mend the cause", "fix the cause",
		"ask again when it has: ", "wait for it, then retry: ",
		" has everything up to ", " has already written up to ",
		"set the whole changefeed back with", "rewind the whole changefeed with",
		"the checkpoint is not about what changefeed ", "the checkpoint of changefeed ",
		" runs by now (run ", " is stale (run ",
		"it is made anew within a second", "the leader recomputes it within a second",
		" cannot be further than ", " cannot advance beyond ",
		"no dispatcher has number ", "no dispatcher has id ",
		"no operator has number ", "no operator has id ",
		" runs nowhere by now, so it has not the epoch expected", " is not placed, so the expected epoch is stale",
		" by now, not the one expected", ", not the expected epoch",
		"; look again before asking", "; read its current state and retry",
		" was first and holds dispatcher ", " already holds dispatcher ",
		"not on the origin named; name that node", "not on the given origin; move it from that node",
		" reads the events of changefeed ", " is the trigger of changefeed ",
		" and leaves only with it; ", " and is removed only with it; ",
		"event of changefeed ", "barrier of changefeed ",
		"ask again when it is written", "retry when it is written",
		"or it ended too long ago to be remembered", "or its record was evicted",
		" has ended already: ", " has already finished: ",
		"it ends by itself once", "it finishes once",
		" runs nowhere, and only a running one", " is not placed, and only a running dispatcher",
		" exactly, in key order and at least two of them; ", " exactly; give at least two, in key order, and ",
		"are not neighbours in one table; merge only what touches", "are not adjacent; merge only adjacent spans of one table",
		"belongs to another changefeed than the others", "belongs to a different changefeed",
		" has no open event at ", " has no open barrier at ",
		" by now; ", " now; ",
		"look at it again before deciding", "check its current state before deciding",
	}
}

// legacyExplanationPhrases returns pairs of former and current text of explanations.
func legacyExplanationPhrases() []string {
	return []string{
		"it does not exist any more: ", "the dispatcher no longer exists: ",
		"it runs nowhere", "it is not placed",
		"the scheduler waits longer each time", "the scheduler retries with backoff",
		"no node can take it: none is live without being fenced or drained", "no node is available: all are down, fenced or draining",
		"it waits at the event at ", "it is blocked at the barrier at ",
		"the event at ", "the barrier at ",
		"it has made dispatchers ", "it created dispatchers ",
		" took its place", " replaced it",
		"; it concerns ", "; it affects ",
		" to write went to dispatcher ", " to write was granted to dispatcher ",
		"the last holder ended without knowing whether it wrote: compare the sink",
		"the outcome of the last write is unknown: inspect the sink",
		"everybody has reached it but the trigger", "all dispatchers have reached it except the trigger",
		"which reports the events in order", "which reports barriers in order",
		"everybody has reached it;", "all dispatchers have reached it;",
		"it waits for a dispatcher that runs, is in no operator, and stands at it, to write it",
		"it needs a writer that is running, blocked at it and free of operators",
	}
}
