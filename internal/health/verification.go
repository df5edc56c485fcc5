package health

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/shellword"
)

// ReasonDiffers means that a verification has found a table's replica to differ from its source.
const ReasonDiffers = "REPLICA_DIFFERS"

// checkReplicas adds a finding for each table that a verification has found to differ, until a later one finds it equal. It
// also runs for a changefeed that is not running, so that pausing it does not reset the count that the alert watches.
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
