package client

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
)

// progressEvery is the length of one long poll.
const progressEvery = time.Second

// WaitChangefeed returns when the sink has every transaction that was committed at the source before the call, or with the
// context's error. It calls progress, which may be nil, about once a second with what the sink still lacks.
func (c *Client) WaitChangefeed(ctx context.Context, name string, progress func(waitsFor string)) (*weirv1.Position, error) {
	req := &weirv1.WaitChangefeedRequest{Name: name, WaitMs: uint32(progressEvery.Milliseconds())}
	for {
		resp, err := poll(ctx, c, weirv1.NewVerificationsClient(c).WaitChangefeed, req)
		if err != nil || resp.GetReached() {
			return resp.GetPosition(), err
		}
		req.Position = resp.GetPosition()
		if progress != nil {
			progress(resp.GetWaitsFor())
		}
	}
}

// VerifyChangefeed compares a changefeed's sink with its source, and returns the result; a difference is not an error. The
// request needs no id. It calls progress, which may be nil, about once a second. Ending the context cancels the verification.
func (c *Client) VerifyChangefeed(
	ctx context.Context, req *weirv1.VerifyChangefeedRequest, progress func(*weirv1.VerifyChangefeedResponse),
) (*weirv1.VerifyChangefeedResponse, error) {
	req, service := proto.CloneOf(req), weirv1.NewVerificationsClient(c)
	req.WaitMs = uint32(progressEvery.Milliseconds())
	if req.GetId() == "" {
		req.Id = c.config.NewID()
	}
	for {
		resp, err := poll(ctx, c, service.VerifyChangefeed, req)
		if err != nil && ctx.Err() != nil {
			leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.config.Try)
			req.Cancel = true
			_, _ = service.VerifyChangefeed(leaving, req) // otherwise the leader soon notices that nobody polls
			cancel()
		}
		if err != nil || resp.GetDone() {
			return resp, err
		}
		if progress != nil {
			progress(resp)
		}
	}
}

// poll makes one call of a series. Config.Call bounds how long the cluster may be unavailable, and ctx the whole series.
func poll[Req, Resp any](
	ctx context.Context, c *Client, method func(context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) (Resp, error) {
	call, cancel := context.WithTimeout(ctx, c.config.Call+progressEvery)
	defer cancel()
	resp, err := method(call, req)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return resp, err
}
