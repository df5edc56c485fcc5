// Package worker runs a user's handler for each shard that the node runtime places on this process. It is the workload behind
// package shards, and gives package shardsql the details of a shard that users do not need.
package worker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// Worker holds what the shards of one worker share, across its incarnations. Its exported fields must not change once the
// node runs.
type Worker struct {
	Name    fsm.NodeName
	Node    *noderuntime.Node
	Handler func(context.Context, *Shard) error
	// WarmUp, if set, is called before each handler, and in a planned move before the worker owns the shard.
	WarmUp func(context.Context, *fsm.Work) (any, error)
	// ReportsReady means that a shard counts as running only once its handler has called Shard.Ready.
	ReportsReady bool
	// OnBarrier is the group's action, and ArrivalValue returns the value with which polls arrive. Either may be nil.
	OnBarrier    func(context.Context, *Shard, *Action) error
	ArrivalValue func(context.Context, *Shard) (string, error)
	// OnCheckpoint is the action of checkpoints. It may be nil.
	OnCheckpoint func(context.Context, *Shard, *Action) error
	// BarrierCommitted asks the store about a barrier in the stream. It may be nil.
	BarrierCommitted func(ctx context.Context, s *Shard, name string) (bool, error)
	// ForbidDDL, Resizable and Trace are for package shardsql. Trace may be nil.
	ForbidDDL, Resizable bool
	Trace                Tracer
	// TestClock is nil outside package shardstest.
	TestClock *TestClock
	// Store is nil unless the worker asks for failsafe mode.
	Store *Store
	// Admit is called before each handler. It may end the worker's context, and the handler is then not called.
	Admit func(*fsm.Work)
	// Abort is called for a handler that has not returned StopGrace after its cancellation.
	Abort func(error)
	// BeforeExit is set if Abort shuts the worker down and ends the process, so that the shutdown need not wait for that handler.
	// It is called before Abort.
	BeforeExit func(shard, cause string)
	// ProgressDeadline is how long a handler may run without progress, or zero for no limit.
	ProgressDeadline time.Duration
	// Lag is nil unless the application measures it. Call WatchLag then.
	Lag                        *Lag
	Lease, StopGrace, MaxWrite time.Duration
	Timers                     clock.Timers
	// Emptied has a capacity of one, and is signalled when a stop order has ended the worker's last shard.
	Emptied chan struct{}

	census    census
	fruitless fruitlessRuns
	lostState lostState
	refuted   atomic.Pointer[lapse] // see InFailsafe
	transacts atomic.Bool
	advances  atomic.Bool
}

// Tracer is shards.Tracer.
type Tracer func(ctx context.Context, s *Shard, kind, name string) (context.Context, func(Outcome))

// Outcome is shards.Outcome.
type Outcome struct {
	Err   error
	Items int
	Idle  bool
}

// NoteTransactions records that the worker's handlers use fenced transactions.
func (w *Worker) NoteTransactions() { w.transacts.Store(true) }

// Watchers says what can make the worker report a stall.
func (w *Worker) Watchers() *session.Watchers {
	watchers := &session.Watchers{Transactions: w.transacts.Load(), ProgressDeadlineMS: uint64(w.ProgressDeadline.Milliseconds())}
	if w.Lag != nil {
		watchers.LagLimitMS = uint64(w.Lag.limit.Milliseconds())
	}
	return watchers
}

// HasPositions reports whether any handler has reported a number for the group's watermark.
func (w *Worker) HasPositions() bool { return w.advances.Load() }
