package commands

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// SetShards returns the command that gives a group the listed shards, and the unlisted shards that it keeps. The log thus holds only
// the difference, however long the list is. The command names no shard if there is none.
func SetShards(view *fsm.View, req *weirv1.SetShardsRequest) (change *fsm.ChangeShards, kept []string, err error) {
	group, exists := view.Group(req.GetGroup())
	facts := fsm.Facts{Changefeed: group.Name, ChangefeedID: group.ID}
	switch {
	case !exists:
		return nil, nil, apierror.UnknownGroup(view, req.GetGroup())
	case group.Status == fsm.ChangefeedIsRemoving:
		return nil, nil, &apierror.RejectedError{Verdict: fsm.Verdict{Reason: fsm.GroupRemoving, Facts: facts}}
	case group.Group.Kind != fsm.GroupNamed:
		return nil, nil, apierror.Malformed("group", "has a count, not named shards")
	}
	change = &fsm.ChangeShards{Group: group.Name}
	listed := make(map[string]bool, len(req.GetShards()))
	for _, name := range req.GetShards() {
		if _, exists := view.TableNamed(group, "", name); !exists && !listed[name] {
			change.Add = append(change.Add, name)
		}
		listed[name] = true
	}
	for shard := range view.Tables(group.ID) {
		isNewerThanList := req.GetSeenIndex() != 0 && shard.CreatedAt > req.GetSeenIndex()
		switch {
		case shard.Dropping || listed[shard.Name]:
		case req.GetAllowDrop() && !isNewerThanList:
			change.Remove = append(change.Remove, shard.Name)
		default:
			kept = append(kept, shard.Name)
		}
	}
	if size := len(change.Add) + len(change.Remove); size > fsm.MaxShardsPerCommand {
		facts = fsm.Facts{Limit: fsm.LimitShardsPerChange, Have: uint64(size), Want: fsm.MaxShardsPerCommand}
		return nil, nil, &apierror.RejectedError{Verdict: fsm.Verdict{Reason: fsm.LimitReached, Facts: facts}}
	}
	return change, kept, nil
}
