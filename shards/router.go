package shards

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shardkey"
)

// The errors of a [Router], for [errors.Is].
var (
	ErrUnknownGroup = errors.New("UNKNOWN_GROUP: the group does not exist")
	ErrUnknownShard = errors.New("UNKNOWN_SHARD: the group has no shard of that name")
	ErrRouterClosed = errors.New("the router is closed")
)

// rewatchAfter is the delay before a watch that has failed is started again.
const rewatchAfter = 500 * time.Millisecond

// ShardOf returns the name of a key's shard in a group with the given count: the first eight bytes of the key's SHA-256, as a
// big-endian integer, modulo the count. For named shards, whose count is 0, it returns the key. The function never changes;
// testdata/hash_vectors.json has test vectors for other languages.
func ShardOf(key string, count int) string { return shardkey.ShardOf(key, uint32(max(count, 0))) }

// Owner says where a shard runs. It may be outdated, so the worker that receives a request must call [Shard.Check].
type Owner struct {
	Shard string
	// Node is the worker's name as GROUP/NAME, and Address its Config.Address.
	Node, Address string
	Token         uint64
	// Count is as for a [Shard].
	Count int
	// Receipts is the worker's Config.Receipts.
	Receipts bool
}

// Router maps keys to their owners. It keeps a copy of the group's routing table up to date in the background, and continues to use
// the last copy while the servers are unreachable. It is safe for concurrent use.
type Router struct {
	config Config
	api    *client.Client
	cancel context.CancelFunc
	done   chan struct{}

	mu                sync.RWMutex
	owners            *shardkey.Index[Route] // nil before the first snapshot; a shard that is not running has the token 0
	generation, index uint64
	err               error         // fails all lookups, until the next update
	changed           chan struct{} // closed and replaced at each change
}

// NewRouter returns a router for config.Group, without waiting for the servers. It uses the connection settings and the Logger, and
// checks Count unless that is 0 or Resizable is set. It neither joins nor creates the group. The caller must call Close.
func NewRouter(config Config) (*Router, error) {
	config = config.withDefaults()
	if err := config.Validate(); err != nil {
		return nil, err
	}
	api, release, err := config.connect()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &Router{config: config, api: api.Client, cancel: cancel, done: make(chan struct{}), changed: make(chan struct{})}
	go func() {
		defer close(r.done)
		defer release()
		r.follow(ctx, api.Client)
		r.fail(ErrRouterClosed)
	}()
	return r, nil
}

// Close stops the router. Waiting and later lookups return [ErrRouterClosed].
func (r *Router) Close() {
	r.cancel()
	<-r.done
}

// Cluster returns the id of the cluster that the router stays with. It is empty until a server has responded.
func (r *Router) Cluster() string { return r.api.Cluster() }

// Owner returns the owner of the key's shard. In a group of named shards, the key is the shard's name. While the shard has no owner,
// as during a move, Owner waits until it has one or ctx is done.
func (r *Router) Owner(ctx context.Context, key string) (Owner, error) {
	return r.OwnerAfter(ctx, key, 0)
}

// OwnerAfter is like [Router.Owner], but waits for an owner with a higher token than the given one. Call it after a worker has
// responded that it does not own the shard. Give it a short timeout, and then use Owner again: that worker's handler may only have
// been starting, in which case no other owner follows.
func (r *Router) OwnerAfter(ctx context.Context, key string, token uint64) (Owner, error) {
	for {
		owner, changed, err := r.Route(key)
		if err != nil || owner.Token > token {
			return owner.Owner, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			if owner.Shard == "" {
				return Owner{}, fmt.Errorf("no server has sent the owners of group %s: %w", r.config.Group, ctx.Err())
			}
			return Owner{}, fmt.Errorf("wait for an owner of shard %q of group %s: %w", owner.Shard, r.config.Group, ctx.Err())
		}
	}
}

// Route returns the route of the key's shard without waiting, and a channel that is closed at the router's next update.
func (r *Router) Route(key string) (Route, <-chan struct{}, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	err := r.err
	if err == nil && r.owners == nil {
		return Route{}, r.changed, nil
	}
	if err == nil {
		for owner := range r.owners.Find(key) {
			return owner, r.changed, nil
		}
		err = ErrUnknownShard
	}
	return Route{}, r.changed, fmt.Errorf("route %q in group %s: %w", key, r.config.Group, err)
}

// follow watches until ctx is done. It continues after every error, because a group can be created, and a certificate replaced.
func (r *Router) follow(ctx context.Context, api *client.Client) {
	for ctx.Err() == nil {
		switch err := r.watch(ctx, api); {
		case client.Reason(err) == fsm.UnknownGroup.String():
			r.fail(ErrUnknownGroup)
		case permanent(err) && !r.outlasts(err):
			r.fail(err)
		case err != nil:
			r.config.Logger.Warn("cannot follow the owners; routes may be outdated", "group", r.config.Group, "error", err)
		}
		_ = clock.Sleep(ctx, clock.SystemTimers{}, rewatchAfter)
	}
}

// outlasts reports whether the known owners stay useful after an error, because workers in failsafe mode continue after it too.
func (r *Router) outlasts(err error) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.config.Failsafe.Limit > 0 && r.owners != nil && !errors.Is(err, ErrCountMismatch)
}

func (r *Router) watch(ctx context.Context, api *client.Client) error {
	for update, err := range api.WatchResizableOwners(ctx, r.config.Group) {
		if err == nil {
			err = r.apply(update)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Router) apply(update *weirv1.WatchOwnersResponse) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	// The client orders the updates of one watch, but a new watch may begin at a server that lags.
	if cmp.Or(cmp.Compare(update.GetGeneration(), r.generation), cmp.Compare(update.GetIndex(), r.index)) < 0 {
		return errors.New("the server's state is older than the router's")
	}
	if err := r.checkCounts(update); err != nil {
		return err
	}
	if update.GetSnapshot() {
		r.owners = &shardkey.Index[Route]{}
	}
	always := func(Route) bool { return true }
	for _, name := range update.GetRemoved() {
		r.owners.Delete(name, always)
	}
	for _, o := range update.GetOwners() {
		count := cmp.Or(o.GetCount(), update.GetCount())
		r.owners.Delete(o.GetShard(), always) // a split or a merge reuses a name with another count
		owner := Owner{Shard: o.GetShard(), Node: o.GetNode(), Address: o.GetAddress(), Token: o.GetToken(), Count: int(count), Receipts: o.GetReceipts()}
		v := o.GetVacancy()
		r.owners.Put(o.GetShard(), count, Route{Owner: owner, Obstacle: v.GetReason(), StoppingAddress: v.GetStoppingAddress(), Merging: v.GetMerging()})
	}
	r.generation, r.index, r.err = update.GetGeneration(), update.GetIndex(), nil
	r.wakeLookups()
	return nil
}

func (r *Router) checkCounts(update *weirv1.WatchOwnersResponse) error {
	for _, o := range update.GetOwners() {
		if err := r.config.checkCount(cmp.Or(o.GetCount(), update.GetCount())); err != nil {
			return err
		}
	}
	return r.config.checkCount(update.GetCount())
}

func (r *Router) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
	r.wakeLookups()
}

// wakeLookups requires r.mu.
func (r *Router) wakeLookups() {
	close(r.changed)
	r.changed = make(chan struct{})
}
