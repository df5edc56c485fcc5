package server

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/bounds"
	"github.com/weir-project/weir/api/internal/quota"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// Every call passes through this file before the interceptors see it, over gRPC and over HTTP:
//
//  1. It is counted against its certificate's quota, before its request is read.
//  2. Each of its messages is compared with the limits of package bounds, before it is decoded.
//  3. The text that a node has written is truncated, and its secrets are removed.
//
// On the way out, its response is counted until it has been sent, and its result is recorded (results.go).

// A throttled client has receiveTimeout to send a request, and a worker has sendTimeout to read an update of a watch. Both would
// otherwise stay in memory, the latter with the old state that it describes.
const (
	receiveTimeout = 10 * time.Second
	sendTimeout    = 30 * time.Second
)

// intake is the state of one call.
type intake struct {
	server  *Server
	method  string
	caller  identity.Identity
	account *quota.Account
	conn    *quota.Conn
	abort   context.CancelFunc // nil unless the connection is throttled
	// first is atomic because a session may still be receiving when its handler returns.
	first atomic.Pointer[firstMessage]
}

// firstMessage is a call's request, with the id that the caller has given it. The leader may replace the id in the request.
type firstMessage struct {
	request proto.Message
	id      string
}

type abortKey struct{}

// makeAbortable is gRPC's tap, which alone can replace the context that a blocked receive obeys.
func makeAbortable(ctx context.Context, _ *tap.Info) (context.Context, error) {
	if quota.ConnOf(ctx) == nil {
		return ctx, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	return context.WithValue(ctx, abortKey{}, cancel), nil
}

// admitCall counts a call until done is called. A call whose metadata names a caller that it may not speak for counts as its peer's,
// and is then denied by the interceptor.
func (s *Server) admitCall(ctx context.Context, method string, kind quota.Kind) (in *intake, done func(), err error) {
	peer, _ := grpctls.Peer(ctx)
	caller, _ := s.callerOf(ctx, peer)
	in = &intake{server: s, method: method, caller: caller, account: s.quotas.Of(caller), conn: quota.ConnOf(ctx)}
	in.abort, _ = ctx.Value(abortKey{}).(context.CancelFunc)
	done, err = in.account.Open(kind)
	if err != nil {
		in.conn.ChargeRejection()
		err = s.toStatus(err, false).Err()
		in.finish(ctx, nil, err)
		return nil, nil, err
	}
	return in, done, nil
}

// receive reads a message into m. memory is nil for the messages of a stream, which are handled one at a time.
func (in *intake) receive(read func(any) error, m proto.Message, memory *bounds.Reservation) error {
	incoming := &bounds.Incoming{Message: m}
	if err := read(incoming); err != nil {
		return err
	}
	if err := in.decode(incoming, memory); err != nil {
		return &relayedError{status: in.server.toStatus(err, false)}
	}
	if in.first.Load() == nil {
		first := &firstMessage{request: m}
		if change, ok := m.(mutation); ok {
			first.id = change.GetHeader().GetRequestId()
		}
		in.first.Store(first)
	}
	return nil
}

// promptly is receive with receiveTimeout.
func (in *intake) promptly(read func(any) error, m proto.Message, memory *bounds.Reservation) error {
	defer in.abortAfter(receiveTimeout)()
	return in.receive(read, m, memory)
}

// abortAfter ends the call of a throttled connection after a time, unless stop is called first.
func (in *intake) abortAfter(d time.Duration) (stop func()) {
	if in.abort == nil {
		return func() {}
	}
	timeout, cancel := context.WithTimeout(context.Background(), d)
	disarm := context.AfterFunc(timeout, in.abort)
	return func() {
		disarm()
		cancel()
	}
}

func (in *intake) decode(incoming *bounds.Incoming, memory *bounds.Reservation) (err error) {
	m, checker, worker := incoming.Message, in.server.bounds, in.account.IsWorker()
	if incoming.Decoded {
		incoming.Encoded, err = proto.Marshal(m)
		if err != nil {
			return apierror.Malformed("request", "cannot be encoded as protobuf: "+err.Error())
		}
	}
	size, err := checker.Check(incoming.Encoded, m.ProtoReflect().Descriptor(), worker)
	in.conn.ChargeMessage(size)
	if err != nil {
		return err
	}
	if !incoming.Decoded {
		if memory != nil && !memory.Grow(size.Memory()) {
			return &apierror.Error{
				Kind: apierror.Overloaded, Want: bounds.MaxMemory,
				Text:     fmt.Sprintf("the large requests in flight exceed this server's memory limit of %d MiB", bounds.MaxMemory>>20),
				NextStep: "retry, or send smaller requests",
			}
		}
		if err := proto.Unmarshal(incoming.Encoded, m); err != nil {
			return apierror.Malformed("request", "is not a valid protobuf message: "+err.Error())
		}
	}
	if size.TextBytes > 0 {
		checker.CleanText(m, worker)
	}
	return nil
}

// withIntake returns a service whose unary methods pass through the intake. An interceptor would see a request only once it is decoded.
func (s *Server) withIntake(service *grpc.ServiceDesc) *grpc.ServiceDesc {
	guarded := *service
	guarded.Methods = slices.Clone(service.Methods)
	for i, method := range service.Methods {
		name := "/" + service.ServiceName + "/" + method.MethodName
		guarded.Methods[i].Handler = func(impl any, ctx context.Context, read func(any) error, next grpc.UnaryServerInterceptor) (any, error) {
			in, done, err := s.admitCall(ctx, name, quota.Short)
			if err != nil {
				return nil, err
			}
			defer done()
			memory := in.account.Memory()
			defer memory.Release()
			resp, err := method.Handler(impl, ctx, func(m any) error { return in.promptly(read, m.(proto.Message), memory) }, next)
			var outgoing any
			if err == nil {
				outgoing, err = in.respond(ctx, resp.(proto.Message))
			}
			if err != nil {
				in.conn.ChargeRejection()
			}
			in.finish(ctx, resp, err)
			return outgoing, err
		}
	}
	return &guarded
}

// respond charges a unary response to its caller, and returns it in the form that the transport needs.
func (in *intake) respond(ctx context.Context, resp proto.Message) (any, error) {
	in.conn.ChargeResponse(resp)
	_, mutates := in.first.Load().request.(mutation)
	switch sent, err := in.account.Send(resp, mutates); {
	case err != nil:
		return nil, in.server.toStatus(err, false).Err()
	case sent == nil:
	case overHTTP(ctx): // the gateway ends the context once it has written the response
		context.AfterFunc(ctx, sent)
	default:
		return &bounds.Outgoing{Message: resp, Sent: sent}, nil
	}
	return resp, nil
}

func overHTTP(ctx context.Context) bool { return grpc.ServerTransportStreamFromContext(ctx) == nil }

// interceptStream passes a stream through the intake, and then authorizes it.
func (s *Server) interceptStream(impl any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	kind := quota.Watch
	if info.FullMethod == weirv1.NodeSession_Session_FullMethodName {
		kind = quota.Session
	}
	in, done, err := s.admitCall(stream.Context(), info.FullMethod, kind)
	if err != nil {
		return err
	}
	defer done()
	defer in.conn.ChargeRejection() // a stream is meant to last
	err = s.authorizeStream(impl, &checkedStream{ServerStream: stream, intake: in, kind: kind}, info, func(impl any, stream grpc.ServerStream) error {
		if err := s.checkCallersCluster(stream.Context()); err != nil {
			return err
		}
		return handler(impl, stream)
	})
	in.finish(stream.Context(), nil, err)
	return err
}

// checkedStream receives its messages through the intake.
type checkedStream struct {
	grpc.ServerStream

	intake *intake
	kind   quota.Kind
}

func (c *checkedStream) RecvMsg(m any) error {
	if c.kind == quota.Session { // it ends by itself if its Hello or its heartbeats do not arrive
		return c.intake.receive(c.ServerStream.RecvMsg, m.(proto.Message), nil)
	}
	return c.intake.promptly(c.ServerStream.RecvMsg, m.(proto.Message), nil)
}

func (c *checkedStream) SendMsg(m any) error {
	if c.kind == quota.Session { // it ends by itself if its node stops reading, and its leases must not depend on other calls
		c.intake.noteClose(m.(*weirv1.SessionResponse).GetClose())
		return c.ServerStream.SendMsg(m)
	}
	if c.intake.account.IsWorker() {
		defer c.intake.abortAfter(sendTimeout)()
	}
	switch sent, err := c.intake.account.Send(m.(proto.Message), false); {
	case err != nil:
		return &relayedError{status: c.intake.server.toStatus(err, false)}
	case sent == nil:
	case overHTTP(c.Context()):
		defer sent()
	default:
		m = &bounds.Outgoing{Message: m.(proto.Message), Sent: sent}
	}
	return c.ServerStream.SendMsg(m)
}
