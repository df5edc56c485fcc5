package health

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/clip"
	"github.com/weir-project/weir/internal/base/concern"
)

// The values of weir.v1.TableStatus.state.
const (
	tableReplicated = "replicated"
	tableStarting   = "starting"
	tableLagging    = "lagging"
	tableCopying    = "copying"
	tableDiffers    = "differs"
	tableSkipped    = "skipped"
	tableStalled    = "stalled"
	tableStopped    = "stopped"
	tableDropping   = "dropping"
	tableUncertain  = "uncertain"
)

// TableStatus is what one table is observed to do.
type TableStatus struct {
	State, Reason, Cause string
	// LagMS is -1 if unknown.
	LagMS int64
	Copy  Copy
	// RowsPerSecond and Measured are as in [Health].
	RowsPerSecond uint64
	Measured      bool
}

// Spans lists the dispatchers that are not simply streaming.
type Spans struct{ Stalled, Lagging, Skipped, Copying []fsm.DispatcherID }

func (s *Spans) add(id fsm.DispatcherID, state string) {
	switch state {
	case tableStalled:
		s.Stalled = append(s.Stalled, id)
	case tableLagging:
		s.Lagging = append(s.Lagging, id)
	case tableSkipped:
		s.Skipped = append(s.Skipped, id)
	case tableCopying:
		s.Copying = append(s.Copying, id)
	}
}

// stateOf returns the state of a span or table whose most severe finding is f.
func (e *evaluation) stateOf(f *finding) string {
	if f.reason == ReasonNotRunning && e.lastedMS(f.sinceMS) < handoverMS {
		return tableStarting
	}
	states := [stopped + 1]string{
		healthy: tableReplicated, lagging: tableLagging, skipped: tableSkipped, uncovered: tableSkipped, damaged: tableDiffers,
		copying: tableCopying,
	}
	return cmp.Or(states[f.severity], tableStalled)
}

// TableEvaluator returns a function that applies the rules of [Evaluate] to one table of the changefeed. A changefeed can have
// very many tables, so their statuses are computed on request instead of being part of every result.
func TableEvaluator(in Input, feed fsm.Changefeed) func(fsm.Table) TableStatus {
	shared := newEvaluation(in, feed)
	shared.worst, shared.concerns = finding{}, nil
	return func(table fsm.Table) TableStatus {
		e := *shared
		status := e.tableStatus(table)
		shared.byLabels = e.byLabels
		status.Reason, status.Cause = clip.Text(status.Reason, maxReason), clip.Text(status.Cause, maxTableCause)
		return status
	}
}

// maxTableCause keeps a full page of stalled tables within the size limit of a message.
const maxTableCause = 300

func (e *evaluation) tableStatus(table fsm.Table) TableStatus {
	if table.Dropping {
		return TableStatus{State: tableDropping, LagMS: -1}
	}
	if e.feed.Status != fsm.ChangefeedRunning {
		return TableStatus{State: tableStopped, Cause: "The changefeed is " + e.feed.Status.String() + ".", LagMS: -1}
	}
	e.checkReplica(table)
	e.checkCatalogs(&table)
	e.checkTable(table)
	f := e.worst
	status := TableStatus{State: e.stateOf(&f), LagMS: e.lagMS}
	switch withheld := e.withheld(); {
	case len(e.tables.Skipped) > 0 && f.severity <= damaged:
		status.State, status.LagMS = tableSkipped, -1
		f.reason, f.detail = e.tables.Skipped[0].Reason, e.tables.Skipped[0].Detail
	case status.State == tableStalled:
		status.LagMS = max(status.LagMS, e.NowMS-f.sinceMS)
	case f.severity > lagging:
	case withheld != nil:
		status.State = tableUncertain
		f.reason, f.detail = withheld.Reason, withheld.Detail
	case f.severity == lagging:
		f.detail = e.describeLag(e.slowest.lagMS)
	case e.handover:
		status.State = tableStarting
	}
	if len(e.tables.Copies) > 0 {
		status.Copy = e.tables.Copies[0]
	}
	var c concern.Concern
	c.Explain(advice.Parse(f.detail), "")
	status.Reason, status.Cause = f.reason, c.Cause
	return status
}

// withheld returns a finding because of which the source may not be sending all changes, or nil. Findings do not say which
// tables they affect.
func (e *evaluation) withheld() *concern.Concern {
	if e.inspected == nil {
		return nil
	}
	i := slices.IndexFunc(e.inspected.Findings, func(f concern.Concern) bool {
		return f.NeedsAction && f.Reason != inspection.ReasonSlotAtRisk
	})
	if i < 0 {
		return nil
	}
	return &e.inspected.Findings[i]
}
