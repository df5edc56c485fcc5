package commands

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// groupCommandOf is [Of] for the requests about groups. It passes any other request on to nodeCommandOf. A server of an earlier
// release cannot decode these commands, so they must be rejected before they reach the log.
func groupCommandOf(view *fsm.View, req Request) (command fsm.Command, err error) {
	switch r := req.(type) {
	case *weirv1.CreateGroupRequest:
		create := &fsm.CreateGroup{Name: r.GetName(), Count: r.GetCount(), Shards: r.GetShards(), MaxPerWorker: r.GetMaxShardsPerWorker()}
		create.Placement, err = placementRules(view, "placement", r.GetPlacement())
		create.Protected = r.GetProtected()
		err = cmp.Or(err, checkGroupSettings(view, create.MaxPerWorker, create.Protected))
		command = create
	case *weirv1.UpdateGroupRequest:
		command, err = updateGroup(view, r)
	case *weirv1.ChangeShardsRequest:
		command = &fsm.ChangeShards{Group: r.GetGroup(), Add: r.GetAdd(), Remove: r.GetRemove(), Park: r.GetPark()}
		if len(r.GetPark()) > 0 {
			err = requireLevel(view, fsm.Level7)
		}
	case *weirv1.ResizeGroupRequest:
		auto := r.GetAutoResize()
		command, err = &fsm.ResizeGroup{Name: r.GetName(), Count: r.GetCount(), Auto: fsm.AutoResize{
			MinCount: auto.GetMinCount(), MaxCount: auto.GetMaxCount(), SplitRate: auto.GetSplitLoad(), MergeRate: auto.GetMergeLoad(),
		}}, requireLevel(view, fsm.Level5)
	case *weirv1.ReshardRequest:
		reshard := &fsm.Reshard{Count: r.GetCount()}
		for _, id := range r.GetDispatchers() {
			reshard.Sources = append(reshard.Sources, fsm.DispatcherID(id))
		}
		command, err = reshard, requireLevel(view, fsm.Level5)
	case *weirv1.PauseGroupRequest:
		command = &fsm.PauseGroup{Name: r.GetName()}
	case *weirv1.ResumeGroupRequest:
		command = &fsm.ResumeGroup{Name: r.GetName(), Shards: r.GetShards()}
	case *weirv1.RemoveGroupRequest:
		command = &fsm.RemoveGroup{Name: r.GetName()}
	default:
		return nodeCommandOf(view, req)
	}
	if err != nil {
		return nil, err
	}
	return command, requireLevel4(view)
}

// updateGroup keeps the settings that a request leaves alone, because the command replaces them all. A client of an earlier release
// does not know the later settings, and must not remove them.
func updateGroup(view *fsm.View, req *weirv1.UpdateGroupRequest) (_ fsm.Command, err error) {
	group, _ := view.Group(req.GetName())
	update := &fsm.UpdateGroup{Name: req.GetName(), Placement: group.Placement, MaxPerWorker: group.MaxPerWorker, Protected: group.Protected}
	named := req.GetUpdateFields()
	rules := slices.DeleteFunc(slices.Clone(named), func(field string) bool { return field == "max_shards_per_worker" || field == "protected" })
	if slices.Contains(named, "protected") || (len(named) == 0 && req.GetProtected()) {
		update.Protected = req.GetProtected()
	}
	if slices.Contains(named, "max_shards_per_worker") || (len(named) == 0 && req.GetMaxShardsPerWorker() != 0) {
		update.MaxPerWorker = req.GetMaxShardsPerWorker()
	}
	if len(rules) > 0 || len(named) == 0 {
		update.Placement, err = mergedRules(view, group.Placement, "placement", req.GetPlacement(), rules)
	}
	return update, cmp.Or(err, checkGroupSettings(view, update.MaxPerWorker, update.Protected))
}

func checkGroupSettings(view *fsm.View, maxPerWorker uint32, protected bool) error {
	switch {
	case protected:
		return requireLevel(view, fsm.Level6)
	case maxPerWorker != 0:
		return requireLevel(view, fsm.Level5)
	default:
		return nil
	}
}
