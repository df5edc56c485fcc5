package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// ErrReload can be wrapped in the error of a [Keyed.Do] to say that the key's state may differ from the store.
var ErrReload = errors.New("the state has to be loaded again")

var errNoShard = errors.New("keyed state needs a Load function, and the context of a request that has passed the service's middleware")

// errNoEvict fails the calls that would change a key, and not those that save it, so that nothing acknowledged is lost.
var errNoEvict = errors.New("EVICT_REQUIRED: the service saves its keys later, but its Keyed has no Evict, so a move would lose them; " +
	"set Evict to the function that is passed to Save")

func isInDoubt(err error) bool {
	return errors.Is(err, ErrReload) || errors.Is(err, sqlfence.ErrCommitUnknown)
}

// Keyed holds a state for each key. The state is loaded on first use, when this worker owns the key, and is dropped with its shard, so it
// needs no CatchUp. The fields must not change after the first use. The methods are safe for concurrent use, and need the context of a
// request, of Config.Background or of Config.Save.
type Keyed[V any] struct {
	// Load returns a key's state, usually a pointer. If requests write with package shardsql, Load must read with it, so that no previous
	// owner can commit after the read. Their transactions are refused otherwise.
	Load func(ctx context.Context, s *shards.Shard, key string) (V, error)
	// Evict, if set, is called before a state is dropped for MaxIdle or MaxKeys, in a planned stop, and while the worker's lease is not
	// being renewed. A call that fails, or exceeds Options.MaxHold, is repeated, so it has to be idempotent. A stop waits until it has
	// succeeded for every key.
	Evict func(ctx context.Context, s *shards.Shard, key string, state V) error
	// Concurrent lets the calls of Do for one key run at the same time, so the state needs a lock of its own. By default they take turns, in
	// the order of their arrival.
	Concurrent bool
	// MaxIdle is how long an unused state is kept. The default is 5 minutes.
	MaxIdle time.Duration
	// MaxKeys is the number of states in one shard beyond which unused ones are evicted, the oldest first. The default is 10,000.
	MaxKeys int
}

// exclusive is the weight that excludes every other call for a key.
const exclusive = math.MaxInt32

// Do calls f with the key's state, as [Owned.Do] would. It waits for its turn for at most Options.MaxHold, so that calls in a circle
// fail instead of hanging; the error then matches [ErrNotExecuted]. The state is loaded again, without Evict, after a panic and after an
// error that matches [ErrReload] or shardsql.ErrCommitUnknown.
//
// While the worker's lease is not being renewed, Do calls Evict after f. If that keeps failing, the error matches [ErrOutcomeUnknown].
func (k *Keyed[V]) Do(ctx context.Context, key string, f func(ctx context.Context, state V) error) error {
	var mustSave *keyEntry[V]
	err := k.use(ctx, key, func(ctx context.Context, table *keyTable[V], e *keyEntry[V]) error {
		if _, unsafe := table.ownership.dispatch.writesBehind.Load(k); unsafe {
			return fmt.Errorf("%w: %w", ErrNotExecuted, errNoEvict)
		}
		if e.refusal != nil && hasCaller(ctx) {
			ctx = context.WithValue(ctx, worker.RefusalKey{}, e.refusal)
		}
		e.unsaved.Store(true)
		err := f(ctx, e.state)
		if k.Evict != nil && table.ownership.mustSaveAtOnce() {
			mustSave = e
		} else {
			e.acknowledged.Store(true)
		}
		return err
	})
	if mustSave == nil {
		return err
	}
	return cmp.Or(k.tableOf(requestOf(ctx).ownership).acknowledge(ctx, mustSave), err)
}

