package service

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// settlePoll is how often a stopping shard looks whether its requests have finished.
const settlePoll = 2 * time.Millisecond

// evictor holds the state of a shard's keys.
type evictor interface {
	countUnsaved() int
	evictUnsaved(ctx context.Context) error
}

// newFlush returns a context for saving state in a stop. It ends with limit. The caller must finish it.
func (o *ownership) newFlush(limit context.Context) *request {
	r := o.newRequest(context.WithoutCancel(o.stopping), "", urgent) //nolint:contextcheck // only its end comes from limit
	r.flushing, r.shard = true, limit
	return r
}

// evictWhileOpen saves the keys before the shard stops admitting calls. Evict may call a key of this shard, or of one that is stopping
// too, and no next owner could take that call until Evict had returned.
func (o *ownership) evictWhileOpen() {
	if !o.saves.Load() {
		return
	}
	// The requests in flight would load their keys again, but one that hangs must not use up the time.
	for waited := time.Duration(0); !o.requests.onlyLate() && waited < o.state().Worker().StopGrace/5; waited += settlePoll {
		_ = clock.Sleep(o.patience, clock.SystemTimers{}, settlePoll)
	}
	if o.isIntact() {
		ctx := o.newFlush(o.patience)
		defer ctx.finish()
		_ = o.evictAll(ctx) // the last flush repeats what has failed, and reports it
	}
}

// evictAll retries until ctx ends, because what it leaves is lost.
func (o *ownership) evictAll(ctx context.Context) error {
	var first error
	for delay, total := firstRetry, o.countUnsaved(); ; delay = min(2*delay, lastRetry) {
		for table := range o.evictors {
			first = cmp.Or(first, table.evictUnsaved(ctx))
		}
		left := o.countUnsaved() // Evict may have used other keys, also those of another Keyed
		if left == 0 {
			return nil
		}
		if o.failed.Load() || clock.Sleep(ctx, clock.SystemTimers{}, delay) != nil {
			return fmt.Errorf("%d of %d keys were not saved within the stop grace: %w", left, max(left, total), cmp.Or(first, ctx.Err(), ErrStopping))
		}
	}
}

func (o *ownership) countUnsaved() (keys int) {
	for table := range o.evictors {
		keys += table.countUnsaved()
	}
	return keys
}

func (o *ownership) evictors(yield func(evictor) bool) {
	for _, value := range o.tables.Range {
		if table, ok := value.(evictor); ok && !yield(table) {
			return
		}
	}
}
