package server

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
)

// A stream can last for months, and its caller can lose access meanwhile. The permission is therefore checked again for every
// message in either direction, and periodically so that an idle stream ends too. A handler that is blocked on the network
// ignores its context, and ends when the certificate store closes the connection; see [identity.Store.Deny].

// authorizeStream is the stream interceptor. The caller of a relayed stream is the relay's client.
func (s *Server) authorizeStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	peer, secure := grpctls.Peer(stream.Context())
	if !secure {
		return handler(srv, stream)
	}
	caller, err := s.authorize(stream.Context(), peer, info.FullMethod)
	if err != nil {
		return s.toStatus(err, false).Err()
	}
	ctx, cancel := context.WithCancelCause(withCaller(stream.Context(), caller))
	defer cancel(nil)
	a := &authorizedStream{ServerStream: stream, server: s, peer: peer, caller: caller, method: info.FullMethod, ctx: ctx, cancel: cancel}
	defer s.streams.add(a)()
	err = handler(srv, a)
	if lost, ok := context.Cause(ctx).(*relayedError); ok { //nolint:errorlint // checkAccess passes it unwrapped
		return lost.status.Err() // the handler has only seen a cancellation
	}
	return err
}

// authorizedStream binds a stream's first message to the caller, and ends the stream if the caller loses its permission.
type authorizedStream struct {
	grpc.ServerStream

	server *Server
	// peer differs from caller if another server relays the stream.
	peer, caller identity.Identity
	method       string
	bound        bool

	ctx    context.Context //nolint:containedctx // scoped to the stream
	cancel context.CancelCauseFunc
}

// Context carries the caller, on whose behalf a follower relays the stream.
func (a *authorizedStream) Context() context.Context { return a.ctx }

// checkAccess cancels the stream if its caller, or the server that relays it, has lost access.
func (a *authorizedStream) checkAccess() error {
	var err error
	if a.peer != a.caller {
		err = a.server.checkForwarder(a.peer)
	}
	if err == nil {
		err = a.server.checkNotWithdrawn(a.caller)
	}
	if err == nil {
		return nil
	}
	lost := &relayedError{status: a.server.toStatus(err, false)}
	a.cancel(lost)
	return lost
}

func (a *authorizedStream) SendMsg(m any) error {
	if err := a.checkAccess(); err != nil {
		return err
	}
	return a.ServerStream.SendMsg(m)
}

func (a *authorizedStream) RecvMsg(m any) error {
	if err := a.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	if err := a.checkAccess(); err != nil || a.bound {
		return err
	}
	if err := a.server.bindRequest(a.caller, a.method, m); err != nil {
		return &relayedError{status: a.server.toStatus(err, false)}
	}
	a.bound = true
	return nil
}

// openStreams holds the authorized streams whose handlers are running.
type openStreams struct {
	mu  sync.Mutex
	all map[[2]identity.Identity]map[*authorizedStream]struct{} // by peer and caller, which alone decide the access
}

func (o *openStreams) add(a *authorizedStream) (remove func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.all == nil {
		o.all = map[[2]identity.Identity]map[*authorizedStream]struct{}{}
	}
	key := [2]identity.Identity{a.peer, a.caller}
	if o.all[key] == nil {
		o.all[key] = map[*authorizedStream]struct{}{}
	}
	o.all[key][a] = struct{}{}
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.all[key], a)
		if len(o.all[key]) == 0 {
			delete(o.all, key)
		}
	}
}

// endUnauthorized cancels the streams that have lost access.
func (o *openStreams) endUnauthorized() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, alike := range o.all {
		for a := range alike {
			if a.checkAccess() == nil { // otherwise the stream's interceptor reports the error
				break
			}
		}
	}
}
