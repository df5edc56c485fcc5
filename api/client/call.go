package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/dialer"
	"github.com/weir-project/weir/internal/rpc/outcome"
	"github.com/weir-project/weir/internal/rpc/unresolved"
)

// errNoStream is returned by NewStream. NodeDialer, Backup and Watch open their streams directly.
var errNoStream = errors.New("this connection supports only unary calls")

// NewStream implements grpc.ClientConnInterface. It always fails.
func (*Client) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errNoStream
}

// Invoke implements grpc.ClientConnInterface, with server selection and retries. It completes the header of a mutation, and
// ignores call options.
func (c *Client) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	req, isMessage := args.(proto.Message)
	resp, replyIsMessage := reply.(proto.Message)
	if !isMessage || !replyIsMessage {
		return &Error{Class: Fault, Reason: outcome.ReasonInternal, Message: fmt.Sprintf("%T is not a protobuf message", args)}
	}
	ctx, cancel := c.withCallTimeout(ctx)
	defer cancel()
	k := &call{client: c, method: method, req: req, resp: resp, attemptTimeout: max(c.attemptTimeout(method, req), dialer.Patience(ctx))}
	if e := k.run(ctx); e != nil {
		return e
	}
	return nil
}

// attemptTimeout is Config.Try, except for calls that block at the server.
func (c *Client) attemptTimeout(method string, req proto.Message) time.Duration {
	const (
		agentWork   = 5 * time.Minute // a retry would start the work over
		taskPoll    = 2 * time.Second // twice as long as the leader holds a poll
		replayTries = 10
	)
	switch r := req.(type) {
	case *weirv1.ListEntriesRequest, *weirv1.ListOwnershipRequest: // may replay the log from a snapshot
		return replayTries * c.config.Try
	case *weirv1.WaitChangefeedRequest: // it waits for an agent's queries too
		return replayTries*c.config.Try + time.Duration(r.GetWaitMs())*time.Millisecond
	case interface{ GetWaitMs() uint32 }:
		return c.config.Try + time.Duration(r.GetWaitMs())*time.Millisecond
	case *weirv1.TransferLeadershipRequest: // may have to reach the leader with Raft's heartbeats
		return 2 * c.config.Try
	case *weirv1.SetShardsRequest: // a long list may need several commands
		return time.Duration(1+len(r.GetShards())/fsm.MaxShardsPerCommand) * c.config.Try
	case *weirv1.CheckChangefeedRequest:
		return agentWork
	case *weirv1.DryRunRequest:
		m := r.ProtoReflect()
		set := m.WhichOneof(m.Descriptor().Oneofs().ByName("request"))
		if set != nil && unresolved.Is(m.Get(set).Message().Interface()) {
			return agentWork
		}
	}
	switch serviceOf(method) {
	case weirv1.Sources_ServiceDesc.ServiceName, weirv1.Sinks_ServiceDesc.ServiceName:
		return agentWork
	case weirv1.NodeTasks_ServiceDesc.ServiceName:
		return taskPoll
	default:
		return c.config.Try
	}
}

func serviceOf(method string) string {
	service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	return service
}

func (c *Client) withCallTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, c.config.Call)
}

// call holds the state of one request across its attempts.
//
// An attempt can fail after the leader has proposed the request, so a failure does not show that nothing happened. A call
// therefore works as follows:
//
//  1. It fixes the request's id and timestamp. The state machine applies an id at most once.
//  2. It tries each known server once per round, and the leader first if a server names it. Between rounds it backs off.
//  3. An attempt whose outcome is unknown sets maybeApplied. From then on, only the verdict that is cached for the id ends the call
//     with a definite result. Any other rejection describes just its own attempt, and is returned with the class Unknown.
//  4. If the timestamp is outside the deduplication window, the call takes a new one, unless maybeApplied is set. The first verdict
//     may have been evicted by then, and a new timestamp would let the request be applied twice.
type call struct {
	client         *Client
	method         string
	req, resp      proto.Message
	attemptTimeout time.Duration

	header  *weirv1.RequestHeader // nil for a read
	ownTime bool                  // this call chose the header's timestamp
	// maybeApplied is set once an attempt has an unknown outcome.
	maybeApplied bool
	lastErr      *Error
}

// maxRestamps bounds the new timestamps of one call. With the default backoff, that many attempts span several ticks.
const maxRestamps = 5

// run tries servers until one has decided the request or the context ends.
func (k *call) run(ctx context.Context) *Error {
	if e := k.prepare(ctx); e != nil {
		return e
	}
	find, wait := k.client.finder.search(), k.client.backoff()
	for restamps := 0; ; {
		if ctx.Err() != nil {
			return k.contextError(ctx)
		}
		address, ok := find.next()
		if !ok {
			if e := k.nextRound(ctx, find, wait); e != nil {
				return e
			}
			continue
		}
		e := k.attempt(ctx, address)
		if e == nil {
			k.client.recordSuccess(address)
			return nil
		}
		if outOfWindow(e.Reason) && k.mayRestamp() && restamps < maxRestamps {
			restamps++
			if e := k.restamp(ctx, wait, e); e != nil {
				return e
			}
			find.restart()
			continue
		}
		k.client.finder.demoteIfOutdated(address, e)
		if decided := k.finalError(e); decided != nil {
			return decided
		}
		k.client.recordFailure(find, address, e)
	}
}

