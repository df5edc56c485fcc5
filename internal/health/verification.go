package health

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/shellword"
)

// ReasonDiffers means that a verification has found a table's replica to differ from its source.
const ReasonDiffers = "REPLICA_DIFFERS"

// checkReplicas keeps a changefeed from being OK from a verification that finds a difference until one that finds none. It runs
// in every status, so that pausing a changefeed does not end the alert.
func (e *evaluation) checkReplicas() {
	for table := range e.View.Tables(e.feed.ID) {
		if table.Difference.At == 0 || table.Dropping {
			continue
		}
		e.differing++
		name := fsm.TableRef{Schema: table.Schema, Name: table.Name}.String()
		e.add(finding{severity: damaged, sinceMS: table.Difference.SinceMS, reason: ReasonDiffers, detail: fmt.Sprintf(
			"table %s differs between source and sink; list the rows with: %s", name, VerifyCommand(e.feed.Name, name))})
	}
}

// VerifyCommand returns the command that compares one table.
func VerifyCommand(changefeed, table string) string {
	return "weir changefeed verify " + shellword.Quote(changefeed) + " --table " + shellword.Quote(table)
}
