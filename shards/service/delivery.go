package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/traffic"
)

// A new owner wakes a held request at once. These delays only pace the attempts at an owner that has not changed.
const firstRetry, lastRetry = 20 * time.Millisecond, 500 * time.Millisecond

// errCutOff ends a wait that would be in vain: a worker without a lease learns of no new owner, while its peers may know one already.
var errCutOff = errors.New("this worker has lost the cluster; send the request to another")

// undelivered says why an attempt has certainly not executed its request.
type undelivered struct{ cause error }

func (u *undelivered) Error() string { return u.cause.Error() }

// outgoingRequest is a request on its way to the owner of its key.
type outgoingRequest struct {
	key string
	// usesTLS is set unless the caller is known to have chosen plaintext.
	usesTLS bool
	// size returns the memory that it takes while it is held.
	size func() int
	// local, which may be nil, executes it here, or returns false. remote is repeated only after an *undelivered error.
	local  func() bool
	remote func(destination) error
}

// destination is where one attempt goes.
type destination struct {
	shards.Owner

	key    string
	ticket ticket
}

func (d destination) peer() traffic.Peer { return traffic.Peer{Node: d.Node, Address: d.Address} }

// deliver has the request executed, and returns the result of its last remote attempt.
func (f *forwarder) deliver(ctx context.Context, out outgoingRequest) error {
	if out.local != nil && out.local() {
		return nil
	}
	route, err := f.attempt(ctx, out)
	if obstacle, again := errors.AsType[*undelivered](err); again {
		err = f.deliverLater(ctx, out, route, obstacle)
	}
	switch {
	case errors.Is(err, ErrNotExecuted):
		f.meter.NotExecuted.Add(1)
	case errors.Is(err, ErrOutcomeUnknown):
		f.meter.Unknown.Add(1)
	default:
		f.meter.Delivered.Add(1)
	}
	return err
}

// deliverLater holds a request whose first attempt has failed.
func (f *forwarder) deliverLater(ctx context.Context, out outgoingRequest, route shards.Route, obstacle *undelivered) error {
	limit := f.MaxHold
	// The key's next owner may be waiting for the caller: in a merge, or if both shards are flushing.
	if r := requestOf(ctx); r != nil && r.flushing || route.Merging && nestingOf(ctx) == urgent {
		limit = min(limit, 2*mergeOverlap)
	}
	held, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for delay, size := firstRetry, out.size(); ; delay = min(2*delay, lastRetry) {
		err := errCutOff
		if delay < lastRetry || !f.meter.Lapsed.Load() { // a worker that was only paused is back within the first retries
			err = f.wait(held, out.key, size, route, delay)
		}
		if err != nil {
			return fmt.Errorf("%w: %w (%w); see weir group get %s", ErrNotExecuted, obstacle.cause, err, f.group)
		}
		if out.local != nil && out.local() {
			return nil
		}
		route, err = f.attempt(ctx, out)
		if !errors.As(err, &obstacle) {
			return err
		}
	}
}

// wait returns when the key's route has changed, or after the delay. The request has a place in the hold only meanwhile, because its next
// attempt may become a stream that lasts for hours.
func (f *forwarder) wait(ctx context.Context, key string, size int, last shards.Route, delay time.Duration) error {
	ctx, expel := context.WithCancelCause(ctx)
	defer expel(nil)
	defer f.hold.leave(f.hold.enter(last.Shard, int64(size), expel))
	f.meter.Held.Add(1)
	defer f.meter.Held.Add(-1)
	timer := clock.SystemTimers{}.NewTimer(delay)
	defer timer.Stop()
	for ctx.Err() == nil {
		route, changed, _ := f.router.Route(key) // the next attempt gets the error
		if route != last {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
		case <-timer.C():
			return context.Cause(ctx)
		}
	}
	return context.Cause(ctx)
}

// attempt sends the request to the owner that the router knows now.
func (f *forwarder) attempt(ctx context.Context, out outgoingRequest) (shards.Route, error) {
	route, _, err := f.router.Route(out.key)
	owner, n := route.Owner, nestingOf(ctx)
	if n != outermost && route.StoppingAddress != "" {
		owner.Node, owner.Address = "at "+route.StoppingAddress, route.StoppingAddress
	}
	switch {
	case errors.Is(err, shards.ErrUnknownShard), errors.Is(err, shards.ErrRouterClosed):
		return route, fmt.Errorf("%w: %w", ErrNotExecuted, err)
	case err != nil:
		return route, &undelivered{err}
	case route.Obstacle != "":
		return route, fmt.Errorf("%w: shard %s has no owner, and none is expected soon (%s); see weir group get %s",
			ErrNotExecuted, route.Shard, route.Obstacle, f.group)
	case owner.Address == "" && owner.Token == 0:
		return route, &undelivered{errors.New("the key's shard has no owner")}
	case owner.Address == "":
		return route, &undelivered{fmt.Errorf("worker %s has no address", owner.Node)}
	case owner.Address == f.self && (owner.Token == 0 || owner.Node == f.meter.Node()):
		return route, &undelivered{fmt.Errorf("this worker has stopped shard %s, and the cluster has not told it of the next owner", owner.Shard)}
	}
	if err := f.checkTLS(out.usesTLS); err != nil {
		return route, err
	}
	from := direct
	if f.self != "" {
		from = forwardedWith(out.usesTLS)
	}
	to := destination{Owner: owner, key: out.key, ticket: newTicket(f.router.Cluster(), f.group, owner.Shard, out.key, n, from)}
	err = out.remote(to) // even to this worker's own address, which may in fact be the owner's
	failed, again := errors.AsType[*undelivered](err)
	if again && owner.Address == f.self {
		failed.cause = errSameAddress
	}
	if (again || errors.Is(err, errNoReceipt)) && ctx.Err() == nil && owner.Token != 0 {
		f.meter.Peers.Failed(to.peer(), err, !again || errors.Is(failed.cause, errMisdirected))
	}
	if again {
		err = &undelivered{fmt.Errorf("worker %s did not take the request: %w", owner.Node, failed.cause)}
	}
	return route, err
}