// nextRound backs off after every server has been tried, or returns the error that ends the call.
func (k *call) nextRound(ctx context.Context, find *search, wait *backoff) *Error {
	if e := k.client.finalRejection(find); e != nil && !k.maybeApplied {
		return k.withRequestID(e)
	}
	if wait.wait(ctx) != nil {
		return k.contextError(ctx)
	}
	find.restart()
	return nil
}

// connect returns a connection that is ready. After an error, nothing has been sent.
func (c *Client) connect(ctx context.Context, address string) (*conns.Conn, *Error) {
	cc, err := c.conns.Get(address)
	if err == nil {
		err = conns.Ready(ctx, cc)
	}
	if err != nil {
		return nil, unreachable(address, err)
	}
	return cc, nil
}

// attempt sends the request to one server.
func (k *call) attempt(ctx context.Context, address string) *Error {
	expiry := clock.Wall().Add(k.attemptTimeout)
	try, cancel := context.WithDeadline(ctx, expiry)
	defer cancel()
	cc, e := k.client.connect(try, address)
	if e != nil {
		return e
	}
	proto.Reset(k.resp)
	if read, ok := k.extensibleRead(); ok {
		e = k.invokeProbing(k.client.allowRelay(ctx, cc), cc, read, expiry)
	} else {
		e = k.invoke(k.client.allowRelay(try, cc), cc)
	}
	if e != nil {
		return k.withRequestID(e)
	}
	if resp, ok := k.resp.(interface{ GetHeader() *weirv1.ResponseHeader }); ok {
		k.client.observeLogTime(resp.GetHeader())
	}
	return k.batchOutOfWindow()
}

// invoke makes the call on one connection, and checks which cluster has responded.
func (k *call) invoke(ctx context.Context, cc *conns.Conn) *Error {
	var header metadata.MD
	pin := k.client.pin
	if err := cc.Invoke(pin.outgoing(ctx), k.method, k.req, k.resp, grpc.Header(&header)); err != nil {
		return pin.check(cc.Target(), clusterOf(header), decode(err, cc.Target(), k.header != nil))
	}
	return pin.check(cc.Target(), clusterOf(header), nil)
}

// finalError records a failed attempt. It returns the error that ends the call, or nil if the call should be retried.
func (k *call) finalError(e *Error) *Error {
	k.lastErr = moreInformative(k.lastErr, e)
	switch e.Class {
	case NotProposed:
		return nil
	case Unknown:
		k.maybeApplied = k.header != nil
		return nil
	case Rejected, Invalid, Fault:
	default:
	}
	if k.maybeApplied && !isCachedVerdict(e) {
		unknown := *e
		unknown.Class = Unknown
		return &unknown
	}
	return e
}

// moreInformative returns the one of two failures that tells the user more. A server's response is preferred to a TLS error,
// and both to an unreachable server. A name lookup that had not finished says nothing, so any later failure replaces it.
func moreInformative(last, e *Error) *Error {
	if last != nil && last.awaitsLookup() {
		return e
	}
	if last != nil && (e.Reason == outcome.ReasonUnreachable || e.isTLS() && last.Reason != outcome.ReasonUnreachable) {
		return last
	}
	return e
}

// isCachedVerdict reports whether e is a verdict cached under the request id, and therefore covers earlier attempts too. A
// rejection issued before the id lookup, or after the verdict may have been evicted, says nothing about those attempts.
func isCachedVerdict(e *Error) bool {
	switch e.Reason {
	case reasonTooOld, reasonTooNew, reasonFeatureLevel:
		return false
	default:
		return e.Facts[outcome.FactIndex] != ""
	}
}

// contextError returns the error of a call whose context is done.
func (k *call) contextError(ctx context.Context) *Error {
	cause := context.Cause(ctx)
	if k.maybeApplied {
		e := &Error{Class: Unknown, Reason: outcome.ReasonOutcomeUnknown, Facts: k.lastErr.Facts, Err: errors.Join(cause, k.lastErr.Err)}
		return k.withRequestID(e.saying(advice.Sayf("the outcome of request %s is unknown", k.header.GetRequestId()).
			Because("%s", k.lastErr.Parts().Summary).Next("retry with the same request id to get the result")))
	}
	if k.lastErr == nil {
		return k.withRequestID(searchEnded(ctx, nil))
	}
	return searchEnded(ctx, k.lastErr)
}

// withRequestID adds the request's id and timestamp to e, so that the caller can retry.
func (k *call) withRequestID(e *Error) *Error {
	if k.header != nil {
		e.RequestID, e.RequestTimeMS = k.header.GetRequestId(), k.header.GetRequestTimeMs()
	}
	return e
}
