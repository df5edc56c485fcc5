package grouphealth

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/leader/policy/warmup"
)

// failingWarmUps reports the first recent failure of a warm-up. A single crash is left out, because a worker can be lost at any time.
func (e *Evaluator) failingWarmUps() (concern.Concern, bool) {
	for f := range e.View.WarmUpFailures(e.group.ID) {
		if warmup.Recent(e.View, &f) && (f.Reason != fsm.WarmUpCrashed || f.Attempts > 1) && !e.hasOutlivedWorker(&f) {
			return e.describeWarmUp(&f), true
		}
	}
	return concern.Concern{}, false
}

// departedMS is how long a failed move is reported if its destination has gone.
const departedMS = 45_000

// hasOutlivedWorker reports whether a move has failed on a worker that has since been removed, as in a rollback. The shard may never
// have to move again, so no success would end the concern.
func (e *Evaluator) hasOutlivedWorker(f *fsm.WarmUpFailure) bool {
	worker, known := e.View.Node(f.Node)
	return f.Shard != 0 && (!known || worker.Status != fsm.NodeStatusLive) && e.View.Meta().TimeMS >= f.AtMS+departedMS
}

func (e *Evaluator) describeWarmUp(f *fsm.WarmUpFailure) concern.Concern {
	blocked, next := "split or merge its shards", " To give up, resize the group to its earlier count."
	switch {
	case f.Worker != 0:
		blocked, next = "move shards to worker "+string(f.Node), ""
	case f.Shard != 0:
		blocked, next = "move shard "+f.Work, ""
	}
	remedy := "Fix that cause."
	if f.Reason == fsm.WarmUpTimedOut {
		remedy = "Read that worker's log. If the warm-up is only slow, raise its timeout."
	}
	detail := fsm.DisplayText(f.Detail)
	return concern.Concern{
		Reason: ReasonWarmUpFailing, SinceMS: e.wall(f.AtMS), Command: "weir group resume " + e.group.Name,
		Summary:  fmt.Sprintf("Group %s cannot %s, because a warm-up fails.", e.group.Name, blocked),
		Cause:    fmt.Sprintf("Worker %s could not warm up for shard %s: %s", f.Node, f.Work, endSentence(detail)),
		Detail:   joinPresent(fmt.Sprintf("failed warm-ups in a row: %d; the latest was for shard %s on %s", f.Attempts, f.Work, f.Node), f.Reason, detail),
		NextStep: remedy + next + " Weir retries with backoff, or at once if you resume the group.",
	}
}
