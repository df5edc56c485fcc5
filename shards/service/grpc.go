package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/weir-project/weir/shards"
)

const (
	routedKey  = "weir-routed"  // as routedHeader
	receiptKey = "weir-receipt" // as receiptHeader, but a trailer
)

// KeyOfCall returns the key of a gRPC request, or false for a call that any worker can serve. It must return the same result everywhere.
type KeyOfCall func(ctx context.Context, method string, request any) (key string, ok bool)

// UnaryServerInterceptor has the owner of each call's key execute it. There, [Service.Owned] returns the shard. A call that it fails has
// the code Unavailable if it is safe to repeat, and Unknown if it may have been executed. Messages must be protocol buffers.
// The peer of a forwarded call has an empty address, and no certificates.
func (s *Service[T]) UnaryServerInterceptor(keyOf KeyOfCall) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, message any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (reply any, err error) {
		t, routed := parseTicket(metadata.ValueFromIncomingContext(ctx, routedKey))
		if routed {
			ctx = t.origin.hideInCall(ctx)
		}
		confirm := func(v verdict) {
			_ = grpc.SetTrailer(ctx, metadata.Pairs(receiptKey, t.receipt(v))) // it fails only if the caller has gone
		}
		key, keyed := keyOf(ctx, info.FullMethod, message)
		if !keyed {
			if t.group == s.forwarder.group { // another version of the application has a key for this method
				confirm(served)
			}
			return next(ctx, message)
		}
		ctx, incoming := withoutTicket(ctx)
		execute := func(r *request) string {
			if routed { // first, because an outer interceptor may turn a panic into a response
				confirm(served)
			}
			reply, err = next(r, message)
			if r.inDoubt.Load() {
				reply, err = nil, withCode(fmt.Errorf("%w: %w", ErrOutcomeUnknown, errNotSaved))
			}
			return failureOf(err)
		}
		if routed {
			if v := s.dispatch.serveRouted(ctx, key, t, execute); v != served {
				confirm(v)
				return nil, notOwner()
			}
			return reply, err
		}
		relay := func(to destination) error {
			reply = newMessage(info.FullMethod, protoreflect.MethodDescriptor.Output)
			return s.forwarder.relayCall(metadata.NewOutgoingContext(ctx, incoming), to, info.FullMethod, message, reply)
		}
		out := outgoingRequest{key: key, usesTLS: callUsesTLS(ctx), size: sizeOf(message), remote: relay}
		if failure := s.dispatch.serveOrSend(ctx, out, execute); failure != nil {
			return nil, withCode(failure)
		}
		return reply, err
	}
}

// UnaryClientInterceptor sends each call that has a key to its owner, instead of over the intercepted connection. It has to be the last
// interceptor. Its own errors have the codes of [Service.UnaryServerInterceptor], and match [ErrNotExecuted] or [ErrOutcomeUnknown].
//
// gRPC does not tell an interceptor whether its connection uses TLS, so the client needs Options.PeerTLS or Options.PlaintextPeers.
func (c *Client) UnaryClientInterceptor(keyOf KeyOfCall) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, message, reply any, cc *grpc.ClientConn, next grpc.UnaryInvoker, o ...grpc.CallOption) error {
		key, keyed := keyOf(ctx, method, message)
		if !keyed {
			return next(ctx, method, message, reply, cc, o...)
		}
		invoke := func(to destination) error { return c.forwarder.invoke(ctx, to, method, message, reply, o...) }
		return withCode(c.forwarder.deliver(ctx, outgoingRequest{key: key, usesTLS: true, size: sizeOf(message), remote: invoke}))
	}
}

func sizeOf(message any) func() int {
	return func() int {
		m, _ := message.(proto.Message)
		return proto.Size(m)
	}
}

func notOwner() error {
	return status.Error(codes.FailedPrecondition, "this worker does not own the key")
}

// failureOf is the result of an [execution] whose handler has returned err.
func failureOf(err error) string {
	switch code := status.Code(err); code { //nolint:exhaustive // the other codes blame the caller
	case codes.Unknown, codes.DeadlineExceeded, codes.Internal, codes.Unavailable, codes.DataLoss:
		return "the code " + code.String()
	default:
		return ""
	}
}

// withoutTicket hides the ticket from the application, and returns the other metadata.
func withoutTicket(ctx context.Context) (context.Context, metadata.MD) {
	incoming, _ := metadata.FromIncomingContext(ctx) // a copy
	incoming.Delete(routedKey)
	return metadata.NewIncomingContext(ctx, incoming), incoming
}

