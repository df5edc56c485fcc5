package grouphealth

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

// waitingResize reports a resize that has stopped advancing. The old shards work meanwhile, so no other finding need exist.
func (e *Evaluator) waitingResize() (concern.Concern, bool) {
	r := e.group.Resizing
	if r.Left == 0 || e.group.Status != fsm.ChangefeedRunning || e.meta.TimeMS-r.ChangedMS < patienceMS {
		return concern.Concern{}, false
	}
	f := concern.Concern{
		Reason: ReasonResizeWaiting, SinceMS: e.wall(r.ChangedMS), Command: "weir group shards " + e.group.Name,
		Summary: fmt.Sprintf("The resize of group %s to %d shards is not advancing.", e.group.Name, r.Count),
		Detail:  fmt.Sprintf("the resize to %d shards is not advancing; shards left to replace: %d", r.Count, r.Left),
		Cause:   "The workers have no room for the new shards, or those do not finish warming up.",
		NextStep: "Start more workers, raise the limit of shards per worker, or read the workers' logs. " +
			"To give up, resize the group to its earlier count.",
	}
	for shard, row := range e.View.Shards(e.group.ID) {
		if e.group.KeysOf(&shard.Table).Count == r.Count {
			continue
		}
		if _, pinned := e.View.Pin(row.ID); pinned {
			f.Shard, f.Cause = shard.Name, "Shard "+shard.Name+" is pinned, and merges only with shards that are pinned to the same worker."
			f.NextStep, f.Command = "Unpin it.", "weir group unpin "+fsm.GroupArguments(e.group.Name, shard.Name)
		}
		if shard.IsParkedOnRequest() {
			f.Shard, f.Cause = shard.Name, "Shard "+shard.Name+" was parked, and is not split or merged until it is resumed."
			f.NextStep, f.Command = "Resume it when it should run again.", "weir group resume "+fsm.GroupArguments(e.group.Name, shard.Name)
			break
		}
		if !e.Working(row) || row.Failures > 1 {
			f.Shard, f.Cause = shard.Name, "Shard "+shard.Name+" does not work reliably, and only working shards are split or merged."
			f.NextStep = "Fix that shard, or pause the group and repeat the resize."
			if earlier := shard.Descent.Predecessors.Of(e.group.KeysOf(&shard.Table)); len(earlier) > 0 {
				f.NextStep += fmt.Sprintf(" A resize back to %d shards also replaces it.", earlier[0].Count)
			}
			f.Command = "weir group explain " + fsm.GroupArguments(e.group.Name, shard.Name)
			break
		}
	}
	return f, true
}
