package server

import (
	"context"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// maxPlanned bounds the steps and the checks in a response. After a restart, one round can place many more dispatchers.
const maxPlanned = 1000

// GetPlan implements weir.v1.
func (s *Server) GetPlan(ctx context.Context, req *weirv1.GetPlanRequest) (*weirv1.GetPlanResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	plan, leads := s.leader.DryRun()
	if !leads {
		return nil, s.host.NotLeader(s.host.Leadership())
	}
	resp := &weirv1.GetPlanResponse{
		Header: header, StepCount: uint32(len(plan.Proposals)), BalanceOff: view.Meta().Policy.Scheduling.BalanceOff,
	}
	for i, proposal := range plan.Proposals[:min(len(plan.Proposals), maxPlanned)] {
		step := plannedStep(view, proposal.Command)
		step.Why = render.ValidText(plan.Reasons[i])
		resp.Steps = append(resp.Steps, step)
	}
	for _, route := range plan.Checks[:min(len(plan.Checks), maxPlanned)] {
		node, _ := view.NodeOf(route.Incarnation)
		feed, _ := view.ChangefeedByID(route.Changefeed)
		resp.Checks = append(resp.Checks, &weirv1.PlannedCheck{Node: string(node.Name), Changefeed: feed.Name})
	}
	return resp, nil
}

func plannedStep(view *fsm.View, command fsm.Command) *weirv1.PlannedStep {
	switch c := command.(type) {
	case *fsm.AdmitOperator:
		ids := c.Sources
		if len(ids) == 0 {
			ids = []fsm.DispatcherID{c.Dispatcher}
		}
		step := stepOn(view, c.Op.String(), ids)
		step.To = string(c.To)
		return step
	case *fsm.CancelOperator:
		op, _ := view.Operator(c.Op)
		return stepOn(view, "cancel", []fsm.DispatcherID{op.Dispatcher})
	case *fsm.FenceNode:
		return &weirv1.PlannedStep{Action: "fence", From: string(c.Node)}
	default:
		return &weirv1.PlannedStep{Action: command.Kind().String()}
	}
}

// stepOn describes an action on dispatchers of one table.
func stepOn(view *fsm.View, action string, ids []fsm.DispatcherID) *weirv1.PlannedStep {
	row, _ := view.Dispatcher(ids[0])
	first := render.Dispatcher(view, row)
	step := &weirv1.PlannedStep{
		Action: action, Changefeed: first.GetChangefeed(), Schema: first.GetSchema(), Table: first.GetTable(), From: first.GetNode(),
	}
	for _, id := range ids {
		step.Dispatchers = append(step.Dispatchers, uint64(id))
	}
	return step
}

// explainPlacement returns the scheduler's account of a dispatcher, or nil if this server has none.
func (s *Server) explainPlacement(id fsm.DispatcherID) *weirv1.PlacementExplanation {
	e, ok := s.leader.ExplainPlacement(id)
	if !ok {
		return nil
	}
	// The texts may quote a failure, which the state machine can have truncated in the middle of a character.
	out := &weirv1.PlacementExplanation{Code: e.Code, Text: render.ValidText(e.Text)}
	for _, n := range e.Nodes {
		out.Nodes = append(out.Nodes, &weirv1.NodeExplanation{Node: string(n.Node), Code: n.Code, Text: render.ValidText(n.Text)})
	}
	return out
}
