package commands

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// groupCommandOf is [Of] for the requests about groups. It passes any other request on to nodeCommandOf. A server of an earlier
// release cannot decode these commands, so they must be rejected before they reach the log.
func groupCommandOf(view *fsm.View, req Request) (command fsm.Command, err error) {
	switch r := req.(type) {
	case *weirv1.CreateGroupRequest:
		create := &fsm.CreateGroup{Name: r.GetName(), Count: r.GetCount(), Shards: r.GetShards()}
		create.Placement, err = placementRules(view, "placement", r.GetPlacement())
		command = create
	case *weirv1.UpdateGroupRequest:
		group, _ := view.Group(r.GetName())
		update := &fsm.UpdateGroup{Name: r.GetName()}
		update.Placement, err = mergedRules(view, group.Placement, "placement", r.GetPlacement(), r.GetUpdateFields())
		command = update
	case *weirv1.ChangeShardsRequest:
		command = &fsm.ChangeShards{Group: r.GetGroup(), Add: r.GetAdd(), Remove: r.GetRemove()}
	case *weirv1.PauseGroupRequest:
		command = &fsm.PauseGroup{Name: r.GetName()}
	case *weirv1.ResumeGroupRequest:
		command = &fsm.ResumeGroup{Name: r.GetName(), Shards: r.GetShards()}
	case *weirv1.RemoveGroupRequest:
		command = &fsm.RemoveGroup{Name: r.GetName()}
	default:
		return nodeCommandOf(req)
	}
	if err != nil {
		return nil, err
	}
	return command, requireLevel4(view)
}
