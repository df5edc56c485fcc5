package client

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// backoff is exponential backoff with jitter, so that clients that lost the same leader do not retry in lockstep.
type backoff struct {
	limit    *retryLimit
	timers   clock.Timers
	delay    time.Duration
	maxDelay time.Duration
}

func (c *Client) backoff() *backoff {
	return &backoff{limit: c.retries, timers: c.config.Timers, delay: c.config.BackoffMin, maxDelay: c.config.BackoffMax}
}

func (b *backoff) wait(ctx context.Context) error {
	d := b.delay/2 + jitter(b.delay/2)
	b.delay = min(2*b.delay, b.maxDelay)
	select {
	case b.limit.slots <- struct{}{}:
		defer func() { <-b.limit.slots }()
	case <-b.limit.nextSuccess():
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return clock.Sleep(ctx, b.timers, d)
}

// retrySlots is how many calls of one client back off and retry at a time while no call succeeds.
const retrySlots = 8

// retryLimit bounds a client's retry rate during an outage. Otherwise the rate grows with the number of waiting calls, and
// can keep overloaded servers from electing a leader.
type retryLimit struct {
	slots chan struct{}

	mu      sync.Mutex
	success chan struct{} // nil while no call waits
}

func (l *retryLimit) nextSuccess() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.success == nil {
		l.success = make(chan struct{})
	}
	return l.success
}

// succeeded releases the calls that wait for a slot.
func (l *retryLimit) succeeded() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.success != nil {
		close(l.success)
		l.success = nil
	}
}

// jitter is a random duration in [0, d).
func jitter(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return rand.N(d) //nolint:gosec // it is no secret
}
