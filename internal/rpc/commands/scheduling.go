package commands

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/labels"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

func configureNode(view *fsm.View, req *weirv1.ConfigureNodeRequest) (fsm.Command, error) {
	set, err := labels.FromMap(req.GetSetLabels())
	if err != nil {
		return nil, apierror.Invalid("set_labels", err)
	}
	return &fsm.ConfigureNode{
		Node: fsm.NodeName(req.GetName()), SetLabels: set, RemoveLabels: req.GetRemoveLabels(), Weight: req.GetWeight(),
	}, requireLevel4(view)
}

func setPlacement(view *fsm.View, req *weirv1.SetPlacementRulesRequest) (fsm.Command, error) {
	feed, _ := view.Changefeed(req.GetChangefeed())
	rules, err := mergedRules(view, feed.Placement, "rules", req.GetRules(), req.GetUpdateFields())
	if err != nil {
		return nil, err
	}
	return &fsm.SetPlacement{Changefeed: req.GetChangefeed(), Rules: rules}, requireLevel4(view)
}

// mergedRules keeps the current rules that a request leaves alone, because the commands replace them all.
func mergedRules(view *fsm.View, rules fsm.PlacementRules, field string, r *weirv1.PlacementRules, update []string) (fsm.PlacementRules, error) {
	given, err := placementRules(view, field, r)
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
func placementRules(view *fsm.View, field string, r *weirv1.PlacementRules) (fsm.PlacementRules, error) {
	required, err := labels.FromMap(r.GetRequire())
	if err == nil && r.GetSpreadBy() != "" {
		err = fsm.CheckLabelKey(r.GetSpreadBy())
	}
	rules := fsm.PlacementRules{Require: required, SpreadBy: r.GetSpreadBy()}
	switch {
	case err != nil:
		return rules, apierror.Invalid(field, err)
	case rules == fsm.PlacementRules{}:
		return rules, nil
	default:
		return rules, requireLevel4(view)
	}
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
	if view.Meta().Level < fsm.Level5 { // the worker then warms up after each start, as it does after a failover
		command.WarmUpMS, command.Resizable = 0, false
	}
	if view.Meta().Level < fsm.Level6 { // its peers then require receipts only once they have seen one
		command.Receipts = false
		command.FailsafeMS = 0 // the response says so
	}
	if command.Declared == (fsm.NodeSettings{}) && command.Group == "" {
		return command, nil
	}
	return command, requireLevel4(view)
}
