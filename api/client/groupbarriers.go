package client

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// The reason codes with which a wait for a barrier ends.
const (
	// ReasonBarrierCanceled means that the barrier has ended without completing.
	ReasonBarrierCanceled = "BARRIER_CANCELED"
	// ReasonValuesUnavailable means that the barrier has completed, but that its values are gone or not shown to this caller.
	ReasonValuesUnavailable = "BARRIER_VALUES_UNAVAILABLE"
)

// RequestBarrier opens a barrier of a group, and waits for it like [Client.WaitBarrier]. A name that the group remembers means the
// same barrier, so the call can be repeated. If that barrier had already ended, the result has EndedBeforeRequest set.
func (c *Client) RequestBarrier(ctx context.Context, group, name string) (*weirv1.GroupBarrier, error) {
	return c.requestAndFollow(ctx, &weirv1.RequestBarrierRequest{Group: group, Name: name})
}

// RequestCheckpoint is [Client.RequestBarrier] for a checkpoint, at which no shard waits.
func (c *Client) RequestCheckpoint(ctx context.Context, group, name string) (*weirv1.GroupBarrier, error) {
	return c.requestAndFollow(ctx, &weirv1.RequestBarrierRequest{Group: group, Name: name, Checkpoint: true})
}

func (c *Client) requestAndFollow(ctx context.Context, req *weirv1.RequestBarrierRequest) (*weirv1.GroupBarrier, error) {
	opened, err := c.OpenBarrier(ctx, req)
	if err != nil {
		return nil, err
	}
	return c.FollowBarrier(ctx, opened, nil)
}

// OpenBarrier requests a barrier, and does not wait for it. The header is optional. Without one, it waits for about a minute at most if
// one of the interval's checkpoints is open.
func (c *Client) OpenBarrier(ctx context.Context, req *weirv1.RequestBarrierRequest) (*weirv1.GroupBarrier, error) {
	for until := clock.Wall().Add(turnPatience); ; {
		attempt := proto.CloneOf(req)                                       // each needs a request id of its own
		resp, err := weirv1.NewGroupsClient(c).RequestBarrier(ctx, attempt) // the server holds it back while such a checkpoint is open
		if req.GetHeader() != nil || clock.Wall().After(until) || !c.mayGetTurn(ctx, req.GetGroup(), err) {
			return resp.GetBarrier(), err
		}
	}
}

const turnPatience = time.Minute

// mayGetTurn reports whether a request was rejected for a barrier that has ended since, or is one of the interval's checkpoints.
func (c *Client) mayGetTurn(ctx context.Context, group string, rejection error) bool {
	if Reason(rejection) != fsm.BarrierOpen.String() {
		return false
	}
	g, err := c.Group(ctx, group, nil)
	_, ofInterval := fsm.IntervalToken(g.GetBarrier().GetName())
	return err == nil && (g.GetBarrier() == nil || ofInterval)
}

// WaitBarrier waits for the end of a barrier, which need not have been opened yet. Without an error, the barrier has completed, and
// Arrivals has the value of every shard. With the reasons [ReasonBarrierCanceled], [ReasonValuesUnavailable] and [ReasonStillRunning],
// the barrier is returned too, as far as it is known.
func (c *Client) WaitBarrier(ctx context.Context, group, name string) (*weirv1.GroupBarrier, error) {
	return c.FollowBarrier(ctx, &weirv1.GroupBarrier{Group: group, Name: name}, nil)
}

// FollowBarrier is [Client.WaitBarrier] for a barrier that another call has returned. It passes the open barrier to progress, which
// may be nil, about every two seconds.
func (c *Client) FollowBarrier(ctx context.Context, b *weirv1.GroupBarrier, progress func(*weirv1.GroupBarrier)) (*weirv1.GroupBarrier, error) {
	if b.GetEndedAt() != 0 {
		return b, barrierError(b)
	}
	err := longPoll(ctx, func() (bool, error) {
		resp, err := weirv1.NewGroupsClient(c).GetGroupBarrier(ctx, &weirv1.GetGroupBarrierRequest{
			Group: b.GetGroup(), Name: b.GetName(), Number: b.GetNumber(), WaitMs: waitStepMS,
		})
		if latest := resp.GetBarrier(); latest != nil {
			latest.EndedBeforeRequest, b = b.GetEndedBeforeRequest() || latest.GetEndedBeforeRequest(), latest
		}
		if err == nil && b.GetEndedAt() == 0 && progress != nil {
			progress(b)
		}
		return b.GetEndedAt() != 0, err
	})
	switch {
	case err == nil:
		return b, barrierError(b)
	case ctx.Err() == nil:
		return nil, err
	}
	m := advice.Sayf("barrier %s of group %s was not seen to end", b.GetName(), b.GetGroup()).
		Next("wait again with: weir group barrier --wait-only %s", fsm.GroupArguments(b.GetGroup(), b.GetName()))
	if b.GetWaitsFor() != "" {
		m = m.Because("it was waiting for %s", b.GetWaitsFor())
	}
	return b, waitEnded(ctx, m, err)
}

