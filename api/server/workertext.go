package server

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// This file decides whose text package workertext takes, and who is shown it.

// isWorker reports whether a session is that of a group's worker. Before a cluster used TLS, an agent could register under any name.
func (s *Server) isWorker(hello *session.Hello) bool {
	if view, ok := s.host.Applied(); ok {
		if node, known := view.NodeOf(hello.Incarnation); known {
			return node.Group != ""
		}
	}
	return hello.Node.IsWorker()
}

// seesTextOf returns whether the caller is shown the text of a group's workers. Those workers are not: their certificate cannot
// administer the group, and its routers have it too. Without TLS, every caller is an operator.
func seesTextOf(ctx context.Context) func(group string) bool {
	caller, secure := ctx.Value(callerKey{}).(identity.Identity)
	administers := !secure || caller.Role.Unlimited() == identity.Operator
	declined := len(metadata.ValueFromIncomingContext(ctx, outcome.MetaWithoutWorkerText)) > 0
	return func(group string) bool { return administers && !declined && scope.Of(ctx).Has(group) }
}

// showingText replaces the references in a handler's response. It runs at the server that handles the call, since only the leader has
// the texts.
func (s *Server) showingText(handler grpc.UnaryHandler) grpc.UnaryHandler {
	return func(ctx context.Context, req any) (any, error) {
		resp, err := handler(ctx, req)
		if _, listsLog := req.(*weirv1.ListEntriesRequest); err != nil || listsLog { // the log is shown as it is stored
			return resp, err
		}
		return s.texts.Show(resp.(proto.Message), seesTextOf(ctx)), nil
	}
}
