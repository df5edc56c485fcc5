// Package host holds what the API's handlers, jobs and watches need from the server that they run on: its Raft replica, its
// role in the cluster, and its lifetime. Every proposal of the API goes through [Host.ProposeAll].
package host

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

const (
	// PollPeriod is how often a waiting call looks at the state again.
	PollPeriod = 20 * time.Millisecond
	// SweepPeriod is how often background work looks for changes of the state and of leadership.
	SweepPeriod = 100 * time.Millisecond
)

// Replica is the part of server.Backend that a Host uses. The methods are documented there.
type Replica interface {
	Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error)
	Read(ctx context.Context) (*fsm.View, error)
	Local() (view *fsm.View, age time.Duration, ok bool)
	StateAt(ctx context.Context, index uint64) (*fsm.View, error)
	Contact() (ok bool, age time.Duration)
	AppliedIndex() uint64
}

// Config describes a server. Its fields are those of server.Config.
type Config struct {
	ID         fsm.ServerID
	Replica    Replica
	Leadership func() Leadership
	// Soft is the leader's unreplicated state, or nil. Each user asserts the optional interface that it needs.
	Soft     any
	Timers   clock.Timers
	Logger   hclog.Logger
	Wall     func() int64
	Tick     time.Duration
	TimeLeft func(fsm.Incarnation) (time.Duration, bool)
	// Silent, if set, reports whether an incarnation may have died.
	Silent func(fsm.Incarnation) bool
}

// Host is one API server. Its methods are safe for concurrent use.
type Host struct {
	Config

	stopping   atomic.Bool
	stopped    chan struct{}
	background sync.WaitGroup

	forking sync.Mutex // one goroutine at a time may fork a view
}

// New returns a host that is running.
func New(config Config) *Host { return &Host{Config: config, stopped: make(chan struct{})} }

// Stop begins the shutdown. Call it only once.
func (h *Host) Stop() {
	h.stopping.Store(true)
	close(h.stopped)
}

// Stopping reports whether the shutdown has begun.
func (h *Host) Stopping() bool { return h.stopping.Load() }

// Stopped returns a channel that is closed when the shutdown begins.
func (h *Host) Stopped() <-chan struct{} { return h.stopped }

// Go runs work in the background. The work must end when the shutdown begins.
func (h *Host) Go(work func()) { h.background.Go(work) }

// Wait returns when the work of [Host.Go] and [Host.Detach] has ended.
func (h *Host) Wait() { h.background.Wait() }

// Detach runs work in the background. The work outlives the call of ctx: its context ends only when the shutdown begins.
func (h *Host) Detach(ctx context.Context, work func(context.Context)) {
	ctx, cancel := h.UntilStopped(ctx)
	h.Go(func() {
		defer cancel()
		work(ctx)
	})
}

// UntilStopped returns a context that outlives ctx, and ends when the server begins to shut down.
func (h *Host) UntilStopped(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		select {
		case <-h.Stopped():
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// Sleep waits for a duration. It fails if the context ends, or if the shutdown has begun by then.
func (h *Host) Sleep(ctx context.Context, d time.Duration) error {
	if err := clock.Sleep(ctx, h.Timers, d); err != nil {
		return err
	}
	if h.Stopping() {
		return &apierror.Error{Kind: apierror.ShuttingDown}
	}
	return nil
}
