package grouphealth

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
)

// The shards work whether or not checkpoints complete, so nothing else shows that their results are no longer published.

// ReasonCheckpointOverdue is the reason code of a group whose checkpoints do not complete.
const ReasonCheckpointOverdue = "CHECKPOINT_OVERDUE"

// checkpointPatienceMS is how long a checkpoint may take, unless the group's interval is longer.
const checkpointPatienceMS = briefBarrierMS

// overdueSinceMS returns from when on a running group lacks a checkpoint. It returns false if none is expected.
func (e *Evaluator) overdueSinceMS() (uint64, bool) {
	c := &e.group.Checkpoints
	if e.group.Status != fsm.ChangefeedRunning {
		return 0, false
	}
	if every := c.Interval.EveryMS; every != 0 {
		return max(c.FreshMS, e.group.ResumedMS) + every + max(every, checkpointPatienceMS), true
	}
	b, _ := e.View.OpenGroupBarrier(e.group.ID)
	return max(b.OpenedMS, e.group.ResumedMS) + checkpointPatienceMS, b.Checkpoint
}

// checkpointOverdueMS returns for how long a checkpoint has been overdue, or 0.
func (e *Evaluator) checkpointOverdueMS() uint64 {
	if since, isExpected := e.overdueSinceMS(); isExpected && since < e.meta.TimeMS {
		return e.meta.TimeMS - since
	}
	return 0
}

func (e *Evaluator) checkpointProblems() []problem {
	overdueMS := e.checkpointOverdueMS()
	if overdueMS == 0 {
		return nil
	}
	f := concern.Concern{
		Reason: ReasonCheckpointOverdue, SinceMS: e.wall(e.meta.TimeMS - overdueMS),
		Summary: fmt.Sprintf("A checkpoint of group %s is overdue.", e.group.Name), Command: "weir group barriers " + e.group.Name,
	}
	var cause string
	cause, f.NextStep, f.Shard = e.whyOverdue()
	f.Cause, f.Detail = advice.Sentence(cause), "a checkpoint is overdue: "+cause
	return []problem{{f, longPatienceMS}}
}

func (e *Evaluator) whyOverdue() (cause, nextStep, shard string) {
	b, isOpen := e.View.OpenGroupBarrier(e.group.ID)
	if !isOpen {
		if v := e.View.CheckpointObstacle(&e.group.Changefeed); !v.OK() {
			summary, _, next := v.Explain()
			return "none can open: " + strings.TrimSuffix(summary, "."), advice.Sentence(next), v.Facts.Table
		}
		return "the latest ones have not completed", "Look up why they were canceled.", ""
	}
	w := e.WaitOf(b)
	cause = fmt.Sprintf("%s waits for %s", b.Name, w.For)
	switch {
	case w.Actor != nil && w.Actor.Failure != "":
		return cause, "Correct that error; the action is retried meanwhile.", w.Actor.Shard
	case w.Actor != nil:
		return cause, "Read that worker's log. To give it up, run: weir group barrier --cancel --force " + fsm.GroupArguments(e.group.Name, b.Name), w.Actor.Shard
	case len(w.Missing) > 0:
		return cause, "Find out what keeps that shard.", w.Missing[0].Shard
	default:
		return cause, "Start a worker that has the action, and that can take a shard.", ""
	}
}

// failsBeside reports whether a stall is only that of a checkpoint's action, which holds no handler.
func (e *Evaluator) failsBeside(stallReason string) bool {
	if stallReason != ReasonBarrierActionFailed {
		return false
	}
	b, _ := e.View.GroupBarrier(e.group.BarrierKey(e.group.Chain.TS))
	return b.Checkpoint
}
