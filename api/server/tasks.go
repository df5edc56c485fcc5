package server

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// PollTasks implements weir.v1.
func (s *Server) PollTasks(ctx context.Context, req *weirv1.PollTasksRequest) (*weirv1.PollTasksResponse, error) {
	return s.coordinator.Tasks().Poll(ctx, req)
}

// ConfirmTask implements weir.v1.
func (s *Server) ConfirmTask(ctx context.Context, req *weirv1.ConfirmTaskRequest) (*weirv1.ConfirmTaskResponse, error) {
	current, err := s.coordinator.Tasks().Confirm(ctx, req.GetNode(), req.GetTask())
	if err != nil {
		return nil, err
	}
	return &weirv1.ConfirmTaskResponse{Current: current}, nil
}

// FinishTask implements weir.v1.
func (s *Server) FinishTask(_ context.Context, req *weirv1.FinishTaskRequest) (*weirv1.FinishTaskResponse, error) {
	if _, err := s.host.LeaderView(); err != nil {
		return nil, err
	}
	if req.GetResult() == nil {
		return nil, apierror.Malformed("result", "is missing")
	}
	s.coordinator.Tasks().Finish(req.GetNode(), req.GetTask(), req.GetResult())
	return &weirv1.FinishTaskResponse{}, nil
}

// ChecksAccess reports whether an incarnation has shown that it performs [Server.CheckAccess], by polling for tasks.
func (s *Server) ChecksAccess(inc fsm.Incarnation) bool { return s.coordinator.Tasks().HasPolled(inc) }

// CheckAccess has a node test its access to the source and the sink of a changefeed. A failed test is a result, not an error.
func (s *Server) CheckAccess(ctx context.Context, node fsm.Node, feed fsm.Changefeed) (*weirv1.TaskResult, error) {
	return s.coordinator.Tasks().CheckAccess(ctx, node, feed)
}
