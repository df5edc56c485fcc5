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
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Config configures a [Service] whose shards have state of the type T.
type Config[T any] struct {
	Options

	// Worker configures the worker. Its Address is where the other workers reach this one's middleware, as HOST:PORT. The service sets
	// WarmUp, ReportsReady, Receipts and Traffic. With a ProgressDeadline, a shard is restarted if it has requests and none finishes for that long.
	Worker shards.Config
	// Load, if set, returns a shard's state. It is the worker's WarmUp, so another worker may still own the shard and write. [New]
	// therefore rejects Load without CatchUp.
	Load func(ctx context.Context, a shards.Assignment) (T, error)
	// CatchUp is called once this worker owns the shard, before the first request. It applies what earlier owners have written since Load.
	// Requests are held meanwhile. If requests write with package shardsql, CatchUp must read with it, or their transactions are refused.
	// For state that no owner changes, use [NoCatchUp].
	CatchUp func(ctx context.Context, s *shards.Shard, state T) error
	// Background, if set, runs beside a shard's requests. Its context ends when the shard begins to stop. An error restarts the shard,
	// after its state has been saved as in a move. Call [Owned.Fail] first if that state must not be saved.
	Background func(ctx context.Context, o *Owned[T]) error
	// Save, if set, is called in a planned stop, after the last request and Background have returned and the keys have been evicted.
	// It is repeated until it succeeds, so it has to be idempotent, and the shard's next owner waits for that. A shard also stops this way
	// when the worker's lease is about to end, so Save excludes Worker.Failsafe. It is not called after a crash or [Owned.Fail].
	Save func(ctx context.Context, o *Owned[T]) error
}

// Service is a worker that serves requests. It is safe for concurrent use.
type Service[T any] struct {
	config    Config[T]
	forwarder *forwarder
	dispatch  *dispatch
	// unsaved is the error of the latest stop that has lost state, and failedSaves the number of such stops.
	unsaved     atomic.Pointer[worker.FlushError]
	failedSaves atomic.Int64
}

var errSaveInFailsafe = errors.New("a service with Config.Save cannot use failsafe mode, in which a successor can take a shard before its " +
	"state is saved; remove Worker.Failsafe, or keep the state in a Keyed with Evict")

// New returns a service without waiting for the servers. The caller must call Run, and then Close.
func New[T any](config Config[T]) (*Service[T], error) {
	if config.Load != nil && config.CatchUp == nil {
		return nil, errNoCatchUp
	}
	if config.Save != nil && config.Worker.Failsafe.Limit != 0 {
		return nil, errSaveInFailsafe
	}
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
	w.ReportsReady, w.Receipts, w.NoBarriers, w.Traffic, w.WarmUp = true, true, true, &f.meter, s.warmUp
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
// Run waits until every shard has saved its state, and returns an error if a shard was ever lost before that.
func (s *Service[T]) Run(ctx context.Context) error {
	defer s.linger(ctx)
	defer s.forwarder.retire()
	config, handler := s.Worker()
	err := shards.Run(ctx, config, handler)
	if unsaved := s.unsaved.Load(); unsaved != nil { // the cluster may have been unreachable
		return errors.Join(err, fmt.Errorf("stops that have lost state: %d; the latest: %w", s.failedSaves.Load(), unsaved))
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

func (s *Service[T]) warmUp(ctx context.Context, a shards.Assignment) (any, error) {
	state := new(T)
	if s.config.Load == nil {
		return state, nil
	}
	var err error
	*state, err = s.config.Load(ctx, a)
	return state, err
}

// handle serves one shard. It returns, and so lets the successor start, only when the shard's last request has finished, and its state
// is saved.
func (s *Service[T]) handle(parent context.Context, shard *shards.Shard) error {
	ctx, stop := context.WithCancelCause(parent)
	defer stop(nil)
	state, ok := shard.Warmed().(*T)
	if !ok {
		return errors.New("the worker's WarmUp is not that of the service")
	}
	o := &ownership{dispatch: s.dispatch, shard: shard, stopping: ctx, stop: stop}
	if err := s.catchUp(ctx, o, *state); err != nil {
		return err
	}
	owned := &Owned[T]{Shard: shard, State: *state, ownership: o}
	o.owned = owned
	o.patience, o.losePatience = context.WithCancel(o.state().CallLimit()) //nolint:gosec // it ends with the ownership
	if s.config.Background != nil {
		o.background(func(ctx context.Context) error { return s.config.Background(ctx, owned) })
	}
	defer o.guardLease(s.config.Save != nil)()
	s.dispatch.open(o)
	shard.Ready() // only now, so that a router never names a worker that has yet to accept requests

	o.watch(s.config.Worker.ProgressDeadline)
	var save func(context.Context) error
	if s.config.Save != nil {
		save = func(ctx context.Context) error { return s.config.Save(ctx, owned) }
	}
	planned := o.isIntact()
	if err := o.saveAndClose(planned, save); err != nil {
		unsaved := &worker.FlushError{Err: fmt.Errorf("shard %s could not save its state, because %w", shard.Name(), err)}
		s.failedSaves.Add(1)
		s.unsaved.Store(unsaved)
		o.state().ReportLostState(unsaved)
		if planned { // otherwise the final report has to name the cause, which may park the shard
			return unsaved
		}
	}
	if errors.Is(context.Cause(ctx), errShortLease) {
		return o.state().Lose(fsm.EndedByLapse, errShortLease.Error())
	}
	return context.Cause(ctx)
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
