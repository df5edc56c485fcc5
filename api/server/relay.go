package server

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/internal/apierror"
	"github.com/weir-project/weir/api/internal/host"
	"github.com/weir-project/weir/api/internal/outcome"
	"github.com/weir-project/weir/api/weirv1"
)

// mustRelay reports whether a follower should pass a session, backup or task call on to the leader.
//
// Normally a follower redirects those calls, because they last long and a relayed one ends when either of two servers fails.
// But a client behind a load balancer or NAT may have no route to the leader. The follower recognizes such a client by two
// facts in its metadata: it has failed to reach the leader's advertised address, and it did not dial this server's
// advertised address either.
func (s *Server) mustRelay(ctx context.Context, lead host.Leadership) bool {
	if lead.Leading || forwarded(ctx) {
		return false
	}
	dialed := metadata.ValueFromIncomingContext(ctx, outcome.MetaDialed)
	unreachable := metadata.ValueFromIncomingContext(ctx, outcome.MetaUnreachable)
	return slices.Contains(unreachable, s.host.AddressOf(lead.Leader)) && !slices.Contains(dialed, s.host.AddressOf(s.config.ID)) && s.follows(lead)
}

func isTaskCall(method string) bool {
	return strings.HasPrefix(method, "/"+weirv1.NodeTasks_ServiceDesc.ServiceName+"/")
}

// follows reports whether this server is still in contact with the leader of lead.
func (s *Server) follows(lead host.Leadership) bool {
	contact, _ := s.replica.Contact()
	return contact && !s.host.Stopping() && s.host.Leadership() == lead
}

// relaySession copies a session's messages between a node and the leader, until either ends it or the leader changes. It
// only adds delay, which the lease protocol tolerates without bound: acknowledgements still come from the leader.
func (s *Server) relaySession(node grpc.BidiStreamingServer[weirv1.SessionRequest, weirv1.SessionResponse], lead host.Leadership) error {
	ctx, cancel := context.WithCancel(node.Context())
	defer cancel()
	cc, out, err := s.dialLeader(ctx, lead)
	if err != nil {
		return s.toStatus(err, false).Err()
	}
	leader, err := weirv1.NewNodeSessionClient(cc).Session(out)
	if err != nil {
		return s.relayResult(err, lead)
	}
	// Only returning from this handler unblocks a Send or Recv on the node's stream, so it cannot wait for these goroutines.
	ended := make(chan error, 2)
	go func() {
		if err := relayRequests(node, leader); err != nil {
			ended <- err
		}
	}()
	go func() { ended <- s.relayResult(relayResponses(leader, node), lead) }()
	ticker := s.config.Timers.NewTicker(host.SweepPeriod)
	defer ticker.Stop()
	for s.follows(lead) {
		select {
		case err := <-ended:
			return err
		case <-ticker.C():
		}
	}
	return s.toStatus(
		&apierror.Error{Kind: apierror.NoLeader, Text: "the server that relayed the session has lost its leader, or is stopping"}, false,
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

// relayBackup copies the leader's backup to the client.
func (s *Server) relayBackup(
	req *weirv1.CreateBackupRequest, client grpc.ServerStreamingServer[weirv1.CreateBackupResponse], lead host.Leadership,
) error {
	ctx, cancel := context.WithCancel(client.Context())
	defer cancel()
	cc, out, err := s.dialLeader(ctx, lead)
	if err != nil {
		return s.toStatus(err, false).Err()
	}
	leader, err := weirv1.NewBackupsClient(cc).CreateBackup(out, req)
	if err == nil {
		err = relayResponses(leader, client)
	}
	return s.relayResult(err, lead)
}

// relayResult converts the end of the leader's stream to the status for the client.
func (s *Server) relayResult(err error, lead host.Leadership) error {
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case status.Code(err) == codes.PermissionDenied:
		// This server has authorized the caller. A leader of release 0.2.0 does not know relays: it takes this server for
		// the caller, and denies the call. That must not end the client's search for a server, so the client is redirected
		// instead.
		return s.toStatus(s.host.NotLeader(lead), false).Err()
	default:
		return s.toStatus(forwardingError(err, nil, lead, s.host.AddressOf(lead.Leader)), false).Err()
	}
}
