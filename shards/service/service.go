package service

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Config configures a [Service] whose shards have state of the type T.
type Config[T any] struct {
	Options

	// Worker configures the worker. Its Address is where the other workers reach this one's middleware, as HOST:PORT. The service sets
	// WarmUp, ReportsReady, Receipts and Traffic. With a ProgressDeadline, a shard is restarted if it has requests and none finishes for that long.
	Worker shards.Config
	// Load, if set, returns a shard's state. It is the worker's WarmUp, and so may run while another worker still owns the shard. Without
	// CatchUp, it then runs again once this worker owns the shard, and requests are held meanwhile.
	Load func(ctx context.Context, a shards.Assignment) (T, error)
	// CatchUp, if set, is called once this worker owns the shard, before the first request. It applies what the previous owner has written
	// since Load. Requests are held meanwhile. For state that no owner changes, use [NoCatchUp].
	CatchUp func(ctx context.Context, s *shards.Shard, state T) error
	// Background, if set, runs beside a shard's requests. Its context ends when the shard begins to stop. An error restarts the shard,
	// after Flush and the eviction of its keys. Call [Owned.Fail] first if the shard's state must not be saved.
	Background func(ctx context.Context, o *Owned[T]) error
	// Flush, if set, is called in a planned stop, after the last request and Background have returned. The worker still owns the shard.
	// It is not called after a crash, a lost lease or [Owned.Fail].
	Flush func(ctx context.Context, o *Owned[T]) error
}

// NoCatchUp is the Config.CatchUp for state that cannot become stale. It saves the second Load in a move.
func NoCatchUp[T any](context.Context, *shards.Shard, T) error { return nil }

// Service is a worker that serves requests. It is safe for concurrent use.
type Service[T any] struct {
	config    Config[T]
	forwarder *forwarder
	dispatch  *dispatch
	// unflushed is the latest failure of a flush, and failedFlushes their number.
	unflushed     atomic.Pointer[worker.FlushError]
	failedFlushes atomic.Int64
}

// New returns a service without waiting for the servers. The caller must call Run, and then Close.
func New[T any](config Config[T]) (*Service[T], error) {
	if err := checkAddress(config.Worker.Address, config.DialPeer != nil); err != nil {
		return nil, err
	}
	f, err := newForwarder(config.Worker, config.Options)
	if err != nil {
		return nil, err
	}
	f.self = config.Worker.Address
	f.probing.Go(f.probePeers)
	s := &Service[T]{config: config, forwarder: f, dispatch: &dispatch{forwarder: f}}
	w := &s.config.Worker
	w.ReportsReady, w.Receipts, w.Traffic, w.WarmUp = true, true, &f.meter, s.warmUp
	return s, nil
}

// checkAddress accepts any other form if the user has a dialer of their own.
func checkAddress(address string, customDialer bool) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil { // HTTP has default ports
		host = address
	}
	ip, _ := netip.ParseAddr(host)
	malformed := err != nil && strings.Contains(address, ":") || strings.ContainsAny(address, "/ \t\r\n$")
	if address == "" || !customDialer && (host == "" || ip.IsUnspecified() || port == "0" || malformed) {
		return fmt.Errorf("other workers cannot connect to the address %q; set Worker.Address to this worker's own HOST:PORT, such as 10.0.0.7:8080", address)
	}
	return nil
}

// Run is [shards.Run] for the service. Keep the middleware's listener open until it has returned, because the shards work until their
// successors are ready. The middleware continues to forward requests after that, but ends its streams, so that the server can shut down.
// Run returns an error if a flush has ever failed.
func (s *Service[T]) Run(ctx context.Context) error {
	defer s.linger(ctx)
	defer s.forwarder.retire()
	config, handler := s.Worker()
	err := shards.Run(ctx, config, handler)
	if unflushed := s.unflushed.Load(); unflushed != nil { // the cluster may have been unreachable
		return errors.Join(err, fmt.Errorf("stops that have lost state: %d; the latest: %w", s.failedFlushes.Load(), unflushed))
	}
	return err
}

// staleRoutes is how long peers may take to learn that this worker's last shard has left.
const staleRoutes = time.Second

