package client

import (
	"context"
	"sync"
	"time"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// An attempt's timeout is meant to find a server that is dead or partitioned. But a read of a large state can outlast it at a healthy
// server, and a retry would only start that work over. While a read is pending, the client therefore probes the server with a cheap read, and
// each response extends the attempt by Config.Try. A probe has the connection and the options of the read, so it takes the same route, and
// fails if a follower has lost its leader or a leader its quorum.

// probesPerTry leaves each probe three quarters of Config.Try.
const probesPerTry = 4

// query is a request that only reads.
type query interface{ GetRead() *weirv1.ReadOptions }

// extensibleRead returns the options of a request whose attempts probes can extend. A probe itself is not such a request.
func (k *call) extensibleRead() (*weirv1.ReadOptions, bool) {
	q, reads := k.req.(query)
	if !reads || k.header != nil || k.method == weirv1.Members_ListMembers_FullMethodName {
		return nil, false
	}
	return q.GetRead(), true
}

// invokeProbing is invoke for a read. It ends at expiry, unless the server responds to probes.
func (k *call) invokeProbing(ctx context.Context, cc *conns.Conn, read *weirv1.ReadOptions, expiry time.Time) *Error {
	attempt, abandon := context.WithCancel(ctx)
	p := &prober{client: k.client, cc: cc, read: read}
	var failure *Error
	var probing sync.WaitGroup
	probing.Go(func() {
		failure = p.run(attempt, expiry)
		if failure != nil {
			abandon()
		}
	})
	e := k.invoke(attempt, cc)
	abandoned := attempt.Err() != nil && ctx.Err() == nil // only a failure does that
	abandon()
	probing.Wait()
	deadline, bounded := ctx.Deadline()
	switch {
	case e == nil:
		return nil
	case abandoned && isSilence(e):
		return failure
	case bounded && !clock.Wall().Before(deadline) && p.responsive && isTimeout(e):
		slow := &Error{Class: NotProposed, Reason: outcome.ReasonDeadline, Facts: map[string]string{}, Err: e.Err}
		return slow.saying(advice.With("the request timed out", "allow it more time, and check the load of the servers").
			Because("server %s is responding, but has not finished the request", cc.Target()))
	default:
		return e
	}
}

// isTimeout reports whether an error may be that of an expired deadline, which the server or a forwarding follower can notice first.
func isTimeout(e *Error) bool {
	return e.Reason == outcome.ReasonDeadline || e.Reason == outcome.ReasonUnreachable || e.Reason == outcome.ReasonLeaderUnreachable
}

// prober probes the server of one attempt.
type prober struct {
	client *Client
	cc     *conns.Conn
	read   *weirv1.ReadOptions
	// responsive is set while the last probe that has ended before the attempt was successful.
	responsive bool
}

// run returns the error of a probe once the attempt has expired, or nil once ctx has ended.
func (p *prober) run(ctx context.Context, expiry time.Time) *Error {
	try := p.client.config.Try
	for sleepUntil(ctx, expiry.Add(try/probesPerTry-try)) {
		e := p.probe(ctx, expiry)
		if deadline, bounded := ctx.Deadline(); ctx.Err() != nil || bounded && !clock.Wall().Before(deadline) {
			break
		}
		p.responsive = e == nil
		if e != nil {
			sleepUntil(ctx, expiry) // the read may still succeed
			return e
		}
		expiry = clock.Wall().Add(try)
	}
	return nil //nolint:nilerr // the read has ended, and reports its own result
}

func (p *prober) probe(ctx context.Context, expiry time.Time) *Error {
	ctx, cancel := context.WithDeadline(ctx, expiry)
	defer cancel()
	k := p.client.staleMembersCall(&weirv1.ListMembersResponse{})
	k.req = &weirv1.ListMembersRequest{Read: p.read}
	e := k.invoke(ctx, p.cc)
	if e != nil && e.Class != NotProposed { // a rejection of the probe says nothing about the read, which must be retried
		return unreachable(p.cc.Target(), conns.ErrNoResponse)
	}
	return e
}

func sleepUntil(ctx context.Context, t time.Time) bool {
	return clock.Sleep(ctx, clock.SystemTimers{}, t.Sub(clock.Wall())) == nil
}
