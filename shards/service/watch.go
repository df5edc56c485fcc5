package service

import (
	"context"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/worker"
)

const (
	watchEvery = 5 * time.Second
	// stalledAfter is how long a shard may have requests without finishing one, before its health says so.
	stalledAfter = 30 * time.Second
)

// watch looks at the shard's requests until ctx is done.
//
// If the application hangs, its callers give up, so requests keep ending although none is served. A cancellation must not fail the
// shard, so watch reports that as a stall. It also reports progress for a shard without requests, which is not stuck.
func (o *Owned[T]) watch(ctx context.Context, progressDeadline time.Duration) {
	shard, period := (*worker.Shard)(o.Shard), watchEvery
	if progressDeadline > 0 {
		period = min(period, progressDeadline/4)
	}
	var begun, finished uint64
	servedAt := shard.Worker().Node.Elapsed()
	for clock.Sleep(ctx, clock.SystemTimers{}, period) == nil {
		now, none := shard.Worker().Node.Elapsed(), o.requests.none()
		if none && progressDeadline > 0 {
			o.Progress()
		}
		nowBegun, nowFinished := o.requests.begun.Load(), o.requests.finished.Load()
		if nowFinished != finished || (none && nowBegun == begun) {
			servedAt = now
		}
		begun, finished = nowBegun, nowFinished
		if now-servedAt < stalledAfter {
			shard.ClearStall(o)
			continue
		}
		shard.SetStall(o, "HANDLER_STUCK", "the shard has requests, but they hang or their callers give up first", servedAt)
	}
}
