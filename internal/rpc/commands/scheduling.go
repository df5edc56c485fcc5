package commands

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/labels"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

func configureNode(req *weirv1.ConfigureNodeRequest) (fsm.Command, error) {
	set, err := labels.FromMap(req.GetSetLabels())
	if err != nil {
		return nil, apierror.Invalid("set_labels", err)
	}
	return &fsm.ConfigureNode{
		Node: fsm.NodeName(req.GetName()), SetLabels: set, RemoveLabels: req.GetRemoveLabels(), Weight: req.GetWeight(),
	}, nil
}

func setPlacement(view *fsm.View, req *weirv1.SetPlacementRulesRequest) (fsm.Command, error) {
	feed, _ := view.Changefeed(req.GetChangefeed())
	rules, err := mergedRules(feed.Placement, "rules", req.GetRules(), req.GetUpdateFields())
	if err != nil {
		return nil, err
	}
	return &fsm.SetPlacement{Changefeed: req.GetChangefeed(), Rules: rules}, nil
}

// mergedRules keeps the current rules that a request leaves alone, because the commands replace them all.
func mergedRules(rules fsm.PlacementRules, field string, r *weirv1.PlacementRules, update []string) (fsm.PlacementRules, error) {
	given, err := placementRules(field, r)
	if err != nil || len(update) == 0 {
		return given, err
	}
	for _, name := range update {
		switch name {
		case "require":
			rules.Require = given.Require
		case "spread_by":
			rules.SpreadBy = given.SpreadBy
		default:
			return rules, apierror.Malformed("update_fields", "may contain only require and spread_by, and for a group max_shards_per_worker")
		}
	}
	return rules, nil
}

// placementRules decodes the rules in a request's field.
func placementRules(field string, r *weirv1.PlacementRules) (fsm.PlacementRules, error) {
	required, err := labels.FromMap(r.GetRequire())
	if err == nil && r.GetSpreadBy() != "" {
		err = fsm.CheckLabelKey(r.GetSpreadBy())
	}
	if err != nil {
		return fsm.PlacementRules{}, apierror.Invalid(field, err)
	}
	return fsm.PlacementRules{Require: required, SpreadBy: r.GetSpreadBy()}, nil
}

func registerNode(view *fsm.View, req *weirv1.RegisterRequest) (fsm.Command, error) {
	command, err := nodewire.ToRegisterNode(req)
	if err != nil {
		return nil, apierror.Malformed("clock_class", err.Error())
	}
	declared, err := labels.FromMap(req.GetLabels())
	if err != nil {
		return nil, apierror.Invalid("labels", err)
	}
	command.Declared = fsm.NodeSettings{Labels: declared, Weight: req.GetWeight()}
	err = requireLevel9(view, command.Checkpoints != 0 || command.CheckpointEveryMS != 0)
	if usesCheckpoints := command.Checkpoints != fsm.BarriersArrive || command.CheckpointEveryMS != 0; err != nil && usesCheckpoints {
		return nil, err
	} else if err != nil {
		command.Checkpoints = 0 // every worker declares that its shards would arrive, and must be able to join during an upgrade
	}
	return command, nil
}
