package server

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// ChecksAccess reports whether an incarnation performs [Server.CheckAccess]. known is false until it has polled for tasks.
func (s *Server) ChecksAccess(inc fsm.Incarnation) (checks, known bool) {
	s.tasks.mu.Lock()
	defer s.tasks.mu.Unlock()
	checks, known = s.tasks.checks[inc]
	return checks, known
}

// CheckAccess has a node test its access to the source and the sink of a changefeed. A failed test is a result, not an error.
func (s *Server) CheckAccess(ctx context.Context, node fsm.Node, feed fsm.Changefeed) (*weirv1.TaskResult, error) {
	task := &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_CHECK_ACCESS, Source: feed.Source, Sink: feed.Sink}
	// A task reveals its URIs, so a drained node may check only a changefeed that it still runs.
	allowed := func(view *fsm.View) bool {
		n, _ := view.NodeOf(node.Incarnation)
		running, _ := view.RunningSet(feed.ID, node.Incarnation)
		return takesTasks(n) || running > 0
	}
	view, err := s.leaderView()
	if err != nil {
		return nil, err
	}
	if !allowed(view) {
		return nil, errObsolete
	}
	return s.attempt(ctx, &attempt{task: task, node: node, allowed: allowed})
}
