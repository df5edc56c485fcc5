package health

import (
	"fmt"

	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/shellword"
)

// ReasonDiffers means that a verification has found a table's replica to differ from its source.
const ReasonDiffers = inspection.ReasonDiffers

const (
	reasonIncomplete = "VERIFICATION_INCOMPLETE"
	// verificationOverdueMS is how long a scheduled verification may take, or wait for its changefeed to run.
	verificationOverdueMS = 24 * 60 * 60 * 1000
)

// checkReplica adds a finding for a table that a verification has found to differ, until a later one finds it equal. It
// also runs for a changefeed that is not running, so that pausing it does not reset the count that the alert watches.
func (e *evaluation) checkReplica(table fsm.Table) {
	if table.Difference.At == 0 || table.Dropping {
		return
	}
	e.differing++
	if !feeduri.BuiltInSink(e.feed.Sink) {
		e.reportUnverifiable(table)
		return
	}
	c := e.tableConcern(table, "differs between source and sink", "changefeed verify")
	c.Index = table.Difference.At
	c.Cause = "A verification has found rows that lag does not explain. Usually another client has written to the sink."
	c.NextStep = "List the rows with the command below, and look at some of them. Then add --repair to rewrite them."
	detail := fmt.Sprintf("table %s differs between source and sink; list the rows with: %s", c.Table, c.Command)
	e.report(finding{severity: damaged, sinceMS: table.Difference.SinceMS, reason: ReasonDiffers, detail: detail}, c)
}

func (e *evaluation) reportUnverifiable(table fsm.Table) {
	c := e.tableConcern(table, mayDiffer, "table drop")
	why := Unverifiable(e.feed.Name, refOf(table))
	c.Index, c.Cause, c.NextStep = table.Difference.At, advice.Sentence(why.Cause), advice.Sentence(why.NextStep)
	e.report(finding{severity: damaged, sinceMS: table.Difference.SinceMS, reason: inspection.ReasonUnverified, detail: why.Line()}, c)
}

// Unverifiable explains the mark that a reconciliation has put on a table of a custom sink.
func Unverifiable(changefeed string, table fsm.TableRef) advice.Message {
	feed := shellword.Quote(changefeed)
	return advice.Sayf("table %s may differ from its source", table).
		Because("the source has crashed or was restored, or the table may have changed without a logged schema change, and Weir cannot read a custom sink").
		Next("save the rows that only the sink has, run weir table drop %[1]s --table %[2]s, remove the table at the sink, and run weir table add "+
			"%[1]s --table %[2]s; or accept all tables as they are with weir changefeed update %[1]s --verify-every 0", feed, shellword.Quote(table.String()))
}

// checkSchedule warns if the scheduled verifications leave a part of the replica unchecked.
func (e *evaluation) checkSchedule() {
	v := e.feed.Verification
	c := concern.Concern{Reason: reasonIncomplete}
	switch {
	case v.EveryMS == 0:
		return
	case v.NotCompared > 0:
		c.SinceMS = v.FinishedMS
		c.Cause = fmt.Sprintf("Its last verification could not compare %d of its tables.", v.NotCompared)
	case e.NowMS-v.DueMS() > verificationOverdueMS:
		c.SinceMS = v.DueMS()
		c.Cause = "Its scheduled verification is more than a day overdue."
	default:
		return
	}
	c.Summary = e.summary("is not fully verified")
	c.NextStep = "Verify it with the command below, which gives the reason for each table that it cannot compare."
	c.Command = e.command("changefeed verify")
	e.list(c)
}
