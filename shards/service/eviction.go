package service

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
)

const (
	// evictAtOnce lets a shard that stops save the default MaxKeys in 4 s, if each takes 50 ms and the store keeps up.
	evictAtOnce = 128
	// evictRetry paces the evictions while the store fails.
	evictRetry = time.Second
)

// saver is Keyed.Evict, or the argument of [Keyed.Save].
type saver[V any] = func(ctx context.Context, s *shards.Shard, key string, state V) error

// sweep evicts states until the shard begins to stop.
func (t *keyTable[V]) sweep(ctx context.Context) error {
	ticker := clock.SystemTimers{}.NewTicker(max(t.MaxIdle/4, time.Millisecond))
	defer ticker.Stop()
	// A stop must not interrupt an eviction, which would leave its commit in doubt.
	evicting := t.ownership.newRequest(context.WithoutCancel(ctx), "", outermost)
	evicting.counted.Store(true) // as a part of the sweep, so that a stopping shard admits its calls
	defer evicting.finish()
	for ctx.Err() == nil {
		e := t.takeVictim()
		if e == nil {
			select {
			case <-ctx.Done():
			case <-t.crowded:
			case <-ticker.C():
			}
			continue
		}
		err := t.evict(evicting, e)
		t.unpin(e)
		if err != nil {
			_ = clock.Sleep(ctx, clock.SystemTimers{}, evictRetry)
		}
	}
	return ctx.Err()
}

// takeVictim returns a pinned entry with its exclusive turn, or nil if none is due.
func (t *keyTable[V]) takeVictim() *keyEntry[V] {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unused.Len() == 0 {
		return nil
	}
	e, _ := t.unused.Front().Value.(*keyEntry[V])
	if len(t.entries) <= t.MaxKeys && t.now()-e.usedAt < t.MaxIdle || !e.turns.TryAcquire(exclusive) {
		return nil
	}
	t.unused.Remove(e.element)
	e.pins++
	return e
}

// evict ends the exclusive turn that the caller has taken.
func (t *keyTable[V]) evict(ctx context.Context, e *keyEntry[V]) error {
	defer e.turns.Release(exclusive)
	if !e.loaded.Load() {
		return nil
	}
	if t.ownership.failed.Load() { // perhaps by the call that had the turn
		return ErrStopping
	}
	if t.Evict != nil {
		if err := t.save(ctx, e, t.Evict); err != nil {
			return err
		}
	}
	e.drop()
	return nil
}

// saveKey does not pin the entry, which would make it the most recently used.
func (t *keyTable[V]) saveKey(ctx context.Context, key string, f saver[V]) error {
	t.mu.Lock()
	e := t.entries[key]
	t.mu.Unlock()
	if e == nil {
		return nil
	}
	if err := t.acquire(ctx, e.turns, exclusive); err != nil {
		return err
	}
	defer e.turns.Release(exclusive)
	if !e.loaded.Load() {
		return nil
	}
	return t.save(ctx, e, f)
}

// save needs the entry's exclusive turn.
func (t *keyTable[V]) save(ctx context.Context, e *keyEntry[V], f saver[V]) error {
	ctx, cancel := context.WithTimeout(ctx, t.ownership.dispatch.forwarder.MaxHold)
	defer cancel()
	err := recovering(func() error { return f(ctx, t.ownership.shard, e.key, e.state) })
	if err == nil {
		e.markSaved()
	}
	if t.ownership.stopping.Err() == nil && !t.ownership.short.Load() { // those have their own reports
		t.report(err)
	}
	return err
}

// report makes a stall of failures that go on. Requests still succeed meanwhile, so nothing else would show them.
func (t *keyTable[V]) report(err error) {
	shard := t.ownership.state()
	if err != nil {
		shard.Log().Warn("cannot save a key's state; keeping it", "shard", t.ownership.shard.Name(), "error", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.failingSince = 0
		shard.ClearStall(t)
		return
	}
	t.failingSince = cmp.Or(t.failingSince, t.now())
	if t.now()-t.failingSince >= stalledAfter {
		shard.SetStall(t, "EVICTION_FAILING", "the state of keys cannot be saved: "+err.Error(), t.failingSince)
	}
}

func (t *keyTable[V]) countKeys() int { return len(t.awaitingEviction()) }

func (t *keyTable[V]) hasFreeKey() bool {
	for _, e := range t.awaitingEviction() {
		if e.turns.TryAcquire(exclusive) {
			e.turns.Release(exclusive)
			return true
		}
	}
	return false
}

// awaitingEviction includes the entries that have been saved, because Evict may also release resources.
func (t *keyTable[V]) awaitingEviction() []*keyEntry[V] {
	if t.Evict == nil {
		return nil
	}
	return t.loadedEntries()
}

func (t *keyTable[V]) evictFree(ctx context.Context) (int, error) {
	var tried atomic.Int64
	var evictions []eviction
	for _, e := range t.awaitingEviction() {
		evictions = append(evictions, func(ctx context.Context) error {
			if !e.turns.TryAcquire(exclusive) {
				return nil
			}
			tried.Add(1)
			return t.evict(ctx, e)
		})
	}
	_, err := evictAll(ctx, evictions)
	return int(tried.Load()), err
}

func (t *keyTable[V]) countAcknowledged() (keys int) {
	for _, e := range t.awaitingEviction() {
		if e.acknowledged.Load() {
			keys++
		}
	}
	return keys
}

func (t *keyTable[V]) unsavedKeys() (evictions []eviction) {
	for _, e := range t.awaitingEviction() {
		if e.unsaved.Load() {
			evictions = append(evictions, t.evictionOf(e))
		}
	}
	return evictions
}

// eviction is one attempt to evict one key.
type eviction func(context.Context) error

// evictionOf waits for the key's turn, so one eviction saves the changes of all calls that were ahead of it. It does nothing once
// the lease has been renewed.
func (t *keyTable[V]) evictionOf(e *keyEntry[V]) eviction {
	return func(ctx context.Context) error {
		if !t.ownership.mustSaveAtOnce() {
			return nil
		}
		if err := t.acquire(ctx, e.turns, exclusive); err != nil {
			return err
		}
		if !e.unsaved.Load() {
			e.turns.Release(exclusive)
			return nil
		}
		return t.evict(ctx, e)
	}
}

// evictAll returns the evictions that have failed, and the first error.
func evictAll(ctx context.Context, evictions []eviction) (failed []eviction, first error) {
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(evictAtOnce)
	for _, evict := range evictions {
		group.Go(func() error {
			err := ctx.Err()
			if err == nil {
				err = evict(ctx)
			}
			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				failed = append(failed, evict)
			}
			return err
		})
	}
	first = group.Wait()
	return failed, first
}
