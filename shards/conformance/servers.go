package conformance

import (
	"context"
	"net"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/weir-project/weir/api/weirv1"
)

const clusterKey = "weir-cluster-bin"

// role is how the server at one address behaves.
type role int

const (
	leader   role = iota
	follower      // redirects a session to the other server, or relays it if the worker cannot reach that
	silent        // accepts connections, and responds to no call
	foreign       // belongs to another cluster
)

// server is one address of the cluster.
type server struct {
	address string
	role    role
	visits  int
	// connections has all that were accepted, including closed ones.
	connections []net.Conn
}

// recordingListener notes the connections of a server.
type recordingListener struct {
	net.Listener

	cluster *cluster
	server  *server
}

// Accept implements net.Listener.
func (l recordingListener) Accept() (net.Conn, error) {
	connection, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.cluster.mu.Lock()
	defer l.cluster.mu.Unlock()
	l.server.connections = append(l.server.connections, connection)
	return connection, nil
}

// route is how a call has arrived.
type route struct {
	server      int
	metadata    metadata.MD
	certificate string // the client's serial number
	resumed     bool   // the TLS session
}

func (c *cluster) routeOf(ctx context.Context) (r route) {
	r.metadata, _ = metadata.FromIncomingContext(ctx)
	from, _ := peer.FromContext(ctx)
	if from.LocalAddr.String() == c.servers[1].address {
		r.server = 1
	}
	if info, ok := from.AuthInfo.(credentials.TLSInfo); ok {
		r.certificate = info.State.PeerCertificates[0].SerialNumber.String()
		r.resumed = info.State.DidResume
	}
	return r
}

// admit applies the server's role to a call of any method.
func (c *cluster) admit(ctx context.Context) error {
	c.mu.Lock()
	s := &c.servers[c.routeOf(ctx).server]
	s.visits++
	role := s.role
	c.mu.Unlock()
	if role == silent {
		<-ctx.Done()
		return ctx.Err()
	}
	if role == foreign {
		_ = grpc.SetHeader(ctx, metadata.Pairs(clusterKey, "another-cluster")) // the call fails in any case
		return rejection(codes.FailedPrecondition, "WRONG_CLUSTER", "rejected")
	}
	return grpc.SetHeader(ctx, metadata.Pairs(clusterKey, clusterID))
}

func (c *cluster) intercept(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if err := c.admit(ctx); err != nil {
		return nil, err
	}
	return handle(ctx, request)
}

// sessionHeader returns the header that accepts a session, or else a redirect. It requires mu.
func (c *cluster) sessionHeader(r route) (metadata.MD, *weirv1.SessionResponse) {
	header := metadata.Pairs("weir-session", "accepted")
	own, other := c.servers[r.server], c.servers[1-r.server]
	if own.role != follower {
		return header, nil
	}
	if slices.Contains(r.metadata.Get("weir-unreachable"), other.address) && slices.Contains(r.metadata.Get("weir-dialed"), own.address) {
		header.Set("weir-relayed-to", other.address)
		return header, nil
	}
	redirect := closing("NOT_LEADER")
	redirect.GetClose().Leader = other.address
	return nil, redirect
}

// ListMembers implements weirv1.MembersServer.
func (c *cluster) ListMembers(context.Context, *weirv1.ListMembersRequest) (*weirv1.ListMembersResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	response := &weirv1.ListMembersResponse{Header: &weirv1.ResponseHeader{}}
	for _, s := range c.servers[:c.members] {
		response.Members = append(response.Members, &weirv1.MemberState{Address: s.address})
	}
	c.listedMembers = c.members
	return response, nil
}
