package service

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/weir-project/weir/internal/shardkey"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Config configures a [Service] whose shards have state of the type T.
type Config[T any] struct {
	Options

	// Worker configures the worker. Its Address is where the other workers reach this one's middleware, as HOST:PORT. The service sets
	// WarmUp, ReportsReady and Receipts. With a ProgressDeadline, a shard is restarted if it has requests and none finishes for that long.
	Worker shards.Config
	// Load returns a shard's state. It is the worker's WarmUp, and so may run while another worker still owns the shard.
	Load func(ctx context.Context, a shards.Assignment) (T, error)
	// CatchUp, if set, is called once this worker owns the shard, before the first request. It applies what the previous owner has written
	// since Load. Requests are held meanwhile.
	CatchUp func(ctx context.Context, s *shards.Shard, state T) error
}

// Service is a worker that serves requests. It is safe for concurrent use.
type Service[T any] struct {
	config  Config[T]
	courier *courier

	mu    sync.RWMutex
	owned shardkey.Index[*Owned[T]] // the shards that accept requests
}

// Owned is a shard that this worker serves.
type Owned[T any] struct {
	*shards.Shard

	// State is shared by the shard's requests, which run concurrently.
	State T

	requests inFlight
	fail     context.CancelCauseFunc
	failed   atomic.Bool
}

// Fail restarts the shard, so that its state is loaded again. Call it when State may differ from the store, as after
// shardsql.ErrCommitUnknown. Nothing else that a request does can fail the shard.
func (o *Owned[T]) Fail(err error) {
	o.failed.Store(true) // the handler notices only later, and no further request may see the state
	o.fail(err)
}

// New returns a service without waiting for the servers. The caller must call Run, and then Close.
func New[T any](config Config[T]) (*Service[T], error) {
	if config.Load == nil || config.Worker.Address == "" {
		return nil, errors.New("a service needs a Load function, and a Worker.Address at which the other workers reach it")
	}
	config.Worker.ReportsReady, config.Worker.Receipts = true, true
	config.Worker.WarmUp = func(ctx context.Context, a shards.Assignment) (any, error) {
		state, err := config.Load(ctx, a)
		return &state, err
	}
	c, err := newCourier(config.Worker, config.Options)
	if err != nil {
		return nil, err
	}
	c.self = config.Worker.Address
	return &Service[T]{config: config, courier: c}, nil
}

// Run is [shards.Run] for the service. Keep the middleware's listener open until it has returned, because the shards work until their
// successors are ready. The middleware continues to forward requests after that.
func (s *Service[T]) Run(ctx context.Context) error {
	config, handler := s.Worker()
	return shards.Run(ctx, config, handler)
}

// Worker returns the arguments with which Run calls [shards.Run]. A test passes them to shardstest instead.
func (s *Service[T]) Worker() (shards.Config, shards.Handler) { return s.config.Worker, s.handle }

// Close ends forwarding. Call it after the server with the middleware has shut down.
func (s *Service[T]) Close() { s.courier.close() }

type ownedKey[T any] struct{ service *Service[T] }

// Owned returns the shard of the request that ctx belongs to, or nil if that request has not passed the service's middleware.
func (s *Service[T]) Owned(ctx context.Context) *Owned[T] {
	owned, _ := ctx.Value(ownedKey[T]{s}).(*Owned[T])
	return owned
}

// handle serves one shard. It returns, and so lets the successor start, only when the shard's last request has finished.
func (s *Service[T]) handle(parent context.Context, shard *shards.Shard) error {
	ctx, fail := context.WithCancelCause(parent)
	defer fail(nil)
	state, ok := shard.Warmed().(*T)
	if !ok {
		return errors.New("the worker's WarmUp is not that of the service")
	}
	if s.config.CatchUp != nil {
		if err := s.config.CatchUp(ctx, shard, *state); err != nil {
			return err
		}
	}
	owned := &Owned[T]{Shard: shard, State: *state, fail: fail}
	s.mu.Lock()
	s.owned.Put(shard.Name(), uint32(shard.Count()), owned)
	s.mu.Unlock()
	shard.Ready() // only now, so that a router never names a worker that has yet to accept requests

	owned.watch(ctx, s.config.Worker.ProgressDeadline)
	s.mu.Lock()
	// After a lost lease, a later handler of the shard can overlap with this one's end.
	s.owned.Delete(shard.Name(), func(o *Owned[T]) bool { return o == owned })
	s.mu.Unlock()
	owned.requests.wait()
	return context.Cause(ctx)
}

// serveRouted executes a request that another process has sent here, unless it was meant for another owner.
func (s *Service[T]) serveRouted(ctx context.Context, key string, t ticket, execute func(context.Context)) verdict {
	switch {
	case t.group != s.courier.group: // the address has passed to a worker of another group
		return misdirected
	case !t.isFor(key):
		return otherKey
	case s.serve(ctx, key, t, execute):
		return served
	default:
		return misdirected
	}
}

// serve calls execute if this worker owns the key as the ticket says, and otherwise returns false. The context that execute gets also ends
// when the shard is lost, or when its stop grace is nearly over.
func (s *Service[T]) serve(ctx context.Context, key string, t ticket, execute func(context.Context)) bool {
	owned := s.admit(key, t)
	if owned == nil {
		return false
	}
	defer owned.requests.end()
	defer owned.AddLoad(1)
	request := &requestContext{parent: context.WithValue(ctx, ownedKey[T]{s}, owned), shard: (*worker.Shard)(owned.Shard).Lasting()}
	defer request.finish()
	execute(request)
	if request.Err() == nil {
		owned.requests.finished.Add(1)
	}
	return true
}

// admit counts the request under the lock, so that handle waits for every request that has found the shard.
func (s *Service[T]) admit(key string, t ticket) *Owned[T] {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for owned := range s.owned.Find(key) {
		if t.names(owned.Shard) && !owned.failed.Load() && owned.CheckConfirmed() == nil {
			owned.requests.begin()
			return owned
		}
	}
	return nil
}
