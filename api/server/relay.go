package server

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// mustRelay reports whether this server is the caller's only way to the leader.
//
// Normally a follower redirects sessions, backups and task calls, because they last long and a relayed one ends when either of two
// servers fails. A server without a leader normally rejects calls. But a client may have no route to the leader, because of a
// broken link, a load balancer or NAT. Such a client lists the leader's address as unreachable.
func (s *Server) mustRelay(ctx context.Context, route leaderRoute) bool {
	if route.leader == "" || s.host.Stopping() {
		return false
	}
	if forwarded(ctx) {
		return hasHopsFor(ctx, route)
	}
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, outcome.MetaUnreachable), s.host.AddressOf(route.leader))
}

func isTaskCall(method string) bool {
	return strings.HasPrefix(method, "/"+weirv1.NodeTasks_ServiceDesc.ServiceName+"/")
}

// follows reports whether this server would still take the route. One that seems broken is kept for lack of another, because the leader
// may only be slow.
func (s *Server) follows(route leaderRoute) bool {
	current := s.routeToLeader()
	current.broken = route.broken
	return current == route && !s.host.Stopping()
}

// relaySession copies a session's messages between a node and the leader, until either ends it or the route changes. It
// only adds delay, which the lease protocol tolerates without bound: acknowledgements still come from the leader.
func (s *Server) relaySession(node grpc.BidiStreamingServer[weirv1.SessionRequest, weirv1.SessionResponse], route leaderRoute) error {
	ctx, cancel := context.WithCancel(node.Context())
	defer cancel()
	cc, out, err := s.dialLeader(ctx, weirv1.NodeSession_Session_FullMethodName, route)
	if err != nil {
		return s.toStatus(err, false).Err()
	}
	leader, err := weirv1.NewNodeSessionClient(cc).Session(out)
	if err != nil {
		return s.relayResult(err, route)
	}
	if err := node.SetHeader(metadata.Pairs(outcome.MetaRelayedTo, s.host.AddressOf(route.leader))); err != nil {
		return err
	}
	// Only returning from this handler unblocks a Send or Recv on the node's stream, so it cannot wait for these goroutines.
	ended := make(chan error, 2)
	go func() {
		if err := relayRequests(node, leader); err != nil {
			ended <- err
		}
	}()
	go func() { ended <- s.relayResult(relayResponses(leader, node), route) }()
	return s.awaitRelay(ended, route)
}

// awaitRelay returns the result of a relayed stream, or an error as soon as the route changes.
func (s *Server) awaitRelay(ended <-chan error, route leaderRoute) error {
	if givenUp := s.relays.use(route); s.follows(route) {
		select {
		case err := <-ended:
			return err
		case <-givenUp:
		}
	}
	return s.toStatus(
		&apierror.Error{Kind: apierror.NoLeader, Text: "the server that relayed the stream has lost its route to the leader, or is stopping"}, false,
	).Err()
}

// relayRequests returns the error of the node's stream. If the leader's stream ends first, relayResponses reports why.
func relayRequests(
	node grpc.BidiStreamingServer[weirv1.SessionRequest, weirv1.SessionResponse],
	leader grpc.BidiStreamingClient[weirv1.SessionRequest, weirv1.SessionResponse],
) error {
	for {
		m, err := node.Recv()
		if errors.Is(err, io.EOF) {
			return leader.CloseSend()
		}
		if err != nil {
			return err
		}
		if leader.Send(m) != nil {
			return nil //nolint:nilerr // see above
		}
	}
}

// relayResponses copies the header that accepts a session, if there is one, and then every message. It returns only with
// an error, which is io.EOF if the leader ended the stream normally.
func relayResponses[M any](leader grpc.ServerStreamingClient[M], client grpc.ServerStreamingServer[M]) error {
	header, err := leader.Header()
	if err != nil {
		return err
	}
	if accepted := header.Get(outcome.MetaSession); len(accepted) > 0 {
		if err := client.SendHeader(metadata.MD{outcome.MetaSession: accepted}); err != nil {
			return err
		}
	}
	for {
		m, err := leader.Recv()
		if err != nil {
			return err
		}
		if err := client.Context().Err(); err != nil { // the stream must not be used after the handler returns
			return err
		}
		if err := client.Send(m); err != nil {
			return err
		}
	}
}

// relayStream copies a backup or a watch from the leader to the client.
func relayStream[M any](s *Server, method string, req any, client grpc.ServerStreamingServer[M], route leaderRoute) error {
	ctx, cancel := context.WithCancel(client.Context())
	defer cancel()
	cc, out, err := s.dialLeader(ctx, method, route)
	if err != nil {
		return s.toStatus(err, false).Err()
	}
	stream, err := cc.NewStream(out, &grpc.StreamDesc{ServerStreams: true}, method)
	if err == nil {
		err = stream.SendMsg(req)
	}
	if err != nil {
		return s.relayResult(err, route)
	}
	leader := &grpc.GenericClientStream[any, M]{ClientStream: stream}
	if method == weirv1.Backups_CreateBackup_FullMethodName { // it stays valid through an election, and cannot be resumed
		return s.relayResult(relayResponses(leader, client), route)
	}
	ended := make(chan error, 1)
	go func() { ended <- s.relayResult(relayResponses(leader, client), route) }()
	return s.awaitRelay(ended, route)
}

// relayResult converts the end of the leader's stream to the status for the client.
func (s *Server) relayResult(err error, route leaderRoute) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return s.toStatus(s.forwardingError(err, nil, route), false).Err()
}
