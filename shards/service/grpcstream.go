package service

import (
	"context"
	"errors"
	"runtime/debug"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// KeyOfStream returns the key of a streaming gRPC call, or false for a call that any worker can serve. It must return the same result
// everywhere. first waits for the client's first message, and returns nil if there is none. The handler still receives that message.
type KeyOfStream func(ctx context.Context, method string, first func() any) (key string, ok bool)

// StreamServerInterceptor is [Service.UnaryServerInterceptor] for streaming calls. A stream that is still open Options.StreamGrace after
// its shard has begun to stop ends with the code Aborted.
func (s *Service[T]) StreamServerInterceptor(keyOf KeyOfStream) grpc.StreamServerInterceptor {
	return func(server any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) (err error) {
		t, routed := parseTicket(metadata.ValueFromIncomingContext(ss.Context(), routedKey))
		if routed {
			ss = routedStream{ServerStream: ss, ctx: t.origin.hideInCall(ss.Context())}
		}
		in := &inbox{ServerStream: ss, method: info.FullMethod, limit: int(s.forwarder.MaxBody)}
		confirm := func() { // in the header, because the sender must not pass on a message before it has the receipt
			if t.group == s.forwarder.group {
				_ = ss.SetHeader(metadata.Pairs(receiptKey, t.receipt(served))) // it fails only if the caller has gone
			}
		}
		key, keyed := keyOf(ss.Context(), info.FullMethod, in.first)
		if !keyed {
			confirm()
			return next(server, in)
		}
		ctx, incoming := withoutTicket(ss.Context())
		execute := func(r *request) string {
			confirm()
			err = executeStream(r, func() error { return next(server, &ownedStream{inbox: in, request: r}) })
			return failureOf(err)
		}
		if routed {
			if v := s.dispatch.serveRouted(ctx, key, t, execute); v != served {
				ss.SetTrailer(metadata.Pairs(receiptKey, t.receipt(v)))
				return notOwner()
			}
			return err
		}
		relay := func(to destination) error {
			return s.forwarder.relayStream(metadata.NewOutgoingContext(ctx, incoming), to, in)
		}
		out := outgoingRequest{key: key, usesTLS: callUsesTLS(ctx), size: func() int { return in.size }, remote: relay}
		if failure := s.dispatch.serveOrSend(ctx, out, execute); failure != nil {
			return withCode(failure)
		}
		return err
	}
}

// routedStream replaces the context of a stream.
type routedStream struct {
	grpc.ServerStream

	ctx context.Context //nolint:containedctx // that is how gRPC passes it
}

func (s routedStream) Context() context.Context { return s.ctx }

// executeStream runs the handler on a goroutine of its own. Only returning from the interceptor interrupts a blocked Recv or Send.
func executeStream(r *request, handler func() error) error {
	cut, returned := make(chan struct{}), make(chan struct{})
	defer r.openStream(r.ownership.dispatch.forwarder.StreamGrace, func() { close(cut) }).end()
	var err error
	var panicked any
	go func() {
		defer close(returned)
		defer func() {
			panicked = recover()
			if panicked != nil {
				r.ownership.state().Log().Error("the handler of a stream has panicked", "panic", panicked, "stack", string(debug.Stack()))
			}
		}()
		err = handler()
	}()
	select {
	case <-cut:
	case <-returned:
		if panicked != nil {
			panic(panicked) // for an outer interceptor that recovers
		}
		if !r.interrupted() && !r.ownership.hasCaused(err) {
			return err
		}
	}
	return codedError{ErrStopping, codes.Aborted}
}

// hasCaused reports whether a handler has returned because of the shard's stop. A stop cancels the contexts from [Keyed.Watch], and
// clients do not retry the code Canceled.
func (o *ownership) hasCaused(err error) bool {
	canceled := errors.Is(err, context.Canceled) || status.Code(err) == codes.Canceled
	return errors.Is(err, ErrStopping) || canceled && o.stopping.Err() != nil
}

// ownedStream is what the handler at the owner gets.
type ownedStream struct {
	*inbox

	request *request
}

func (s *ownedStream) Context() context.Context { return s.request }

func (s *ownedStream) SendMsg(m any) error {
	s.request.countMessage()
	return s.inbox.SendMsg(m)
}

// RecvMsg gives the handler no message after the shard has moved on, because the state that it would change is obsolete.
func (s *ownedStream) RecvMsg(m any) error {
	err := s.inbox.RecvMsg(m)
	s.request.ownership.shard.AddLoad(1)
	if !s.request.counted.Load() {
		return codedError{ErrStopping, codes.Aborted}
	}
	return err
}
