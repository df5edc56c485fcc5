package dispatcher

import (
	"context"
	"time"
)

// A worker reads its gaps when it opens the source, and after each schema change that it waits at. Normally nothing else opens
// a gap. The exception is a table that was added to a running changefeed: the trigger may still have to write a schema change
// from before that time, at which the table's dispatcher does not wait. Below feature level 4, or if the trigger runs on an
// agent of release 0.2.0 or earlier, that change resets the replica. The worker therefore also looks for gaps periodically,
// so that such a gap is copied and shows in the changefeed's health.

const gapCheckPeriod = 15 * time.Second

// gapCheckDue returns a channel that fires when checkForGaps should run. It is nil for a worker that cannot have gaps.
func (c *spanCopy) gapCheckDue() <-chan time.Time {
	if c.tracker == nil || c.work.Trigger {
		return nil
	}
	if c.gapTimer == nil {
		c.gapTimer = c.node.cfg.Timers.NewTimer(gapCheckPeriod)
	}
	return c.gapTimer.C()
}

// checkForGaps reopens the source if the span has a gap although the worker is neither copying nor skipping it.
func (r *replicator) checkForGaps(soft context.Context) *exitStatus {
	r.copy.gapTimer.Reset(gapCheckPeriod)
	r.copy.staging.due = true
	if _, copying := r.activity.copyTime(r.node.elapsed()); copying || SkipOf(r.copy.gaps) != nil {
		return nil
	}
	// A failure must not hold up the rows or count against the placement: the next check repeats this one.
	ctx, cancel := context.WithTimeout(soft, gapCheckPeriod)
	defer cancel()
	gaps, err := r.copy.tracker.Gaps(ctx)
	if err != nil {
		r.log.Debug("cannot read the sink's gaps", "error", err)
		return nil
	}
	if len(r.copy.noteStaging(gaps)) == 0 {
		return nil
	}
	r.log.Warn("the sink has a gap that this dispatcher did not know of", "table", r.table().table.String())
	return r.source.reopen(soft)
}
