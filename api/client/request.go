package client

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// NewRequest returns a header with a new request id and the current log time, which it reads from the leader. A caller
// that keeps the header can retry the request at any later time without a second effect. A call without a header creates
// its own.
func (c *Client) NewRequest(ctx context.Context) (*weirv1.RequestHeader, error) {
	now, e := c.fetchRequestTime(ctx)
	if e != nil {
		return nil, e
	}
	return &weirv1.RequestHeader{RequestId: c.config.NewID(), RequestTimeMs: now, By: c.config.By}, nil
}

// prepare completes the header of a mutating request, and checks that the request can be marshaled.
func (k *call) prepare(ctx context.Context) *Error {
	if m, mutates := k.req.(interface{ GetHeader() *weirv1.RequestHeader }); mutates {
		if e := k.completeHeader(ctx, m.GetHeader()); e != nil {
			return e
		}
	}
	if _, err := proto.Marshal(k.req); err != nil {
		return k.withRequestID(&Error{
			Class: Invalid, Reason: outcome.ReasonMalformed, Facts: map[string]string{}, Err: err,
			Message: fmt.Sprintf("the request cannot be sent: %v", err),
		})
	}
	return nil
}

// completeHeader fills in the header's unset fields. An id without a timestamp gets the current log time.
func (k *call) completeHeader(ctx context.Context, h *weirv1.RequestHeader) *Error {
	full := &weirv1.RequestHeader{}
	proto.Merge(full, h)
	if full.GetBy() == "" {
		full.By = k.client.config.By
	}
	if full.GetRequestId() == "" {
		full.RequestId, full.RequestTimeMs = k.client.config.NewID(), 0
	}
	// A transfer is no log entry, and must work when the leader cannot be asked for the time.
	if full.GetRequestTimeMs() == 0 && k.method != weirv1.Members_TransferLeadership_FullMethodName {
		now, e := k.client.requestTime(ctx)
		if e != nil {
			return e
		}
		full.RequestTimeMs, k.ownTime = now, true
	}
	k.stamp(full)
	return nil
}

// stamp sets the header in a copy of the request.
func (k *call) stamp(h *weirv1.RequestHeader) {
	k.header = h
	k.req = proto.Clone(k.req)
	m := k.req.ProtoReflect()
	m.Set(m.Descriptor().Fields().ByName("header"), protoreflect.ValueOfMessage(h.ProtoReflect()))
}

const (
	reasonTooOld       = "REQUEST_TOO_OLD"
	reasonTooNew       = "REQUEST_TOO_NEW"
	reasonFeatureLevel = "FEATURE_LEVEL"
)

// outOfWindow reports whether the reason rejects a request for its timestamp alone.
func outOfWindow(reason string) bool { return reason == reasonTooOld || reason == reasonTooNew }

// mayRestamp reports whether this call chose the timestamp and none of its attempts can have been applied. A timestamp
// that the caller chose is never changed: there may have been attempts before this call.
func (k *call) mayRestamp() bool { return k.ownTime && !k.maybeApplied }

// restamp gives a rejected request the current log time. It backs off first: after a burst of requests no timestamp is
// valid until the next tick.
func (k *call) restamp(ctx context.Context, wait *backoff, rejection *Error) *Error {
	if wait.wait(ctx) != nil {
		return rejection
	}
	now, e := k.client.fetchRequestTime(ctx)
	if e != nil {
		return k.withRequestID(e)
	}
	header := proto.CloneOf(k.header)
	header.RequestTimeMs = now
	k.stamp(header)
	return nil
}

// batchOutOfWindow returns an error for the whole call if a batch has items that were rejected for their timestamp, and that
// rejection is not final. There are two such cases. If an earlier attempt may have applied the items, their outcome is
// unknown. If no item was applied and the call chose the timestamp, the batch can be sent again with a new one.
func (k *call) batchOutOfWindow() *Error {
	batch, ok := k.resp.(interface{ GetVerdicts() []*weirv1.AdmitVerdict })
	if !ok {
		return nil
	}
	var rejection *weirv1.Refusal
	all := true
	for _, v := range batch.GetVerdicts() {
		if outOfWindow(v.GetRefusal().GetReason()) {
			rejection = v.GetRefusal()
		} else {
			all = false
		}
	}
	if rejection != nil && (k.maybeApplied || all && k.mayRestamp()) {
		return k.withRequestID(&Error{
			Class: Rejected, Reason: rejection.GetReason(), Message: rejection.GetMessage(), Facts: rejection.GetFacts(),
		})
	}
	return nil
}