func withTicket(ctx context.Context, to destination) context.Context {
	outgoing, _ := metadata.FromOutgoingContext(ctx)
	return metadata.NewOutgoingContext(ctx, metadata.Join(metadata.MD{routedKey: to.ticket.values()}, outgoing))
}

func sameAuthority(ctx context.Context) grpc.CallOption {
	return grpc.CallAuthority(strings.Join(metadata.ValueFromIncomingContext(ctx, ":authority"), ""))
}

// invoke makes one attempt at one worker.
func (f *forwarder) invoke(ctx context.Context, to destination, method string, message, reply any, options ...grpc.CallOption) error {
	conn, err := f.grpc.acquire(to.Address, f.connect)
	if err != nil {
		return &undelivered{err}
	}
	var reached peer.Peer // set once the call has been given to a connection
	var trailer metadata.MD
	ctx, attempt := f.supervise(withTicket(ctx, to), to)
	defer attempt.end()
	// A call that waited for a dead owner would not notice the next one.
	options = append(slices.Clip(options), grpc.Peer(&reached), grpc.Trailer(&trailer), grpc.WaitForReady(false))
	err = conn.Invoke(ctx, method, message, reply, options...)
	f.grpc.release(conn, reached.Addr == nil)
	switch {
	case reached.Addr != nil:
		return f.checkCall(ctx, to, trailer, err)
	case status.Code(err) == codes.Unavailable, endedBySupervision(ctx) != nil:
		return &undelivered{err}
	default:
		return err
	}
}

// checkCall returns the result of a call that was sent, and has ended with that trailer and error.
func (f *forwarder) checkCall(ctx context.Context, to destination, trailer metadata.MD, err error) error {
	v := f.readReceipt(to, trailer.Get(receiptKey))
	switch code := status.Code(err); {
	case v == served:
		return err
	case v != noReceipt:
		return v.refusal(to)
	case endedBySupervision(ctx) != nil:
		return brokenConnection(context.Cause(ctx))
	case code == codes.Canceled, code == codes.DeadlineExceeded, f.callNeedsNoReceipt(code):
		return err
	case code == codes.Unavailable:
		return brokenConnection(errors.New(status.Convert(err).Message()))
	default:
		return missingReceipt(to, "the code "+code.String())
	}
}

// callNeedsNoReceipt is [forwarder.needsNoReceipt] for gRPC.
func (f *forwarder) callNeedsNoReceipt(code codes.Code) bool {
	rejectsCaller := code == codes.InvalidArgument || code == codes.Unauthenticated || code == codes.PermissionDenied
	return code == codes.ResourceExhausted || rejectsCaller && f.self == ""
}

// relayCall is invoke for a call that this worker has received. It passes the owner's metadata on.
func (f *forwarder) relayCall(ctx context.Context, to destination, method string, message, reply any) error {
	var header, trailer metadata.MD
	err := f.invoke(ctx, to, method, message, reply, grpc.Header(&header), grpc.Trailer(&trailer), sameAuthority(ctx))
	if _, again := errors.AsType[*undelivered](err); !again && !errors.Is(err, ErrOutcomeUnknown) {
		trailer.Delete(receiptKey)
		_ = grpc.SetHeader(ctx, header) // these fail only if the caller has gone
		_ = grpc.SetTrailer(ctx, trailer)
	}
	return err
}

// newMessage returns a request or a response of a method. If the type is not registered, an empty message carries it as unknown fields.
func newMessage(method string, side func(protoreflect.MethodDescriptor) protoreflect.MessageDescriptor) proto.Message {
	name := protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", "."))
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(name)
	if m, ok := found.(protoreflect.MethodDescriptor); ok {
		if registered, err := protoregistry.GlobalTypes.FindMessageByName(side(m).FullName()); err == nil {
			return registered.New().Interface()
		}
	}
	return &emptypb.Empty{}
}

// codedError is an error of a delivery with its gRPC code.
type codedError struct {
	error

	code codes.Code
}

func (e codedError) GRPCStatus() *status.Status { return status.New(e.code, e.Error()) }

func (e codedError) Unwrap() error { return e.error }

func withCode(err error) error {
	switch {
	case errors.Is(err, shards.ErrUnknownShard):
		return codedError{err, codes.NotFound}
	case errors.Is(err, ErrNotExecuted):
		return codedError{err, codes.Unavailable}
	case errors.Is(err, ErrOutcomeUnknown):
		return codedError{err, codes.Unknown}
	default:
		return err
	}
}
