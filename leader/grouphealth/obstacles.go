package grouphealth

import (
	"fmt"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
)

// A group may tolerate a failing shard, and a shard that a user has parked is no problem by itself. But barriers and the watermark need
// every shard, so either one ends them for the whole group. This file reports that, in a group that uses them.

// ReasonWatermarkHeld is the reason code of shards that keep their group's watermark from rising, because they report no number.
const ReasonWatermarkHeld = "WATERMARK_HELD"

// numberPatience is for how long a group may lack some shard's number.
const numberPatience = 10 * time.Second

// obstacleProblems are those during which the other shards work.
func (e *Evaluator) obstacleProblems(c *census) (found []problem) {
	if f, blocked := e.blockedBarriers(c); blocked {
		found = append(found, problem{f, longPatienceMS})
	}
	if f, held := e.heldWatermark(c); held {
		found = append(found, problem{f, longPatienceMS})
	}
	return found
}

// heldWatermark also covers shards that start in turn, none of which lacks its number for long. While no shard works, another finding
// has the real problem.
func (e *Evaluator) heldWatermark(c *census) (concern.Concern, bool) {
	f := concern.Concern{Reason: ReasonWatermarkHeld, Summary: fmt.Sprintf("The watermark of group %s cannot rise.", e.group.Name)}
	var cause string
	switch parked := &c.anyParked; {
	case e.group.Watermark.TS == 0:
		return concern.Concern{}, false
	case parked.count > 0:
		cause = fmt.Sprintf("shard %s is parked, and the watermark never passes a shard", parked.table.Name)
		f.Shard, f.SinceMS = parked.table.Name, parked.sinceMS
		f.NextStep, f.Command = e.unparkAdvice(), "weir group resume "+fsm.GroupArguments(e.group.Name, f.Shard)
	case e.LacksNumberFor >= numberPatience && c.working > 0:
		cause, f.SinceMS = "there is always a shard that does not run, or has reported no number since it started", e.before(e.LacksNumberFor)
		f.NextStep, f.Command = "Look up that shard. Let each handler report a number as soon as it starts.", "weir group watermark "+e.group.Name
	default:
		return concern.Concern{}, false
	}
	f.Cause, f.Detail = advice.Sentence(cause), "the watermark cannot rise: "+cause
	return f, true
}

func (e *Evaluator) unparkAdvice() string {
	if e.group.Group.Kind == fsm.GroupNamed {
		return "Resume the shard when it can run, or drop it."
	}
	return "Resume the shard when it can run."
}

// blockedBarriers says why a request for a barrier would be rejected. While no shard works, another finding has the real problem.
func (e *Evaluator) blockedBarriers(c *census) (concern.Concern, bool) {
	if usesBarriers := e.group.Chain.TS > 0 || e.group.HasAction; !usesBarriers || c.working == 0 {
		return concern.Concern{}, false
	}
	v := e.View.RequestObstacle(&e.group.Changefeed)
	if v.OK() && c.obstructing.count > 0 && e.meta.Level >= fsm.Level9 {
		v.Reason, v.Facts.Table = fsm.ShardFailing, c.obstructing.table.Name
	}
	f := concern.Concern{
		Reason: ReasonBarrierBlocked, Shard: v.Facts.Table, SinceMS: e.WallMS,
		Summary: fmt.Sprintf("Group %s cannot have barriers.", e.group.Name), Command: "weir group get " + e.group.Name,
	}
	var cause string
	switch shard := fsm.GroupArguments(e.group.Name, f.Shard); {
	case v.Reason == fsm.ShardParked:
		cause, f.NextStep = "shard "+f.Shard+" is parked, and a barrier needs every shard", e.unparkAdvice()
		f.SinceMS, f.Command = c.anyParked.sinceMS, "weir group resume "+shard
	case v.Reason == fsm.ShardFailing:
		cause, f.NextStep = "shard "+f.Shard+" keeps failing, and a barrier needs every shard", "Fix that shard's error. Parking it does not help."
		f.Command = "weir group explain " + shard
	case v.Reason == fsm.ShardUnowned:
		cause, f.NextStep = "shard "+f.Shard+" has no owner, and a barrier needs every shard", "Start a worker that can take that shard."
		f.Command = "weir group explain " + shard
	case v.Reason != fsm.BarrierUnsupported:
		return concern.Concern{}, false
	case v.Facts.Node != "":
		cause, f.NextStep = fmt.Sprintf("worker %s does not support barriers", v.Facts.Node), "Restart that worker with a current library, or stop it."
	case c.shards > fsm.MaxBarrierShards:
		cause, f.NextStep = v.Facts.Detail, "Move some of its shards to another group."
	default:
		cause = v.Facts.Detail
		f.NextStep = "Start a worker that has the action. If it was removed on purpose, run: weir group update " + e.group.Name + " --clear-action"
	}
	f.Cause, f.Detail = advice.Sentence(cause), "barriers are rejected: "+cause
	return f, true
}

// obstructsBarriers also holds during a shard's brief retries, so that the finding does not come and go with them.
func (e *Evaluator) obstructsBarriers(row fsm.Dispatcher) bool {
	return row.Failures >= fsm.ObstructingFailures && isFailing(e.View, row)
}
