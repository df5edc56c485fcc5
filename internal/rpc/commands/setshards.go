package commands

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// SetShards returns the change that gives a group the listed shards, and the unlisted shards that it keeps. The log thus holds only
// the difference, however long the list is. The change names no shard if there is none, and may be too large for one command.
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
	isMissing := make(map[string]bool, len(req.GetShards()))
	for _, name := range req.GetShards() {
		isMissing[name] = true
	}
	for shard := range view.Tables(group.ID) {
		isNewerThanList := req.GetSeenIndex() != 0 && shard.CreatedAt > req.GetSeenIndex()
		switch {
		case shard.Dropping:
		case isMissing[shard.Name]:
			delete(isMissing, shard.Name)
		case req.GetAllowDrop() && !isNewerThanList:
			change.Remove = append(change.Remove, shard.Name)
		default:
			kept = append(kept, shard.Name)
		}
	}
	for _, name := range req.GetShards() {
		if isMissing[name] {
			delete(isMissing, name)
			change.Add = append(change.Add, name)
		}
	}
	return change, kept, checkWholeChange(view, change)
}

// checkWholeChange finds what would otherwise reject a change after its first parts have been applied.
func checkWholeChange(view *fsm.View, change *fsm.ChangeShards) error {
	for _, name := range change.Add {
		if err := fsm.CheckShardName(name); err != nil {
			return apierror.Malformed("shards", "has an invalid name: "+err.Error())
		}
	}
	if size := len(change.Remove); size > fsm.MaxShardsPerCommand { // more likely an incomplete list than a wish
		facts := fsm.Facts{Limit: fsm.LimitShardsPerChange, Have: uint64(size), Want: fsm.MaxShardsPerCommand}
		return &apierror.RejectedError{Verdict: fsm.Verdict{Reason: fsm.LimitReached, Facts: facts}}
	}
	if v := view.RoomForShards(len(change.Add)); !v.OK() {
		return &apierror.RejectedError{Verdict: v}
	}
	return nil
}

// maxPartBytes leaves room for a command's other fields below the log's limit of 512 KiB.
const maxPartBytes = 508 << 10

// ShardParts splits a change into commands that the log accepts. The additions come first, so that an interruption drops no shard
// before all listed ones exist.
func ShardParts(change *fsm.ChangeShards) []*fsm.ChangeShards {
	part, size := &fsm.ChangeShards{Group: change.Group}, 0
	parts := []*fsm.ChangeShards{part}
	for i, name := range slices.Concat(change.Add, change.Remove) {
		encoded := protowire.SizeBytes(len(name))
		if size += encoded; size > maxPartBytes || len(part.Add)+len(part.Remove) == fsm.MaxShardsPerCommand {
			part, size = &fsm.ChangeShards{Group: change.Group}, encoded
			parts = append(parts, part)
		}
		if i < len(change.Add) {
			part.Add = append(part.Add, name)
		} else {
			part.Remove = append(part.Remove, name)
		}
	}
	return parts
}
