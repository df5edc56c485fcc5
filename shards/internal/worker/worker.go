// Package worker runs a user's handler for each shard that the node runtime places on this process. It is the workload behind
// package shards, and gives package shardsql the details of a shard that users do not need.
package worker

import (
	"context"
	"fmt"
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
	// ForbidDDL is for package shardsql.
	ForbidDDL bool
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
	refuted   atomic.Pointer[lapse] // see InFailsafe
	transacts atomic.Bool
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

// Workload returns the workload of an incarnation. ctx ends when the worker shuts down, and is the parent of its handlers' contexts.
func (w *Worker) Workload(ctx context.Context, inc *noderuntime.Incarnation) noderuntime.Workload {
	if w.WarmUp != nil {
		return &warmingWorkload{worker: w, parent: ctx, inc: inc, ahead: map[fsm.DispatcherID]*warmUp{}}
	}
	return workload(func(p *noderuntime.Placement) noderuntime.Runner { return newRunner(ctx, w, inc, p) })
}

type workload func(*noderuntime.Placement) noderuntime.Runner

// NewRunner implements noderuntime.Workload.
func (w workload) NewRunner(p *noderuntime.Placement) noderuntime.Runner { return w(p) }

// Resource identifies a shard by name and not by id, so that a hung handler also excludes a shard that was removed and added again.
func (workload) Resource(work *fsm.Work) noderuntime.Resource { return shardName(work.Shard) }

type shardName string

func (n shardName) String() string { return fmt.Sprintf("shard %q", string(n)) }