// Unsaved lists the keys of the context's shard that have had a call of [Keyed.Do] since they were loaded or last saved with
// [Keyed.Save], in no fixed order. It cannot know whether such a call has changed anything. It panics for a context without a shard.
//
// Keys that are saved later need Evict too. Without it, Do fails once Unsaved has been called.
func (k *Keyed[V]) Unsaved(ctx context.Context) (keys []string) {
	r := requestOf(ctx)
	if r == nil {
		panic(errNoShard)
	}
	if k.Evict == nil {
		r.ownership.dispatch.writesBehind.Store(k, nil)
	}
	for _, e := range k.tableOf(r.ownership).loadedEntries() {
		if e.unsaved.Load() {
			keys = append(keys, e.key)
		}
	}
	return keys
}

// Save calls f with the key's state, while no other call has it. If f returns nil, [Keyed.Unsaved] no longer lists the key. Save does
// nothing if the state is not in memory, and does not count as a use for MaxIdle.
//
// The state is kept after any error, because it is newer than the store. f must therefore be idempotent, like Evict, and is usually the
// same function. Failures are logged, and become a stall of the shard if they go on.
func (k *Keyed[V]) Save(ctx context.Context, key string, f func(ctx context.Context, s *shards.Shard, key string, state V) error) error {
	r := requestOf(ctx)
	if r == nil {
		return errNoShard
	}
	return r.ownership.do(ctx, func(ctx context.Context) error { return k.tableOf(r.ownership).saveKey(ctx, key, f) })
}

// Watch returns the key's state for a stream or a [LongPoll], and keeps it in memory until ctx ends. It keeps no turn, so use the state only
// within Do. The returned context also ends when the state is obsolete, because it is loaded again or its shard begins to stop.
func (k *Keyed[V]) Watch(ctx context.Context, key string) (current context.Context, state V, err error) {
	err = k.use(ctx, key, func(_ context.Context, table *keyTable[V], e *keyEntry[V]) error {
		var cancel context.CancelCauseFunc
		current, cancel = context.WithCancelCause(ctx)
		state = e.state
		disarm := context.AfterFunc(e.current, func() { cancel(ErrStopping) })
		table.pin(key)
		context.AfterFunc(current, func() {
			disarm()
			table.unpin(e)
		})
		return nil
	})
	if err == nil {
		LongPoll(ctx)
	}
	return current, state, err
}

func (k *Keyed[V]) use(ctx context.Context, key string, f func(context.Context, *keyTable[V], *keyEntry[V]) error) error {
	r := requestOf(ctx)
	switch {
	case r == nil || k.Load == nil:
		return errNoShard
	case key != r.key && r.ownership.shard.Count() > 0 && !r.ownership.shard.Keys().Contains(key):
		return fmt.Errorf("the key %q does not belong to shard %s; pass the request's key, or call the other key through a Client", key, r.ownership.shard.Name())
	}
	return r.ownership.do(ctx, func(ctx context.Context) error {
		table := k.tableOf(r.ownership)
		e := table.pin(key)
		defer table.unpin(e)
		weight, err := table.enter(ctx, e)
		if err != nil {
			return err
		}
		defer e.turns.Release(weight)
		if !k.Concurrent {
			defer r.ownership.watchTurn()()
		}
		err = ErrReload // unless f returns
		defer func() {
			if isInDoubt(err) {
				e.drop()
			}
		}()
		err = f(ctx, table, e)
		return err
	})
}

func (k *Keyed[V]) tableOf(o *ownership) *keyTable[V] {
	value, found := o.tables.Load(k)
	if !found {
		fresh := &keyTable[V]{Keyed: *k, ownership: o, entries: map[string]*keyEntry[V]{}, crowded: make(chan struct{}, 1)}
		fresh.MaxIdle, fresh.MaxKeys = cmp.Or(k.MaxIdle, 5*time.Minute), cmp.Or(k.MaxKeys, 10_000)
		value, found = o.tables.LoadOrStore(k, fresh)
	}
	table, _ := value.(*keyTable[V])
	if !found {
		o.evicts.CompareAndSwap(false, k.Evict != nil)
		o.background(table.sweep)
	}
	return table
}
