// Package figure maps the keys of the checkers' measurements to the labels that summaries and reports display. The keys are
// stored in summary.json, so they keep their original wording.
package figure

import (
	"cmp"
)

// Label returns the text to display for a key.
func Label(key string) string { return cmp.Or(labels[key], key) }

var labels = map[string]string{
	"entries played": "entries replayed",
	"requests that stand in the log more than once":      "requests logged more than once",
	"refused before the log":                             "rejected without a log entry",
	"answers compared":                                   "responses compared",
	"not answered, and not carried out":                  "no response, not applied",
	"not answered, and decided by the log":               "no response, applied",
	"events due":                                         "barriers expected",
	"events that overlapped an operator":                 "barriers that overlapped an operator",
	"events whose permission was given again":            "barriers granted more than once",
	"time to answer ns":                                  "response time ns",
	"requests that met a fault and do not count":         "requests excluded because of a fault",
	"events written":                                     "barriers written",
	"events asked for again after they had been written": "barrier writes deduplicated",
	"writes and claims that were let through":            "permitted writes and claims",
	"edges of gates":                                     "gate transitions",
	"admissions looked for among the operators":          "admissions checked",
	"refusals that name the winner":                      "rejections that name the winner",
	"operators that the cluster had forgotten":           "evicted operators",
	"until everything was at rest ms":                    "time to converge ms",
	"reads during which something was asked for":         "reads concurrent with a request",
	"requests answered twice or more":                    "duplicate responses",
	"unknown outcomes that were carried out":             "unknown outcome, applied",
	"unknown outcomes that were not":                     "unknown outcome, not applied",
	"not proposed, and indeed not":                       "not proposed, not applied",
	"watermarks told":                                    "watermark samples",
}
