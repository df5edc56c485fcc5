package server

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/featurelevel"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// A server replays a log of any feature level, but its handlers know only the rules from [fsm.MinLevel] on. The state of a new cluster
// is below that level for a moment, and so is that of an old release until every server has been upgraded and the leader has raised it.
// The server then handles only the calls that get the cluster there. It still forwards calls, because its own state may merely lag.

// fromMinLevel guards the handler of a call.
func (s *Server) fromMinLevel(handler grpc.UnaryHandler) grpc.UnaryHandler {
	return func(ctx context.Context, req any) (any, error) {
		if !servesAnyLevel(req) && !s.readsEmptyState(req) {
			if err := s.checkMinLevel(); err != nil {
				return nil, err
			}
		}
		return handler(ctx, req)
	}
}

// servesAnyLevel reports whether a request is one with which servers watch each other and announce their versions, or with which an
// operator steers their upgrade.
func servesAnyLevel(req any) bool {
	switch req.(type) {
	case *weirv1.AnnounceServerRequest, *weirv1.GetServerStatusRequest, *weirv1.HashAtRequest, *weirv1.ListMembersRequest,
		*weirv1.TransferLeadershipRequest:
		return true
	default:
		return false
	}
}

// readsEmptyState reports whether a request is a stale read at a server that has no cluster yet. That is how a user learns why a founder or a
// joiner waits, and the level is not the cause.
func (s *Server) readsEmptyState(req any) bool {
	q, reads := req.(query)
	if !reads || q.GetRead().GetConsistency() != weirv1.Consistency_CONSISTENCY_STALE {
		return false
	}
	view, ok := s.host.AppliedView()
	return ok && view.Meta().Generation == 0
}

// currentFor is how long a state that was current still says which servers hold the level back.
const currentFor = time.Minute

// checkMinLevel rejects a call if the local state is below the level. A server without a state leaves the error to the handler.
func (s *Server) checkMinLevel() error {
	if view, ok := s.host.AppliedView(); !ok || view.Meta().Level >= fsm.MinLevel {
		return nil // nearly every call ends here, without the cost of the age
	}
	_, age, _ := s.replica.Local()
	view, ok := s.host.AppliedView() // after the age, so that the view is at least as new as that says
	if !ok || view.Meta().Level >= fsm.MinLevel {
		return nil
	}
	if age > currentFor { // any server passes through low levels while it replays its log, and has yet to read its peers' announcements
		return &apierror.Error{
			Kind: apierror.NotReady, Text: "this server has not caught up with a leader yet",
			NextStep: "try again in a moment; if this lasts, check that a majority of the servers is running",
		}
	}
	var members []fsm.ServerID
	for _, m := range s.replica.Members() {
		members = append(members, m.ID)
	}
	m := featurelevel.Awaited(view, members)
	return &apierror.Error{
		Kind: apierror.LevelTooLow, Text: m.Summary, Cause: m.Cause, NextStep: m.NextStep, Have: uint64(view.Meta().Level), Want: fsm.MinLevel,
	}
}
