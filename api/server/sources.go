package server

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/fsm"
)

// inspect runs a read-only task, and returns its result together with a view that was read after the task.
func (s *Server) inspect(ctx context.Context, q query, task *weirv1.Task) (*weirv1.TaskResult, *fsm.View, *weirv1.ResponseHeader, error) {
	result, err := s.coordinator.Tasks().Run(ctx, task)
	if err != nil {
		return nil, nil, nil, err
	}
	view, header, err := s.view(ctx, q)
	return result, view, header, err
}

// ListSourceTables implements weir.v1.
func (s *Server) ListSourceTables(ctx context.Context, req *weirv1.ListSourceTablesRequest) (*weirv1.ListSourceTablesResponse, error) {
	result, _, header, err := s.inspect(ctx, req, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_LIST_TABLES, Source: req.GetSource()})
	if err != nil {
		return nil, err
	}
	return &weirv1.ListSourceTablesResponse{Header: header, Tables: result.GetSourceTables()}, nil
}

// PlanTables implements weir.v1.
func (s *Server) PlanTables(ctx context.Context, req *weirv1.PlanTablesRequest) (*weirv1.PlanTablesResponse, error) {
	result, _, header, err := s.inspect(ctx, req, &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_PLAN_TABLES, Source: req.GetSource(), Tables: req.GetTables(),
	})
	if err != nil {
		return nil, err
	}
	return &weirv1.PlanTablesResponse{Header: header, Tables: result.GetTables()}, nil
}

// ListSlots implements weir.v1.
func (s *Server) ListSlots(ctx context.Context, req *weirv1.ListSlotsRequest) (*weirv1.ListSlotsResponse, error) {
	result, view, header, err := s.inspect(ctx, req, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_LIST_SLOTS, Source: req.GetSource()})
	if err != nil {
		return nil, err
	}
	owners := slotname.OwnersIn(view)
	for _, slot := range result.GetSlots() {
		state, changefeed := owners.Classify(slot.GetName(), slot.GetState() == weirv1.SlotState_SLOT_STATE_READING)
		slot.State, slot.Changefeed = weirv1.SlotState(state), changefeed
	}
	return &weirv1.ListSlotsResponse{Header: header, Slots: result.GetSlots()}, nil
}

// InstallEventTrigger implements weir.v1.
func (s *Server) InstallEventTrigger(
	ctx context.Context, req *weirv1.InstallEventTriggerRequest,
) (*weirv1.InstallEventTriggerResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.InstallEventTriggerResponse{Header: s.verdictHeader(v), Warnings: s.coordinator.Jobs().Warnings(req)}, nil
}

// UninstallEventTrigger implements weir.v1.
func (s *Server) UninstallEventTrigger(
	ctx context.Context, req *weirv1.UninstallEventTriggerRequest,
) (*weirv1.UninstallEventTriggerResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.UninstallEventTriggerResponse{Header: s.verdictHeader(v)}, nil
}

// ListBlockers implements weir.v1.
func (s *Server) ListBlockers(ctx context.Context, req *weirv1.ListBlockersRequest) (*weirv1.ListBlockersResponse, error) {
	result, _, header, err := s.inspect(ctx, req, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_LIST_BLOCKERS, Source: req.GetSource()})
	if err != nil {
		return nil, err
	}
	return &weirv1.ListBlockersResponse{Header: header, Blockers: result.GetBlockers()}, nil
}

// DropSlot implements weir.v1.
func (s *Server) DropSlot(ctx context.Context, req *weirv1.DropSlotRequest) (*weirv1.DropSlotResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.DropSlotResponse{Header: s.verdictHeader(v)}, nil
}
