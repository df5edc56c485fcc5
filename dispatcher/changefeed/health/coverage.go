package health

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

// Uncovered describes a table that has a key range without a dispatcher, and the remedy. It returns "" for any other table. Only
// the operator "remove" leaves such a range: splits and merges replace their dispatchers atomically.
func Uncovered(view *fsm.View, feed fsm.Changefeed, table fsm.Table) string {
	if table.Trigger || table.Dropping || isCovered(view, table) {
		return ""
	}
	name := fsm.TableRef{Schema: table.Schema, Name: table.Name}.String()
	arguments := shellword.Quote(feed.Name) + " --table " + shellword.Quote(name)
	return fmt.Sprintf("a dispatcher of table %s was removed, so its key range is not replicated; "+
		"run weir table drop %s, and to copy the whole table again, weir table add %s", name, arguments, arguments)
}

func isCovered(view *fsm.View, table fsm.Table) bool {
	next := "" // the lowest key that no dispatcher covers so far
	for row := range view.DispatchersOfTable(table.ID) {
		if row.Leaving || row.Span.Start != next {
			return false
		}
		if row.Span.End == "" {
			return true
		}
		next = row.Span.End
	}
	return false
}

func (e *evaluation) checkCoverage(table fsm.Table) {
	problem := Uncovered(e.View, e.feed, table)
	if problem == "" {
		return
	}
	c := e.tableConcern(table, "has a key range that is not replicated", "table drop")
	c.Cause = "One of its dispatchers was removed."
	c.NextStep = "Drop the table from the changefeed with the command below. If you need it, add it again with weir table add."
	e.report(finding{severity: uncovered, reason: ReasonRangeUncovered, detail: problem, sinceMS: e.NowMS}, c)
}
