package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/weir-project/weir/api/internal/bounds"
	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/internal/reach"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/shardkey"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// connectWait bounds a forwarded call's wait for a connection, to leave the caller time to try another server.
const connectWait = 500 * time.Millisecond

var errNewRoute = errors.New("the leader, or the route to it, has changed during the request")

// relayedError is a finished status, such as the leader's response to a forwarded call. It is sent unchanged.
type relayedError struct{ status *status.Status }

func (e *relayedError) Error() string { return e.status.Message() }

// GRPCStatus lets a stream handler return the error as it is.
func (e *relayedError) GRPCStatus() *status.Status { return e.status }

// forward passes a call on to the leader, with its deadline and request id, and returns the leader's response.
func (s *Server) forward(ctx context.Context, req any, method string, route leaderRoute) (any, error) {
	if err := s.requireCheckOfStaleness(req, route.leader); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	cc, out, err := s.dialLeader(ctx, method, route)
	if err != nil {
		return nil, err
	}
	_, reads := req.(query)
	if reads {
		go s.cancelOnNewRoute(ctx, cancel, route)
	}
	resp, began := s.responseTypes[method].New().Interface(), clock.Wall()
	switch err := cc.Invoke(out, method, req, resp); {
	case err == nil:
		return resp, nil
	case errors.Is(context.Cause(ctx), errNewRoute):
		return nil, &apierror.Error{Kind: apierror.NoLeader, Text: errNewRoute.Error(), NextStep: "try again"}
	case reads && s.leaderWasSlow(ctx, began, route) && !hasWeirErrorInfo(status.Convert(err)):
		return nil, context.DeadlineExceeded
	default:
		return nil, s.forwardingError(err, req, route)
	}
}

// requireCheckOfStaleness rejects a request that names a state, if the leader runs a release that would ignore that.
func (s *Server) requireCheckOfStaleness(req any, leader fsm.ServerID) error {
	m, mutates := req.(mutation)
	view, ready := s.host.AppliedView()
	if !mutates || !ready || m.GetHeader().GetSeenIndex() == 0 {
		return nil
	}
	if announced, found := view.Server(leader); found && announced.HighestLevel < fsm.Level9 {
		return &apierror.Error{
			Kind: apierror.BadRequest, Text: fmt.Sprintf("the leader %s runs an older release, which cannot reject a stale request", leader),
			NextStep: "upgrade it, or use the command line",
		}
	}
	return nil
}

// cancelOnNewRoute ends a forwarded read once this server forwards along another route. A client waits for a read while its probes
// succeed, and those take the new route even if the old one drops all packets.
func (s *Server) cancelOnNewRoute(ctx context.Context, cancel context.CancelCauseFunc, route leaderRoute) {
	for clock.Sleep(ctx, clock.SystemTimers{}, connectWait) == nil {
		now := s.routeToLeader()
		if s.host.Leadership().Leading || now.leader != "" && (now.leader != route.leader || now.next != route.next) {
			cancel(errNewRoute)
		}
	}
}

// leaderWasSlow reports whether the deadline of a forwarded call has expired although the link has responded since the call began.
func (s *Server) leaderWasSlow(ctx context.Context, began time.Time, route leaderRoute) bool {
	deadline, bounded := ctx.Deadline()
	now := clock.Wall()
	return bounded && !now.Before(deadline) && now.Sub(began) >= reach.BrokenAfter && !route.broken && s.routeToLeader() == route
}

// dialLeader returns the connection to the next server of the route, and the context in which to pass on the call of ctx. The
// caller must cancel ctx when the call has ended.
func (s *Server) dialLeader(ctx context.Context, method string, route leaderRoute) (*conns.Conn, context.Context, error) {
	address := s.host.AddressOf(route.next)
	switch {
	case route.leader == "" || forwarded(ctx) && !hasHopsFor(ctx, route):
		return nil, nil, s.host.NotLeader(s.host.Leadership())
	case address == "":
		return nil, nil, &apierror.Error{
			Kind: apierror.NoLeader, Leader: route.leader,
			Text:     fmt.Sprintf("the leader %s has not announced its address yet", route.leader),
			NextStep: "try again in a moment",
		}
	case route.broken && s.mustRelay(ctx, route):
		s.demands.Note(demandOf(method), clock.Wall())
	}
	ready, cancel := context.WithTimeout(ctx, connectWait)
	defer cancel()
	lanes := s.lanes
	if _, worker := workerOf(ctx); worker {
		lanes = s.workerLanes
	}
	cc, err := lanes.get(ctx, address)
	if err == nil {
		err = conns.Ready(ready, cc)
	}
	if err == nil && route.broken { // the connection may only look established, and a call on it would have an unknown outcome
		_, err = s.PeerStatus(ready, route.leader)
	}
	if err != nil {
		return nil, nil, s.cannotForward(route, err)
	}
	return cc, s.onBehalf(ctx, route), nil
}

