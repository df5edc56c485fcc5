// Package host holds what the API's handlers, jobs and watches need from the server that they run on: its Raft replica, its
// role in the cluster, and its lifetime. Every proposal of the API goes through [Host.ProposeAll].
package host

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/role"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/leader"
)

const (
	// PollPeriod is how often a waiting call looks at the state again.
	PollPeriod = 20 * time.Millisecond
	// SweepPeriod is how often background work looks for changes of the state and of leadership.
	SweepPeriod = 100 * time.Millisecond
)

// Replica is the part of server.Backend that a Host uses.
type Replica interface {
	// Propose stamps the term, appends the commands to the log and returns one verdict per proposal, in order.
	Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error)
	// Read performs a linearizable read. It succeeds only on the leader.
	Read(ctx context.Context) (*fsm.View, error)
	// Local returns this server's applied state and the time since it was last known to be current. ok is false until a
	// state is available.
	Local() (view *fsm.View, age time.Duration, ok bool)
	// AppliedView is Local without the age, which is too expensive to compute for every message.
	AppliedView() (view *fsm.View, ok bool)
	AppliedIndex() uint64
	// StateAt returns the state right after the log entry at index. It fails with IndexTooOld, with the oldest retained index
	// in Have, or with IndexNotYet, with the newest.
	StateAt(ctx context.Context, index uint64) (*fsm.View, error)
	// Contact reports whether the server hears from the leader, or is the leader and has a quorum. age is the time since the
	// last contact. A server without contact serves only stale reads and its own status.
	Contact() (ok bool, age time.Duration)
	Leadership() role.Leadership
}

// Leader is the part of server.Leader that a Host and the coordinator use.
type Leader interface {
	Lease(inc fsm.Incarnation) (leader.LeaseInfo, bool)
	Progress(id fsm.DispatcherID) (session.Progress, bool)
	Schemes(inc fsm.Incarnation) *session.Schemes
	Ineligible(view *fsm.View, inc fsm.Incarnation, feed fsm.Changefeed) string
	ObserveSource(feed fsm.Changefeed, report *inspection.Report, failure string)
	ObserveTables(feed fsm.Changefeed, findings []concern.Concern)
}

// Config describes a server. Its fields are those of server.Config.
type Config struct {
	ID fsm.ServerID
	Replica
	Leader Leader
	Timers clock.Timers
	Logger hclog.Logger
	Wall   func() int64
	Tick   time.Duration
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
