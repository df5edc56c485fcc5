package service

import (
	"cmp"
	"container/list"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/weir-project/weir/fence/clock"
)

const (
	// evictAtOnce lets a stop save the default MaxKeys in the default grace, if each takes 50 ms.
	evictAtOnce = 128
	// evictRetry paces the evictions while the store fails.
	evictRetry = time.Second
)

// keyTable holds the states of one [Keyed] in one tenure.
type keyTable[V any] struct {
	Keyed[V]

	tenure  *tenure
	crowded chan struct{} // signalled when there are more than MaxKeys entries

	mu      sync.Mutex
	entries map[string]*keyEntry[V]
	unused  list.List // of the entries without pins, the oldest first
}

// keyEntry is the state of one key.
type keyEntry[V any] struct {
	key             string
	entrance, turns *semaphore.Weighted
	loaded          atomic.Bool

	// These change only in an exclusive turn. current ends when the state is obsolete.
	state   V
	current context.Context //nolint:containedctx // it marks a point in the state's life, and belongs to no call
	outdate context.CancelFunc

	// These are guarded by the table's lock.
	pins    int
	usedAt  time.Duration
	element *list.Element
}

func (e *keyEntry[V]) drop() {
	e.loaded.Store(false)
	e.outdate()
}

// pin keeps the key's entry in the table.
func (t *keyTable[V]) pin(key string) *keyEntry[V] {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[key]
	if e == nil {
		e = &keyEntry[V]{key: key, entrance: semaphore.NewWeighted(1), turns: semaphore.NewWeighted(exclusive)}
		t.entries[key] = e
	} else if e.pins == 0 {
		t.unused.Remove(e.element)
	}
	e.pins++
	return e
}

func (t *keyTable[V]) unpin(e *keyEntry[V]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e.pins--
	switch {
	case e.pins > 0:
	case e.loaded.Load():
		e.usedAt, e.element = t.now(), t.unused.PushBack(e)
	default:
		delete(t.entries, e.key)
	}
	if len(t.entries) > t.MaxKeys {
		select {
		case t.crowded <- struct{}{}:
		default:
		}
	}
}

func (t *keyTable[V]) now() time.Duration { return t.tenure.state().Worker().Node.Elapsed() }

// enter waits for a turn with a loaded state, and returns the weight to release. A load is exclusive, so that no call which still has a
// dropped state can write behind it.
func (t *keyTable[V]) enter(ctx context.Context, e *keyEntry[V]) (kept int64, err error) {
	if !t.Serial {
		// Calls that queued for a load of their own would run in turn, so only one at a time gets that far.
		if err := t.acquire(ctx, e.entrance, 1); err != nil {
			return 0, err
		}
		defer e.entrance.Release(1)
		if err := t.acquire(ctx, e.turns, 1); err != nil || e.loaded.Load() {
			return 1, err
		}
		e.turns.Release(1)
	}
	if err := t.acquire(ctx, e.turns, exclusive); err != nil {
		return 0, err
	}
	defer func() { e.turns.Release(exclusive - kept) }()
	if !e.loaded.Load() {
		e.state, err = t.Load(ctx, t.tenure.shard, e.key)
		if err != nil {
			return 0, fmt.Errorf("load the key's state: %w", err)
		}
		e.current, e.outdate = context.WithCancel(t.tenure.stopping) //nolint:gosec // drop calls it
		e.loaded.Store(true)
	}
	if t.Serial {
		return exclusive, nil
	}
	return 1, nil
}

func (t *keyTable[V]) acquire(ctx context.Context, turns *semaphore.Weighted, weight int64) error {
	if !turns.TryAcquire(weight) {
		ctx, cancel := context.WithTimeout(ctx, t.tenure.desk.courier.MaxHold)
		defer cancel()
		if err := turns.Acquire(ctx, weight); err != nil {
			return fmt.Errorf("%w: the key is busy with earlier calls, or waits for this one: %w", ErrNotExecuted, err)
		}
	}
	if t.tenure.failed.Load() { // perhaps by the call that had the turn
		turns.Release(weight)
		return ErrStopping
	}
	return nil
}

// sweep evicts states until the shard begins to stop.
func (t *keyTable[V]) sweep(ctx context.Context) error {
	ticker := clock.SystemTimers{}.NewTicker(max(t.MaxIdle/4, time.Millisecond))
	defer ticker.Stop()
	// A stop must not interrupt an eviction, which would leave its commit in doubt.
	evicting := t.tenure.newRequest(context.WithoutCancel(ctx), "", outermost)
	evicting.counted.Store(true) // as a part of the sweep, so that a stopping shard admits its calls
	defer evicting.finish()
	var failingSince time.Duration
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
		if err == nil {
			failingSince = 0
			t.tenure.state().ClearStall(t)
			continue
		}
		t.tenure.state().Log().Warn("cannot evict a key's state; keeping it", "shard", t.tenure.shard.Name(), "error", err)
		failingSince = cmp.Or(failingSince, t.now())
		if t.now()-failingSince >= stalledAfter {
			t.tenure.state().SetStall(t, "EVICTION_FAILING", "the state of unused keys cannot be saved: "+err.Error(), failingSince)
		}
		_ = clock.Sleep(ctx, clock.SystemTimers{}, evictRetry)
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
func (t *keyTable[V]) evict(ctx context.Context, e *keyEntry[V]) (err error) {
	defer e.turns.Release(exclusive)
	if !e.loaded.Load() {
		return nil
	}
	if t.tenure.failed.Load() { // perhaps by the call that had the turn
		return ErrStopping
	}
	if t.Evict != nil {
		ctx, cancel := context.WithTimeout(ctx, t.tenure.desk.courier.MaxHold)
		defer cancel()
		err = recovering(func() error { return t.Evict(ctx, t.tenure.shard, e.key, e.state) })
	}
	if err == nil {
		e.drop()
	}
	return err
}

func (t *keyTable[V]) countUnsaved() int { return len(t.unsaved()) }

func (t *keyTable[V]) unsaved() []*keyEntry[V] {
	if t.Evict == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(t.entries)), func(e *keyEntry[V]) bool { return !e.loaded.Load() })
}

func (t *keyTable[V]) evictUnsaved(ctx context.Context) error {
	var group errgroup.Group
	group.SetLimit(evictAtOnce)
	for _, e := range t.unsaved() {
		group.Go(func() error {
			if err := e.turns.Acquire(ctx, exclusive); err != nil {
				return err
			}
			return t.evict(ctx, e)
		})
	}
	return group.Wait()
}