// linger keeps the caller from closing its listener while peers may still send to it. A request that crosses the closing of its
// connection cannot be repeated, because its sender does not know whether it was executed.
func (s *Service[T]) linger(ctx context.Context) {
	if s.forwarder.meter.Received.Load() > 0 {
		_ = clock.Sleep(context.WithoutCancel(ctx), clock.SystemTimers{}, staleRoutes)
	}
}

// Worker returns the arguments with which Run calls [shards.Run]. A test passes them to shardstest instead.
func (s *Service[T]) Worker() (shards.Config, shards.Handler) { return s.config.Worker, s.handle }

// Close ends forwarding. Call it after the server with the middleware has shut down.
func (s *Service[T]) Close() { s.forwarder.close() }

// Owned returns the shard of the request that ctx belongs to, or nil if that request has not passed the service's middleware.
func (s *Service[T]) Owned(ctx context.Context) *Owned[T] {
	owned, _ := ctx.Value(s.dispatch).(*Owned[T])
	return owned
}

// loader returns a shard's state once the worker owns the shard.
type loader[T any] func(context.Context, *shards.Shard) (T, error)

// warmUp keeps what it loads ahead only if that state can catch up. Otherwise it would lack the previous owner's last writes.
func (s *Service[T]) warmUp(inUse context.Context, a shards.Assignment) (any, error) {
	load := s.config.Load
	if load == nil {
		load = func(context.Context, shards.Assignment) (zero T, _ error) { return zero, nil }
	}
	if s.config.CatchUp != nil {
		state, err := load(inUse, a)
		return loader[T](func(ctx context.Context, shard *shards.Shard) (T, error) {
			return state, s.config.CatchUp(ctx, shard, state)
		}), err
	}
	if worker.IsAhead(inUse) { // a failure has to show while the move can still be canceled
		trial, discard := context.WithCancel(inUse)
		defer discard()
		if _, err := load(trial, a); err != nil {
			return nil, err
		}
	}
	return loader[T](func(ctx context.Context, _ *shards.Shard) (T, error) {
		loading, cancel := context.WithCancel(inUse)
		defer context.AfterFunc(ctx, cancel)()
		return load(loading, a)
	}), nil
}

// handle serves one shard. It returns, and so lets the successor start, only when the shard's last request has finished.
func (s *Service[T]) handle(parent context.Context, shard *shards.Shard) error {
	ctx, stop := context.WithCancelCause(parent)
	defer stop(nil)
	load, ok := shard.Warmed().(loader[T])
	if !ok {
		return errors.New("the worker's WarmUp is not that of the service")
	}
	state, err := load(ctx, shard)
	if err != nil {
		return err
	}
	o := &ownership{dispatch: s.dispatch, shard: shard, stopping: ctx, stop: stop}
	owned := &Owned[T]{Shard: shard, State: state, ownership: o}
	o.owned = owned
	o.patience, o.losePatience = context.WithCancel(o.state().Lasting())
	o.saves.Store(s.config.Flush != nil)
	if s.config.Background != nil {
		o.background(func(ctx context.Context) error { return s.config.Background(ctx, owned) })
	}
	s.dispatch.open(o)
	shard.Ready() // only now, so that a router never names a worker that has yet to accept requests

	o.watch(s.config.Worker.ProgressDeadline)
	o.drain()
	s.dispatch.close(o)
	if err := s.flush(owned); err != nil {
		unflushed := &worker.FlushError{Err: fmt.Errorf("shard %s could not save its state before it stopped: %w", shard.Name(), err)}
		s.failedFlushes.Add(1)
		s.unflushed.Store(unflushed)
		return unflushed
	}
	return context.Cause(ctx)
}

func (s *Service[T]) flush(owned *Owned[T]) error {
	o := owned.ownership
	if !o.isIntact() {
		return nil
	}
	ctx := o.newFlush(o.state().Lasting())
	defer ctx.finish()
	var err error
	if s.config.Flush != nil {
		err = recovering(func() error { return s.config.Flush(ctx, owned) })
	}
	return errors.Join(err, o.evictAll(ctx))
}

// recovering turns a panic of the user's code into an error, because on a goroutine of this package it would end the process.
func recovering(f func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("%w after a panic: %v\n%s", ErrReload, value, debug.Stack())
		}
	}()
	return f()
}
