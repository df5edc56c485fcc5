package leader

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/fsm"
)

// checkpointPoll is how often the leader looks for groups whose interval has passed. It is also the least gap that the leader leaves
// after a barrier, in which a waiting request or a barrier in a stream gets its turn; see fsm/group_checkpoint.go.
const checkpointPoll = 200 * time.Millisecond

func (r *leaderTerm) checkpointLoop(ctx context.Context) error {
	var idle map[fsm.ChangefeedID]fsm.Position
	return r.every(ctx, checkpointPoll, func(ctx context.Context) error {
		idle = r.openCheckpoints(ctx, idle)
		return nil
	})
}

// openCheckpoints returns the newest barrier of each group that has an interval and no open barrier. It takes its previous result.
func (r *leaderTerm) openCheckpoints(ctx context.Context, wasIdle map[fsm.ChangefeedID]fsm.Position) map[fsm.ChangefeedID]fsm.Position {
	view := r.fresh()
	if !r.owns(view) {
		return nil
	}
	// The log gets the pending time before these commands.
	nowMS := view.Meta().TimeMS + uint64(time.Duration(r.logTime.pending.Load()).Milliseconds())
	idle := map[fsm.ChangefeedID]fsm.Position{}
	var commands []fsm.Command
	for group := range view.Groups() {
		if group.Checkpoints.Interval.EveryMS == 0 {
			continue
		}
		if _, open := view.OpenGroupBarrier(group.ID); open {
			continue
		}
		idle[group.ID] = group.Chain
		if chain, found := wasIdle[group.ID]; found && chain == group.Chain && view.CheckpointDue(&group.Changefeed, nowMS) {
			commands = append(commands, &fsm.RequestBarrier{Group: group.Name, Due: true})
		}
	}
	for batch := range slices.Chunk(commands, perProposal) {
		if _, err := r.propose(ctx, byLeader, batch...); err != nil {
			r.log.Debug("checkpoints not opened; will retry", "error", err)
			break
		}
		r.kick()
	}
	return idle
}