// barrierError returns nil only for a completed barrier that has all its values.
func barrierError(b *weirv1.GroupBarrier) error {
	e := &Error{Class: Rejected, Reason: ReasonValuesUnavailable, Facts: map[string]string{}}
	m := advice.Sayf("barrier %s of group %s has completed, but its values are not available", b.GetName(), b.GetGroup())
	switch {
	case b.GetState() != weirv1.GroupBarrierState_GROUP_BARRIER_STATE_COMPLETED:
		e.Reason, e.Facts["cancel_code"] = ReasonBarrierCanceled, b.GetCancelCode()
		m = advice.Sayf("barrier %s of group %s has not completed", b.GetName(), b.GetGroup()).Because("%s", b.GetCancelCause())
		if b.GetFoundInStream() {
			return e.saying(m.Next("the shards open it again when they find it in their streams; remove that cause, and wait for it again"))
		}
		if b.GetCancelCode() == "store_restarted" {
			return e.saying(m.Next("request it again; the shards are starting again, and read their progress anew"))
		}
		if b.GetBegun() {
			return e.saying(m.Next("check whether its action, which had begun, has committed; another barrier needs another name"))
		}
		return e.saying(m.Next("request it again when that cause is gone"))
	case b.GetArrivalsStatus() == weirv1.ArrivalsStatus_ARRIVALS_STATUS_COMPLETE:
		return nil
	case b.GetArrivalsStatus() == weirv1.ArrivalsStatus_ARRIVALS_STATUS_WITHHELD:
		return e.saying(m.Because("only the group's operators and workers are shown them").Next("use an operator's certificate"))
	default:
		return e.saying(m.Because("its name was used earlier, and only a group's last %d barriers keep theirs", fsm.KeptArrivals).
			Next("for current values, request a barrier with another name"))
	}
}

// CancelBarrier ends a barrier without its action. If the action has begun, that needs force, which stops the shard that runs it. The
// barrier is then still open when the call returns, and the action may commit meanwhile.
func (c *Client) CancelBarrier(ctx context.Context, group, name string, force bool) (*weirv1.GroupBarrier, error) {
	resp, err := weirv1.NewGroupsClient(c).CancelBarrier(ctx, &weirv1.CancelBarrierRequest{Group: group, Name: name, Force: force})
	return resp.GetBarrier(), err
}

// GroupBarrier returns one barrier of a group as it is now.
func (c *Client) GroupBarrier(ctx context.Context, req *weirv1.GetGroupBarrierRequest) (*weirv1.GroupBarrier, error) {
	resp, err := weirv1.NewGroupsClient(c).GetGroupBarrier(ctx, req)
	return resp.GetBarrier(), err
}

// GroupBarriers lists a group's recent barriers, newest first, without their arrivals.
func (c *Client) GroupBarriers(ctx context.Context, group string, read *weirv1.ReadOptions) ([]*weirv1.GroupBarrier, error) {
	resp, err := weirv1.NewGroupsClient(c).ListGroupBarriers(ctx, &weirv1.ListGroupBarriersRequest{Read: read, Group: group})
	return resp.GetBarriers(), err
}

// Watermark returns the number that every shard of a group has reached. It is 0 until each has reported one.
func (c *Client) Watermark(ctx context.Context, group string) (int64, error) {
	resp, err := weirv1.NewGroupsClient(c).GetWatermark(ctx, &weirv1.GetWatermarkRequest{Group: group})
	return resp.GetWatermark(), err
}

// WaitWatermark returns a group's watermark once it is at least the given number. With an error, it returns the last one seen.
func (c *Client) WaitWatermark(ctx context.Context, group string, atLeast int64) (int64, error) {
	var seen *weirv1.GetWatermarkResponse
	err := longPoll(ctx, func() (bool, error) {
		resp, err := weirv1.NewGroupsClient(c).GetWatermark(ctx, &weirv1.GetWatermarkRequest{Group: group, AtLeast: atLeast, WaitMs: waitStepMS})
		if err == nil {
			seen = resp
		}
		return resp.GetWatermark() >= atLeast, err
	})
	if err != nil && seen != nil && ctx.Err() != nil {
		m := advice.Sayf("the watermark of group %s was %d, and had not reached %d", group, seen.GetWatermark(), atLeast)
		if holder := seen.GetHolder(); holder != nil {
			m = m.Because("%s", holder.GetDetail())
		}
		err = waitEnded(ctx, m, err)
	}
	return seen.GetWatermark(), err
}

// longPoll repeats a call that waits at the server. Only the context limits how long it looks for a leader.
func longPoll(ctx context.Context, step func() (done bool, err error)) error {
	for {
		done, err := step()
		e, _ := errors.AsType[*Error](err)
		switch timedOut := e != nil && e.Class == NotProposed && errors.Is(err, context.DeadlineExceeded); {
		case err == nil && done:
			return nil
		case err != nil && (!timedOut || ctx.Err() != nil):
			return err
		}
	}
}

func waitEnded(ctx context.Context, m advice.Message, last error) *Error {
	e := &Error{Class: NotProposed, Reason: ReasonStillRunning, Facts: map[string]string{}, Err: errors.Join(context.Cause(ctx), last)}
	return e.saying(m)
}
