package grouphealth

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/errorcodes"
)

// ReasonFlushFailed is both a concern and the reason with which a service reports the end of such a shard.
const ReasonFlushFailed = "FLUSH_FAILED"

// ReasonShardSaving is both a concern and the stall of a service's shard that stops only once it has saved its state.
const ReasonShardSaving = "SHARD_SAVING"

// flushRecords limits the ended placements that are searched.
const flushRecords = 1_024

// unsavedState reports state that is in danger, or lost. It comes first, and whatever else is said of the group: the workers of a paused,
// parked or removed shard look safe to kill.
func (e *Evaluator) unsavedState() (all []concern.Concern) {
	if f, found := e.savingShards(); found {
		all = append(all, e.escalate(f, patienceMS))
	}
	if f, found := e.failedFlush(); found {
		all = append(all, e.escalate(f, 0))
	}
	return all
}

// savingShards reads only the placements of a service's workers, which include the shards that are being dropped.
func (e *Evaluator) savingShards() (concern.Concern, bool) {
	var saving tally
	var detail string
	for _, w := range e.workers {
		if !w.Receipts || !w.heard() {
			continue
		}
		for row := range e.View.DispatchersOn(w.Incarnation) {
			report := e.reportOf(row)
			if report.StallReason != ReasonShardSaving {
				continue
			}
			t, _ := e.View.ShardOf(row.ID)
			saving.add(t, row, e.before(time.Duration(report.StateAgeMS)*time.Millisecond))
			if saving.row.ID == row.ID {
				detail = fmt.Sprintf("shard %s is on worker %s: %s", t.Name, w.Name, fsm.DisplayText(report.StallDetail))
			}
		}
	}
	return concern.Concern{
		Reason: ReasonShardSaving, SinceMS: saving.sinceMS, Shard: saving.table.Name,
		Summary: fmt.Sprintf("Group %s has state that is not saved yet, in %d of its shards that have to stop.", e.group.Name, saving.count),
		Detail:  fmt.Sprintf("shards that wait to save: %d; %s", saving.count, detail), Cause: advice.Sentence(detail),
		NextStep: errorcodes.Explain(ReasonShardSaving, advice.Message{}).NextStep, Command: "weir group shards " + e.group.Name,
	}, saving.count > 0
}

// losses describes the shards whose ownership has ended before their state was saved.
type losses struct {
	count   uint64
	sinceMS int64
	latest  string
}

// recordedLosses reads the final reports, which outlast their worker.
func (e *Evaluator) recordedLosses() (l losses) {
	read := 0
	for r := range e.View.RecentPlacementsOf(e.group.ID) { // the latest first
		read++
		if read > flushRecords || e.meta.TimeMS-r.EndedMS >= longPatienceMS {
			break
		}
		if r.Reason == ReasonFlushFailed {
			l.count, l.sinceMS = l.count+1, e.wall(r.EndedMS)
			l.latest = cmp.Or(l.latest, fmt.Sprintf("worker %s: %s", r.Node, fsm.DisplayText(r.Detail)))
		}
	}
	return l
}

// announcedLosses reads the heartbeats, which also have the losses of a worker that has expired since.
func (e *Evaluator) announcedLosses() (l losses) {
	var youngest, oldest int64
	for _, w := range e.workers {
		lost := &w.LostState
		if lost.StallReason != ReasonFlushFailed {
			continue
		}
		if l.count == 0 || lost.StateAgeMS < youngest {
			youngest, l.latest = lost.StateAgeMS, fmt.Sprintf("worker %s: %s", w.Name, fsm.DisplayText(lost.StallDetail))
		}
		l.count, oldest = l.count+lost.Rows, max(oldest, lost.StateAgeMS)
	}
	l.sinceMS = e.before(time.Duration(oldest) * time.Millisecond)
	return l
}

// failedFlush reports lost state. The shards' successors work, so nothing else would show it. Several shards usually fail together, and
// the numbers in the latest one's message must not pass for the whole loss. The two sources overlap, so the larger one counts.
func (e *Evaluator) failedFlush() (concern.Concern, bool) {
	l := e.recordedLosses()
	if announced := e.announcedLosses(); announced.count > l.count {
		l = announced
	}
	if l.count == 0 {
		return concern.Concern{}, false
	}
	f := concern.Concern{
		Reason: ReasonFlushFailed, NeedsAction: true, SinceMS: l.sinceMS,
		Summary: fmt.Sprintf("Group %s has lost state that a shard held only in memory.", e.group.Name),
		Detail:  "state was lost on " + l.latest, Cause: "On " + l.latest + ".", Command: "weir group get " + e.group.Name,
		NextStep: "Check the data of the shards that the workers' logs name. This report ends ten minutes after the last loss.",
	}
	if l.count > 1 {
		f.Summary = fmt.Sprintf("Group %s has lost state that its shards held only in memory, in at least %d stops.", e.group.Name, l.count)
		f.Detail = fmt.Sprintf("state was lost in at least %d stops; the latest was on %s", l.count, l.latest)
		f.Cause = "The latest was on " + l.latest + "."
	}
	return f, true
}
