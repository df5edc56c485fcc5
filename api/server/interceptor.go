package server

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/reach"
	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// mutation is a request that changes state.
type mutation = commands.Request

// query is a request that only reads.
type query interface {
	proto.Message
	GetRead() *weirv1.ReadOptions
}

// interceptUnary authorizes a call, applies the default deadline, routes the call, and converts errors to gRPC statuses.
func (s *Server) interceptUnary(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	s.calls.Add(1)
	defer s.calls.Add(-1)
	ctx, err := s.authorizeUnary(ctx, info.FullMethod, req)
	if err != nil {
		return nil, s.toStatus(err, false).Err()
	}
	if s.responseTypes[info.FullMethod] == nil {
		return handler(ctx, req) // health and reflection
	}
	if err := s.checkCallersCluster(ctx); err != nil {
		return nil, err
	}
	handler = s.showingText(handler)
	if scope.Of(ctx).Limited() {
		handler = s.teamHandler(handler)
	}
	handler = s.fromMinLevel(handler)
	_, bounded := ctx.Deadline()
	if _, worker := workerOf(ctx); worker || !bounded { // a worker may not hold a call open by asking for a future index
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.limits.Call)
		defer cancel()
	}
	_, mutates := req.(mutation)
	resp, err := s.route(ctx, req, info.FullMethod, handler)
	if err == nil {
		err = s.checkStillAuthorized(ctx, mutates)
	}
	if err == nil {
		return resp, nil
	}
	st := s.toStatus(err, mutates)
	s.config.Logger.Debug("request failed", "method", info.FullMethod, "code", st.Code().String(), "error", err)
	return nil, st.Err()
}

// toStatus converts an error to a gRPC status. The leader's status for a forwarded call is passed through unchanged.
func (s *Server) toStatus(err error, mutates bool) *status.Status {
	if relayed, ok := errors.AsType[*relayedError](err); ok {
		return relayed.status
	}
	r := s.toWireError(err, mutates)
	r.facts[outcome.FactServer] = string(s.config.ID)
	if view, ok := s.host.AppliedView(); ok {
		render.PutNumber(r.facts, outcome.FactLogTime, view.RequestTimeMS())
	}
	return r.status()
}

// route handles a call locally or forwards it to the leader.
func (s *Server) route(ctx context.Context, req any, method string, handler grpc.UnaryHandler) (any, error) {
	if s.host.Stopping() {
		return nil, &apierror.Error{Kind: apierror.ShuttingDown}
	}
	if err := s.prepareURIs(req); err != nil {
		return nil, err
	}
	m, mutates := req.(mutation)
	if mutates {
		if err := s.checkMutation(m); err != nil {
			return nil, err
		}
	}
	q, reads := req.(query)
	if isTaskCall(method) {
		if route := s.routeToLeader(); s.mustRelay(ctx, route) {
			return s.forward(ctx, req, method, route)
		}
	}
	if !mutates && (!reads || q.GetRead().GetConsistency() == weirv1.Consistency_CONSISTENCY_STALE) {
		return handler(ctx, req)
	}
	return s.callLeader(ctx, req, method, handler)
}

// callLeader handles a call that only the leader can serve.
func (s *Server) callLeader(ctx context.Context, req any, method string, handler grpc.UnaryHandler) (any, error) {
	lead, route := s.host.Leadership(), s.routeToLeader()
	transfer, isTransfer := req.(*weirv1.TransferLeadershipRequest)
	switch contact, _ := s.replica.Contact(); {
	case !contact && !s.mustRelay(ctx, route):
		return nil, s.host.OutOfContact(lead)
	case lead.Leading:
		return s.handleAsLeader(ctx, req, handler)
	case isTransfer && route.broken && s.mustRelay(ctx, route):
		return s.transferByAppeal(ctx, transfer, route)
	default:
		return s.forward(ctx, req, method, route)
	}
}

func (s *Server) handleAsLeader(ctx context.Context, req any, handler grpc.UnaryHandler) (any, error) {
	s.demands.Note(reach.Clients, clock.Wall())
	done, err := s.admitWorkerChange(ctx, req)
	if err != nil {
		return nil, err
	}
	defer done()
	resp, err := handler(ctx, req)
	if err == nil {
		s.recordCall(req, resp)
	}
	return resp, err
}

// checkMutation validates a mutation's request id and size before it is forwarded or proposed.
func (s *Server) checkMutation(m mutation) error {
	id := m.GetHeader().GetRequestId()
	if id == "" {
		return apierror.Malformed("header.request_id", "is missing: without one a retry could be applied twice")
	}
	if len(id) > fsm.MaxRequestID {
		return apierror.Malformed("header.request_id", "is longer than 64 bytes")
	}
	if err := checkFingerprint(m); err != nil {
		return err
	}
	limit := s.limits.Command
	switch m := m.(type) {
	case *weirv1.GoodbyeRequest:
		limit = s.limits.Goodbye
	case *weirv1.AdmitBatchRequest: // each item is a separate command
		limit = maxReceive
	case *weirv1.SetShardsRequest: // only the difference becomes commands
		limit = maxReceive
	case *weirv1.AdmitManyRequest: // each chunk is a separate command
		if !m.GetAllOrNothing() {
			limit = maxReceive
		}
	}
	if size := proto.Size(m); size > limit {
		return &apierror.Error{Kind: apierror.TooLarge, Have: uint64(size), Want: uint64(limit)}
	}
	return nil
}

// checkFingerprint rejects a fingerprint that is too long, or that would replay a verdict about the identity of a node or a
// server. Those must always match the body, which is what the caller was authorized for.
func checkFingerprint(m mutation) error {
	fingerprint := m.GetHeader().GetFingerprint()
	if len(fingerprint) > commands.MaxFingerprint {
		return apierror.Malformed("header.fingerprint", "is longer than 64 bytes")
	}
	switch m.(type) {
	case *weirv1.RegisterRequest, *weirv1.GoodbyeRequest, *weirv1.ReportExitRequest, *weirv1.AnnounceServerRequest, *weirv1.JoinRequest:
		if fingerprint != "" {
			return apierror.Malformed("header.fingerprint", "is not allowed in this request")
		}
	}
	return nil
}

// forwarded reports whether another server forwarded the call.
func forwarded(ctx context.Context) bool {
	md, ok := metadata.FromIncomingContext(ctx)
	return ok && len(md.Get(outcome.MetaForwarded)) > 0
}
