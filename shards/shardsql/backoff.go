package shardsql

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/worker"
)

// backoff doubles its delay from 10 ms, or from least, up to a limit.
type backoff struct {
	shard               *worker.Shard
	least, limit, delay time.Duration
	running             clock.Timer // from the start of waitOrWake until it ends other than by a barrier
}

// next returns a random part of the delay, so that shards that started or failed together drift apart.
func (b *backoff) next() time.Duration {
	b.delay = min(max(2*b.delay, b.least, 10*time.Millisecond), max(b.limit, time.Millisecond))
	return b.delay - rand.N(b.delay/2) //nolint:gosec // jitter
}

func (b *backoff) wait(ctx context.Context) error {
	return clock.Sleep(ctx, b.shard.Worker().Timers, b.next())
}

func (b *backoff) waitOrWake(ctx context.Context, woken, barrier <-chan struct{}) {
	if b.running == nil {
		b.running = b.shard.Worker().Timers.NewTimer(b.next())
	}
	defer b.shard.BeginSleep()()
	select {
	case <-b.running.C():
	case <-woken:
		b.reset() // a query may hold the new work back until an older transaction has ended
	case <-barrier:
		return
	case <-ctx.Done():
	}
	b.running.Stop()
	b.running = nil
}

func (b *backoff) isInterrupted() bool { return b.running != nil }

func (b *backoff) reset() { b.delay = 0 }
