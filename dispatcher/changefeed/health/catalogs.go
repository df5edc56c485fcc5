package health

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/clip"
	"github.com/weir-project/weir/internal/base/concern"
)

const mayDiffer = "may differ from its source"

// checkCatalogs lists the differences that reconciliations could not repair. If only is set, it lists those of that table.
func (e *evaluation) checkCatalogs(only *fsm.Table) {
	// A source that has lost changes may lack a table whose replica has the only copy of its rows, so nobody may be told to drop that.
	failedAtSource := e.feed.Status == fsm.ChangefeedIsFailed && inspection.NeedsNewCopy(e.feed.Reason)
	if failedAtSource || e.feed.Status == fsm.ChangefeedIsRemoving {
		return
	}
	for _, f := range e.Differences {
		if only != nil && f.Table != refOf(*only) {
			continue
		}
		c := e.differenceConcern(&f)
		detail := f.Detail
		if f.Reason != inspection.ReasonNotReconciled {
			detail = fmt.Sprintf("table %s: %s", f.Table, f.Detail)
		}
		e.add(finding{severity: damaged, sinceMS: f.SinceMS, reason: f.Reason, detail: detail})
		// The table's dispatcher may have found the same.
		if !slices.ContainsFunc(e.concerns, func(other concern.Concern) bool { return other.Reason == c.Reason && other.Subject == c.Subject }) {
			e.list(c)
		}
	}
}

func (e *evaluation) differenceConcern(f *concern.Concern) concern.Concern {
	c := concern.Concern{
		Command: e.command("changefeed check"),
		Summary: e.summary("cannot be compared with the catalogs of its source and sink"),
	}
	if f.Reason != inspection.ReasonNotReconciled {
		predicates := map[string]string{
			inspection.ReasonNotReplicated: "is not replicated", inspection.ReasonLeftOver: "is left over at the sink",
			inspection.ReasonUnverified: mayDiffer, "CHANGE_UNDETECTED": mayDiffer, "SINK_DENIED": mayDiffer,
		}
		c = e.tableConcern(fsm.Table{Schema: f.Table.Schema, Name: f.Table.Name}, cmp.Or(predicates[f.Reason], "differs from its source"), "")
		c.Command, c.Statement = f.Command, f.Statement
	}
	c.Reason, c.SinceMS, c.NeedsAction = f.Reason, f.SinceMS, f.NeedsAction
	c.Cause, c.NextStep = advice.Sentence(clip.Text(f.Detail, maxDetail)), f.NextStep
	return c
}
