package server

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/internal/nodewire"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/labels"
)

// ConfigureNode implements weir.v1.
func (s *Server) ConfigureNode(ctx context.Context, req *weirv1.ConfigureNodeRequest) (*weirv1.ConfigureNodeResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ConfigureNodeResponse{Header: s.verdictHeader(v)}, nil
}

// RemoveNode implements weir.v1.
func (s *Server) RemoveNode(ctx context.Context, req *weirv1.RemoveNodeRequest) (*weirv1.RemoveNodeResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.RemoveNodeResponse{Header: s.verdictHeader(v), Unpinned: v.Facts.Unpinned()}, nil
}

// SetPlacementRules implements weir.v1.
func (s *Server) SetPlacementRules(ctx context.Context, req *weirv1.SetPlacementRulesRequest) (*weirv1.SetPlacementRulesResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.SetPlacementRulesResponse{Header: s.verdictHeader(v)}, nil
}

// PinDispatcher implements weir.v1.
func (s *Server) PinDispatcher(ctx context.Context, req *weirv1.PinDispatcherRequest) (*weirv1.PinDispatcherResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.PinDispatcherResponse{Header: s.verdictHeader(v)}, nil
}

// requireLevel4 must pass before a command is proposed that older servers cannot decode.
func requireLevel4(view *fsm.View) error {
	if level := view.RequireLevel(fsm.Level4); !level.OK() {
		return &RejectedError{Verdict: level}
	}
	return nil
}

func configureNode(view *fsm.View, req *weirv1.ConfigureNodeRequest) (fsm.Command, error) {
	set, err := labels.FromMap(req.GetSetLabels())
	if err != nil {
		return nil, malformed("set_labels", "is invalid: "+err.Error())
	}
	return &fsm.ConfigureNode{
		Node: fsm.NodeName(req.GetName()), SetLabels: set, RemoveLabels: req.GetRemoveLabels(), Weight: req.GetWeight(),
	}, requireLevel4(view)
}

func setPlacement(view *fsm.View, req *weirv1.SetPlacementRulesRequest) (fsm.Command, error) {
	rules, err := placementRules(view, "rules", req.GetRules())
	if err != nil {
		return nil, err
	}
	return &fsm.SetPlacement{Changefeed: req.GetChangefeed(), Rules: rules}, requireLevel4(view)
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
		return rules, malformed(field, "is invalid: "+err.Error())
	case rules == fsm.PlacementRules{}:
		return rules, nil
	default:
		return rules, requireLevel4(view)
	}
}

func placementRulesToProto(r fsm.PlacementRules) *weirv1.PlacementRules {
	if r == (fsm.PlacementRules{}) {
		return nil
	}
	return &weirv1.PlacementRules{Require: labels.ToMap(r.Require), SpreadBy: r.SpreadBy}
}

func registerNode(view *fsm.View, req *weirv1.RegisterRequest) (fsm.Command, error) {
	command, err := nodewire.ToRegisterNode(req)
	if err != nil {
		return nil, malformed("clock_class", err.Error())
	}
	declared, err := labels.FromMap(req.GetLabels())
	if err != nil {
		return nil, malformed("labels", "is invalid: "+err.Error())
	}
	command.Declared = fsm.NodeSettings{Labels: declared, Weight: req.GetWeight()}
	if command.Declared == (fsm.NodeSettings{}) {
		return command, nil
	}
	return command, requireLevel4(view)
}

// ruleBlockingDrain describes a pin or a required label that keeps a dispatcher on a draining node. It returns "" if there is none.
func ruleBlockingDrain(view *fsm.View, n fsm.Node) string {
	for id := range view.Pins() {
		row, _ := view.Dispatcher(id)
		if row.Incarnation != n.Incarnation {
			continue
		}
		if _, text, found := view.PlacementObstacle(row); found {
			return "a change to a pin: " + text
		}
	}
	for feed := range view.Changefeeds() {
		required := feed.Placement.Require
		running, _ := view.RunningSet(feed.ID, n.Incarnation)
		if required != "" && running > 0 && !anyAvailable(view, func(other fsm.Node) bool { return other.Labels.Includes(required) }) {
			return fmt.Sprintf("another node with the labels %s, which changefeed %s requires; "+
				"start one, or label one with: weir node set NODE --label %s", required, feed.Name, required)
		}
	}
	return ""
}
