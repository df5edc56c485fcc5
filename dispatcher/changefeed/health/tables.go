package health

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/clip"
	"github.com/weir-project/weir/internal/base/concern"
)

// These bound the size of a result.
const maxListed, maxReason, maxDetail = 100, 64, 1024

// Tables describes the tables that are not streaming. The lists hold the oldest tables, and the counts include all.
type Tables struct {
	Skipped                 []SkippedTable
	Copies                  []Copy
	SkippedCount, CopyCount int
}

// SkippedTable is a table with a span whose changes are discarded.
type SkippedTable struct {
	Table          fsm.TableRef
	Reason, Detail string
}

// Copy is the progress of a table's copy. Total and ETAMS are estimates, and 0 if unknown.
type Copy struct {
	Table       fsm.TableRef
	Rows, Total uint64
	ETAMS       int64
	// StaleSinceMS is the Unix time of the old rows that readers see until the copy is complete, or 0.
	StaleSinceMS int64
}

// checkTable reads the dispatchers of one table.
func (e *evaluation) checkTable(table fsm.Table) {
	var tally tableTally
	var worst finding
	for row := range e.View.DispatchersOfTable(table.ID) {
		if row.Leaving {
			continue
		}
		f := e.checkDispatcher(table, row, &tally)
		if f.severity != healthy {
			e.spans.add(row.ID, e.stateOf(&f))
			worst.keepWorst(f)
		}
	}
	e.add(worst)
	e.tables.add(table, &tally)
	e.checkCoverage(table)
	if worst.severity.stalls() && !table.Trigger {
		e.stalledTables++
		e.stalledTable = refOf(table)
	}
	if tally.skipped.Reason != "" && e.tables.SkippedCount <= maxListed {
		e.listSkipped(table, tally.skipped, cmp.Or(worst.sinceMS, e.NowMS))
	}
	if worst.severity == missing {
		c := e.tableConcern(table, "does not exist at the source", "table drop")
		c.NeedsAction = e.lastedMS(worst.sinceMS) >= patienceMS
		c.NextStep = "Create the table. If its name is misspelled, drop it with the command below, and add the right one."
		e.report(worst, c)
	}
}

func (e *evaluation) listSkipped(table fsm.Table, skip SkippedTable, sinceMS int64) {
	c := e.tableConcern(table, "is skipped, so its changes are discarded", "table copy")
	c.Reason, c.SinceMS = skip.Reason, sinceMS
	c.Explain(advice.Parse(skip.Detail), "Correct that.")
	automatic := skip.Reason == "COPY_NEEDED" || skip.Reason == "COPY_DEFERRED"
	switch {
	case (automatic || skip.Reason == "SINK_HAS_ROWS") && e.lastedMS(sinceMS) < handoverMS:
		return // a normal step of some schema changes, and of a copy that replaces existing rows
	case automatic:
		c.NeedsAction, c.Command = e.lastedMS(sinceMS) >= patienceMS, ""
		c.NextStep = "Wait: Weir copies the table again by itself. A long transaction at the source can delay that."
	case skip.Reason == inspection.ReasonUnknownTable:
		isOfTable := func(f concern.Concern) bool { return f.Reason == skip.Reason && f.Table == refOf(table) }
		if slices.ContainsFunc(e.Differences, isOfTable) {
			return // a reconciliation also knows whether the table has another name
		}
		c.NextStep = "If the table is back, run: " + c.Command + ". Otherwise drop it from the changefeed with the command below, " +
			"which keeps its replica, and add it under its new name if it has one."
		c.Command = e.tableConcern(table, "", "table drop").Command
	default:
		c.Then("The command below then copies the table again.")
	}
	e.list(c)
}

// tableTally sums the reports of one table's dispatchers.
type tableTally struct {
	skipped                 SkippedTable
	copy                    Copy
	copying, noTotal, noETA bool
}

func (t *tableTally) add(p *session.Progress, copying bool) {
	if t.skipped.Reason == "" {
		t.skipped.Reason = clip.Text(p.SkipReason, maxReason)
		t.skipped.Detail = clip.Text(p.SkipDetail, maxDetail)
	}
	t.copy.Rows += p.CopiedRows
	t.copy.Total += max(p.CopiedRows, p.CopyTotal)
	if p.StaleSinceMS != 0 && (t.copy.StaleSinceMS == 0 || p.StaleSinceMS < t.copy.StaleSinceMS) {
		t.copy.StaleSinceMS = p.StaleSinceMS
	}
	if copying {
		t.copying, t.copy.ETAMS = true, max(t.copy.ETAMS, p.CopyETAMS)          // spans are copied in parallel
		t.noTotal = t.noTotal || p.CopyTotal == 0 || p.CopiedRows > p.CopyTotal // an estimate that was exceeded says nothing
		t.noETA = t.noETA || (p.CopyETAMS == 0 && (p.CopyTotal == 0 || p.CopiedRows < p.CopyTotal))
	}
}

func (all *Tables) add(table fsm.Table, t *tableTally) {
	name := refOf(table)
	t.skipped.Table = name
	if t.skipped.Reason != "" {
		all.SkippedCount++
		if all.SkippedCount <= maxListed {
			all.Skipped = append(all.Skipped, t.skipped)
		}
	}
	t.copy.Table = name
	if !t.copying || table.Trigger {
		return
	}
	if t.noTotal {
		t.copy.Total = 0
	}
	if t.noETA {
		t.copy.ETAMS = 0
	}
	all.CopyCount++
	if all.CopyCount <= maxListed {
		all.Copies = append(all.Copies, t.copy)
	}
}
