package shardsql

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// backoff doubles its delay from 10 ms up to a limit.
type backoff struct {
	timers       clock.Timers
	limit, delay time.Duration
}

// wait sleeps for a random part of the delay, so that shards that started or failed together drift apart.
func (b *backoff) wait(ctx context.Context) error {
	b.delay = min(max(2*b.delay, 10*time.Millisecond), max(b.limit, time.Millisecond))
	return clock.Sleep(ctx, b.timers, b.delay-rand.N(b.delay/2)) //nolint:gosec // jitter
}

func (b *backoff) reset() { b.delay = 0 }
