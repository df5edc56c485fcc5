package service

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// A service that writes behind cannot save once its lease has ended, and in failsafe mode once a successor has claimed the shard, which
// can happen at any time after that. An outage of the cluster would thus lose acknowledged changes while the worker and its store are
// healthy. The last part of the lease is therefore reserved for saving. The lease is "short" from then until it is renewed.
//
// Keys change only in [Keyed.Do], so their shard can keep serving. It holds new requests until it has evicted the keys that were unsaved,
// and each call of Do returns only when its key has been evicted again. No change escapes both: Do marks its key as unsaved before it
// reads the flag short, and the flag is set before the unsaved keys are listed.
//
// The state of Config.Save can change anywhere, and that function expects to be the state's last user. Such a shard stops as for a move,
// and the cluster starts it again.

var errShortLease = errors.New("the worker's lease was not renewed in time, so the service has saved the shard's state and stopped")

// guardLease saves the shard's state whenever the lease becomes short, until end is called. stops is set for a service with Config.Save.
func (o *ownership) guardLease(stops bool) (end func()) {
	shard := o.state()
	ctx, cancel := context.WithCancel(shard.Owned())
	var running sync.WaitGroup
	review := func() (wait time.Duration) {
		wait = shard.UntilReserve()
		wasShort := o.short.Swap(wait <= 0)
		if wait > 0 {
			return wait
		}
		if !wasShort {
			o.backlogs.Add(1)
			running.Go(func() { o.saveBacklog(ctx) })
		}
		if !wasShort && stops {
			o.stop(errShortLease)
			clock.AfterFunc(shard.Reserve()/2, o.losePatience) // a request that hangs must leave time for Save
		}
		return shard.Reserve() / 10
	}
	wait := review() // before the first request
	running.Go(func() {
		for clock.Sleep(ctx, clock.SystemTimers{}, wait) == nil {
			wait = review()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// saveBacklog evicts the keys that were unsaved when the lease became short.
func (o *ownership) saveBacklog(ctx context.Context) {
	defer o.backlogs.Add(-1)
	var unsaved []eviction
	for table := range o.evictors {
		unsaved = append(unsaved, table.unsavedKeys()...)
	}
	if len(unsaved) > 0 {
		o.state().Log().Warn("the lease is not being renewed; saving the shard's keys", "shard", o.shard.Name(), "keys", len(unsaved))
		_ = o.evictInTime(ctx, ctx, unsaved) // what is left when the ownership ends is reported then
	}
}

// isBacklogged reports whether new requests must wait, so that they do not compete with the backlog for the store.
func (o *ownership) isBacklogged() bool { return o.short.Load() && o.backlogs.Load() > 0 }

// mustSaveAtOnce reports whether a change that was acknowledged now might never be saved.
func (o *ownership) mustSaveAtOnce() bool { return o.short.Load() || o.state().Owned().Err() != nil }

// evictInTime repeats the evictions until all have succeeded, or the lease is no longer short. The end of caller ends only the
// repetitions, because interrupting a commit would leave it in doubt. The end of limit does interrupt them.
func (o *ownership) evictInTime(caller, limit context.Context, evictions []eviction) error {
	ctx := o.savingContext(limit)
	defer ctx.finish()
	for delay := firstRetry; ; delay = min(2*delay, lastRetry) {
		if !o.isIntact() {
			return ErrStopping
		}
		var err error
		evictions, err = evictAll(ctx, evictions)
		if err == nil {
			return nil
		}
		o.noteSaveError(err)
		if clock.Sleep(caller, clock.SystemTimers{}, delay) != nil {
			return err
		}
	}
}

// acknowledge ends a call of [Keyed.Do], which no longer has its turn. It returns an error if the caller must not rely on the change.
func (t *keyTable[V]) acknowledge(ctx context.Context, e *keyEntry[V]) error {
	o := t.ownership
	if err := o.evictInTime(ctx, o.state().CallLimit(), []eviction{t.evictionOf(e)}); err != nil {
		requestOf(ctx).inDoubt.Store(true)
		// The cause is only quoted, because it may match ErrNotExecuted.
		return fmt.Errorf("%w: %w: %s", ErrOutcomeUnknown, errNotSaved, err.Error())
	}
	e.acknowledged.Store(e.unsaved.Load()) // the lease may have been renewed instead
	return nil
}

var errNotSaved = errors.New("the worker's lease is not being renewed, and the key's state could not be saved")
