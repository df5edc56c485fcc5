package service

import (
	"container/list"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// keyTable holds the states of one [Keyed] in one ownership. eviction.go saves and drops them.
type keyTable[V any] struct {
	Keyed[V]

	ownership *ownership
	crowded   chan struct{} // signalled when there are more than MaxKeys entries

	mu      sync.Mutex
	entries map[string]*keyEntry[V]
	unused  list.List // of the entries without pins, the oldest first
	// failingSince is the time of the first failure to save a state since the last success, or zero.
	failingSince time.Duration
}

// keyEntry is the state of one key.
type keyEntry[V any] struct {
	key             string
	entrance, turns *semaphore.Weighted
	loaded          atomic.Bool
	unsaved         atomic.Bool // see Keyed.Unsaved
	acknowledged    atomic.Bool // a call of Keyed.Do has returned whose change is not saved

	// These change only in an exclusive turn. current ends when the state is obsolete.
	state   V
	refusal error           // see catchup.go
	current context.Context //nolint:containedctx // it marks a point in the state's life, and belongs to no call
	outdate context.CancelFunc

	// These are guarded by the table's lock.
	pins    int
	usedAt  time.Duration
	element *list.Element
}

func (e *keyEntry[V]) markSaved() {
	e.unsaved.Store(false)
	e.acknowledged.Store(false)
}

func (e *keyEntry[V]) drop() {
	e.loaded.Store(false)
	e.markSaved()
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

func (t *keyTable[V]) now() time.Duration { return t.ownership.state().Worker().Node.Elapsed() }

// enter waits for a turn with a loaded state, and returns the weight to release. A load is exclusive, so that no call which still has a
// dropped state can write behind it.
func (t *keyTable[V]) enter(ctx context.Context, e *keyEntry[V]) (kept int64, err error) {
	if t.Concurrent {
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
		e.state, err = t.Load(ctx, t.ownership.shard, e.key)
		if err != nil {
			return 0, fmt.Errorf("load the key's state: %w", err)
		}
		e.refusal = refusalAfter("Keyed.Load", t.ownership.shard)
		e.current, e.outdate = context.WithCancel(t.ownership.stopping) //nolint:gosec // drop calls it
		e.loaded.Store(true)
	}
	if t.Concurrent {
		return 1, nil
	}
	return exclusive, nil
}

func (t *keyTable[V]) acquire(ctx context.Context, turns *semaphore.Weighted, weight int64) error {
	if !turns.TryAcquire(weight) {
		ctx, cancel := context.WithTimeout(ctx, t.ownership.dispatch.forwarder.MaxHold)
		defer cancel()
		if err := turns.Acquire(ctx, weight); err != nil {
			return fmt.Errorf("%w: the key is busy with earlier calls, or waits for this one: %w", ErrNotExecuted, err)
		}
	}
	if t.ownership.failed.Load() { // perhaps by the call that had the turn
		turns.Release(weight)
		return ErrStopping
	}
	return nil
}

func (t *keyTable[V]) loadedEntries() []*keyEntry[V] {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(t.entries)), func(e *keyEntry[V]) bool { return !e.loaded.Load() })
}
