package service

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/streak"
)

const (
	watchEvery = 5 * time.Second
	// stalledAfter is how long a shard may have requests without serving one, before its health says so.
	stalledAfter = 30 * time.Second
	// stalledErrors are needed as well if the requests fail. They are forgotten after errorMemory without another.
	stalledErrors = 5
	errorMemory   = time.Minute
)

// results counts how a shard's requests have ended since it was last watched.
type results struct {
	succeeded, failed, abandoned atomic.Uint64
}

// watch looks at the shard's requests until it begins to stop.
//
// If the application hangs, its callers give up, so requests keep ending although none is served. Neither that nor an error must fail the
// shard, so watch reports both as a stall. It also reports progress for a shard without requests, which is not stuck.
func (o *ownership) watch(progressDeadline time.Duration) {
	shard, period := o.state(), watchEvery
	if progressDeadline > 0 {
		period = min(period, progressDeadline/4)
	}
	respondedAt := shard.Worker().Node.Elapsed()
	var errors streak.Streak
	for clock.Sleep(o.stopping, clock.SystemTimers{}, period) == nil {
		now, idle := shard.Worker().Node.Elapsed(), o.requests.idle()
		if idle && progressDeadline > 0 {
			o.shard.Progress()
		}
		succeeded, failed, abandoned := o.results.succeeded.Swap(0), o.results.failed.Swap(0), o.results.abandoned.Swap(0)
		if succeeded+failed > 0 || idle && abandoned == 0 {
			respondedAt = now
		}
		if succeeded > 0 || errors.Pause(now) > errorMemory {
			errors = streak.Streak{}
		}
		if succeeded == 0 && failed > 0 {
			errors.Add(failed, now, now)
		}
		switch {
		case now-respondedAt >= stalledAfter:
			shard.SetStall(o, "HANDLER_STUCK", "the shard has requests, but they hang or their callers give up first", respondedAt)
		case errors.Reaches(stalledErrors, stalledAfter):
			shard.SetStall(o, "REQUESTS_FAILING", fmt.Sprintf("the shard's last %d requests have all failed", errors.Count), errors.Since)
		default:
			shard.ClearStall(o)
		}
	}
}

// watchTurn reports a stall if end is not called in time. The requests of other keys would hide a key whose turn never ends.
func (o *ownership) watchTurn() (end func()) {
	shard, reported := o.state(), make(chan struct{})
	stop := clock.AfterFunc(stalledAfter, func() {
		defer close(reported)
		shard.SetStall(reported, "HANDLER_STUCK", "a call keeps the turn of its key, so that key is not served", shard.Worker().Node.Elapsed()-stalledAfter)
	})
	return func() {
		if !stop() {
			<-reported
			shard.ClearStall(reported)
		}
	}
}
