package commands

import (
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// groupCommandOf is [Of] for the requests about groups. It passes any other request on to nodeCommandOf.
func groupCommandOf(view *fsm.View, req Request) (fsm.Command, error) {
	switch r := req.(type) {
	case *weirv1.CreateGroupRequest:
		return createGroup(view, r)
	case *weirv1.UpdateGroupRequest:
		return updateGroup(view, r)
	case *weirv1.ChangeShardsRequest:
		return &fsm.ChangeShards{Group: r.GetGroup(), Add: r.GetAdd(), Remove: r.GetRemove(), Park: r.GetPark(), SeenIndex: r.GetSeenIndex()}, nil
	case *weirv1.ResizeGroupRequest:
		auto := r.GetAutoResize()
		return &fsm.ResizeGroup{Name: r.GetName(), Count: r.GetCount(), Auto: fsm.AutoResize{
			MinCount: auto.GetMinCount(), MaxCount: auto.GetMaxCount(), SplitRate: auto.GetSplitLoad(), MergeRate: auto.GetMergeLoad(),
		}}, nil
	case *weirv1.ReshardRequest:
		reshard := &fsm.Reshard{Count: r.GetCount()}
		for _, id := range r.GetDispatchers() {
			reshard.Sources = append(reshard.Sources, fsm.DispatcherID(id))
		}
		return reshard, nil
	case *weirv1.PauseGroupRequest:
		return &fsm.PauseGroup{Name: r.GetName(), SeenIndex: r.GetSeenIndex()}, nil
	case *weirv1.ResumeGroupRequest:
		return &fsm.ResumeGroup{Name: r.GetName(), Shards: r.GetShards(), Failed: r.GetFailed(), SeenIndex: r.GetSeenIndex()}, nil
	case *weirv1.RemoveGroupRequest:
		return &fsm.RemoveGroup{Name: r.GetName()}, nil
	case *weirv1.RequestBarrierRequest:
		request := &fsm.RequestBarrier{Group: r.GetGroup(), Name: r.GetName(), TimeoutMS: r.GetTimeoutMs(), Checkpoint: r.GetCheckpoint()}
		return request, requireLevel9(view, request.Checkpoint)
	case *weirv1.CancelBarrierRequest:
		return &fsm.CancelBarrier{Group: r.GetGroup(), Name: r.GetName(), Force: r.GetForce()}, nil
	default:
		return nodeCommandOf(req)
	}
}

func toleranceOf(maxFailing *uint32) fsm.Tolerance {
	if maxFailing == nil {
		return fsm.Tolerance{}
	}
	return fsm.Tolerance{Set: true, Shards: *maxFailing}
}

// requireLevel9 rejects a request that uses that level before it is proposed, because an older server could not decode the command.
func requireLevel9(view *fsm.View, isUsed bool) error {
	if v := view.RequireLevel(fsm.Level9); isUsed && !v.OK() {
		return apierror.RejectedAt(v.Reason, v.Facts, view.Meta().Index)
	}
	return nil
}

func intervalOf(everyMS *uint64) fsm.CheckpointInterval {
	if everyMS == nil {
		return fsm.CheckpointInterval{}
	}
	return fsm.CheckpointInterval{Set: true, EveryMS: *everyMS}
}

func createGroup(view *fsm.View, req *weirv1.CreateGroupRequest) (fsm.Command, error) {
	if err := requireLevel9(view, req.CheckpointEveryMs != nil); err != nil {
		return nil, err
	}
	rules, err := placementRules("placement", req.GetPlacement())
	return &fsm.CreateGroup{
		Name: req.GetName(), Count: req.GetCount(), Shards: req.GetShards(), MaxPerWorker: req.GetMaxShardsPerWorker(), Placement: rules,
		Protected: req.GetProtected(), Tolerance: toleranceOf(req.MaxFailingShards), Interval: intervalOf(req.CheckpointEveryMs),
	}, err
}

// updateGroup keeps the settings that a request leaves alone, because the command replaces them all. A client of an earlier release
// does not know the later settings, and must not remove them.
func updateGroup(view *fsm.View, req *weirv1.UpdateGroupRequest) (_ fsm.Command, err error) {
	if err := requireLevel9(view, req.GetClearAction() || req.CheckpointEveryMs != nil); err != nil {
		return nil, err
	}
	group, _ := view.Group(req.GetName())
	update := &fsm.UpdateGroup{
		Name: req.GetName(), Placement: group.Placement, MaxPerWorker: group.MaxPerWorker, Protected: group.Protected, Tolerance: group.Tolerance,
		ClearAction: req.GetClearAction(), Interval: intervalOf(req.CheckpointEveryMs),
	}
	named := req.GetUpdateFields()
	rules := slices.DeleteFunc(slices.Clone(named), func(field string) bool {
		return field == "max_shards_per_worker" || field == "protected" || field == "max_failing_shards"
	})
	if slices.Contains(named, "max_failing_shards") || (len(named) == 0 && req.MaxFailingShards != nil) {
		update.Tolerance = toleranceOf(req.MaxFailingShards)
	}
	if slices.Contains(named, "protected") || (len(named) == 0 && req.GetProtected()) {
		update.Protected = req.GetProtected()
	}
	if slices.Contains(named, "max_shards_per_worker") || (len(named) == 0 && req.GetMaxShardsPerWorker() != 0) {
		update.MaxPerWorker = req.GetMaxShardsPerWorker()
	}
	if replacesAll := len(named) == 0 && !update.ClearAction && !update.Interval.Set; len(rules) > 0 || replacesAll {
		update.Placement, err = mergedRules(group.Placement, "placement", req.GetPlacement(), rules)
	}
	return update, err
}
