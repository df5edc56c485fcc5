package health

import (
	"cmp"
	"fmt"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
)

// reasonRolledBack is the failure of a changefeed whose sink proves that the servers have lost state.
const reasonRolledBack = "CLUSTER_ROLLED_BACK"

// checkStatus describes a changefeed that is not running.
func (e *evaluation) checkStatus() {
	f := finding{severity: stopped, sinceMS: e.NowMS}
	// The state has no time for the status change, but the change stops the trigger.
	if trigger, ok := e.View.Dispatcher(e.feed.Trigger); ok && trigger.Phase != fsm.Running {
		f.sinceMS = e.wall(trigger.PhaseMS)
	}
	switch e.feed.Status {
	case fsm.ChangefeedIsFailed:
		e.checkFailed(f)
	case fsm.ChangefeedIsPaused:
		e.checkPaused(f)
	case fsm.ChangefeedIsRemoving:
		e.checkRemoving(f)
	case fsm.ChangefeedIsCreating:
		e.checkCreating(f)
	case fsm.ChangefeedRunning:
	}
}

func (e *evaluation) checkFailed(f finding) {
	f.reason, f.detail = cmp.Or(e.feed.Reason, fsm.ChangefeedFailed.String()), e.feed.Detail
	c := concern.Concern{
		Reason: f.reason, NeedsAction: true, Index: e.feed.StatusAt, Dispatcher: e.feed.FailedBy, Command: e.command("changefeed resume"),
		Summary: e.summary("has failed, and replicates nothing"),
	}
	c.Explain(advice.Parse(fsm.DisplayText(f.detail)), "Correct that error.")
	switch {
	case e.inspected.Loss() != nil || inspection.NeedsNewCopy(f.reason):
		c.NextStep = recopyStep
		c.Command += " --recopy"
	case f.reason == reasonRolledBack:
		c.NextStep = "Recover the cluster from one server's data directory, then resume the changefeed."
		c.Command = "weir server restore --help"
	default:
		c.Then("The command below then resumes the changefeed.")
	}
	e.report(f, c)
}

func (e *evaluation) checkPaused(f finding) {
	f.reason, f.detail = ReasonPaused, "continue with: "+e.command("changefeed resume")
	if loss := e.inspected.Loss(); loss != nil { // the loss has its own concern
		f.detail = "the changefeed cannot be resumed without --recopy, because of " + loss.Reason
		e.add(f)
		return
	}
	c := concern.Concern{
		Index: e.feed.StatusAt, Command: e.command("changefeed resume"),
		Summary:  e.summary("was paused by " + cmp.Or(e.feed.StatusBy, "an unnamed requester")),
		NextStep: "Resume it, or remove it if it is no longer needed. Its source has to keep all changes meanwhile.",
	}
	e.report(f, c)
}

func (e *evaluation) checkRemoving(f finding) {
	f.reason, f.detail = ReasonRemoving, "the changefeed is being removed"
	cleaning := e.View.AwaitsCleanup(e.feed)
	if cleaning {
		f.detail = "an agent is dropping the replication slot"
	}
	if !cleaning || e.feed.Reason == "" {
		e.add(f)
		return
	}
	c := concern.Concern{
		NeedsAction: true, Command: e.command("changefeed remove") + " --keep-slot",
		Summary: e.summary("cannot drop its replication slot, which still retains WAL"),
	}
	c.Explain(advice.Parse(e.feed.Detail), "Restore the agents' access to the source.")
	c.Then("Run the command below only if the source is gone for good.")
	f.severity, f.reason = failing, ReasonCleanupFailed
	f.detail = fmt.Sprintf("the replication slot could not be dropped: %s: %s; if the source is gone for good, run: %s",
		e.feed.Reason, e.feed.Detail, c.Command)
	e.report(f, c)
}

func (e *evaluation) checkCreating(f finding) {
	f.severity, f.reason = notRunning, ReasonCreating
	f.detail = "an agent is creating the replication slot, which waits for the transactions that are open at the source"
	if e.Previous.Reason == ReasonCreating {
		f.sinceMS = e.Previous.SinceMS
	}
	if e.lastedMS(f.sinceMS) < handoverMS { // every creation takes a moment
		e.add(f)
		return
	}
	c := concern.Concern{
		NeedsAction: e.lastedMS(f.sinceMS) >= patienceMS,
		Summary:     e.summary("is still being created"),
	}
	c.Explain(f.message(), "End the long transactions at the source, or remove the changefeed.")
	e.report(f, c)
}
