package server

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/internal/workertext"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/keyformat"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// This file decides whose text package workertext takes, and who is shown it.

// isWorker reports whether a session is that of a group's worker. Before a cluster used TLS, an agent could register under any name.
func (s *Server) isWorker(hello *session.Hello) bool {
	if view, ok := s.host.AppliedView(); ok {
		if node, known := view.NodeOf(hello.Incarnation); known {
			return node.Group != ""
		}
	}
	return hello.Node.IsWorker()
}

// seesTextOf returns whether the caller is shown the text of a group's workers, or for the empty name that of agents. Workers are not: their
// certificate cannot administer the group, and its routers have it too. Without TLS, every caller is an operator.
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
		if err != nil {
			return resp, err
		}
		shown := resp.(proto.Message)
		if !seesKeys(ctx) && !isForNode(ctx, req) {
			shown = workertext.WithoutKeys(shown)
		}
		if _, listsLog := req.(*weirv1.ListEntriesRequest); listsLog { // the log is shown with its references
			return shown, nil
		}
		return s.texts.Show(shown, seesTextOf(ctx)), nil
	}
}

// seesKeys reports whether the caller is shown the keys of rows, which goes with the text of agents.
func seesKeys(ctx context.Context) bool { return seesTextOf(ctx)("") }

// isForNode reports whether a request is an agent's poll for tasks, which needs their keys, or comes from a worker, which sees only groups.
func isForNode(ctx context.Context, req any) bool {
	_, polls := req.(*weirv1.PollTasksRequest)
	_, isWorker := workerOf(ctx)
	return polls || isWorker
}

// notation is [render.Notation] for a caller.
func notation(ctx context.Context, view *fsm.View, id fsm.ChangefeedID) fsm.Notation {
	n := render.Notation(view, id)
	if describe := n.Span; !seesKeys(ctx) {
		n.Span = func(span fsm.Span) string {
			if span == fsm.WholeTable() {
				return describe(span)
			}
			return "(keys " + keyformat.Withheld + ")"
		}
	}
	return n
}