func demandOf(method string) reach.Demand {
	if method == weirv1.NodeSession_Session_FullMethodName || method == weirv1.NodeSession_Register_FullMethodName {
		return reach.Nodes
	}
	return reach.Clients
}

// hasHopsFor reports whether a forwarded call may take the route. The allowance shrinks at each server, which prevents a loop between
// servers that disagree about the leader.
func hasHopsFor(ctx context.Context, route leaderRoute) bool {
	return slices.ContainsFunc(metadata.ValueFromIncomingContext(ctx, outcome.MetaHops), func(value string) bool {
		hops, err := strconv.Atoi(value)
		return err == nil && route.between < hops
	})
}

func (s *Server) cannotForward(route leaderRoute, err error) error {
	return &apierror.Error{
		Kind: apierror.LeaderUnreachable, Leader: route.leader, Address: s.host.AddressOf(route.leader), Err: err,
		Text:     fmt.Sprintf("server %s cannot forward to the leader %s (%v)", s.config.ID, route.leader, err),
		NextStep: "try another server",
	}
}

// onBehalf returns the context of a call that this server makes for the caller of ctx.
func (s *Server) onBehalf(ctx context.Context, route leaderRoute) context.Context {
	out := metadata.AppendToOutgoingContext(ctx, outcome.MetaForwarded, string(s.config.ID), outcome.MetaHops, strconv.Itoa(route.between))
	if slices.Contains(metadata.ValueFromIncomingContext(ctx, outcome.MetaDialed), s.host.AddressOf(s.config.ID)) {
		out = metadata.AppendToOutgoingContext(out, outcome.MetaDetour, string(s.config.ID))
	}
	if caller, ok := ctx.Value(callerKey{}).(identity.Identity); ok {
		out = metadata.AppendToOutgoingContext(out, outcome.MetaCaller, caller.String())
		if caller.Groups != "" {
			out = metadata.AppendToOutgoingContext(out, outcome.MetaCallerGroups, string(caller.Groups))
		}
	}
	for _, key := range []string{
		outcome.MetaHedge, outcome.MetaCluster, outcome.MetaSecondCluster, outcome.MetaDetour, outcome.MetaWithoutWorkerText, shardkey.MetaExpectedCount,
	} {
		if values := metadata.ValueFromIncomingContext(ctx, key); len(values) > 0 {
			out = metadata.AppendToOutgoingContext(out, key, values[0])
		}
	}
	return out
}

// forwardingError passes the leader's errors through and classifies transport errors, after which a mutation's outcome is
// unknown.
func (s *Server) forwardingError(err error, req any, route leaderRoute) error {
	st, address := status.Convert(err), s.host.AddressOf(route.leader)
	if hasWeirErrorInfo(st) || st.Code() == codes.Unimplemented {
		return &relayedError{status: st}
	}
	if _, mutates := req.(mutation); mutates {
		return &apierror.Error{Kind: apierror.UnknownOutcome, Leader: route.leader, Address: address, Err: err}
	}
	return &apierror.Error{Kind: apierror.LeaderUnreachable, Leader: route.leader, Address: address, Err: err}
}

// describeMethods derives the tables of permissions, response types and request limits.
func (s *Server) describeMethods() (err error) {
	s.permissions, s.responseTypes = permissions(), map[string]protoreflect.MessageType{}
	var requests []protoreflect.MessageDescriptor
	for _, method := range methods() {
		output, err := protoregistry.GlobalTypes.FindMessageByName(method.Output().FullName())
		if err != nil {
			return fmt.Errorf("find the response type of %s: %w", method.FullName(), err)
		}
		s.responseTypes["/"+string(method.Parent().FullName())+"/"+string(method.Name())] = output
		requests = append(requests, method.Input())
	}
	s.bounds, err = bounds.New(requests...)
	return err
}

// methods returns all methods of weir.v1.
func methods() (all []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFilesByPackage(weirv1.File_weir_v1_common_proto.Package(), func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				all = append(all, service.Methods().Get(j))
			}
		}
		return true
	})
	return all
}
