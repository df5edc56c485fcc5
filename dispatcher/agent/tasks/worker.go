package tasks

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/capability"
)

const (
	// maxPerKind bounds the tasks of one kind that run at once, so that slow planning cannot hold up cleanup.
	maxPerKind = 8
	// maxInspections is higher, so that sources that hang do not hide the state of the others. The leader runs only one
	// inspection per source database at a time.
	maxInspections = 1024
	// registrationPoll is how often the worker checks whether its node has registered.
	registrationPoll = 50 * time.Millisecond
	// pollBackoff follows a failed poll.
	pollBackoff = 500 * time.Millisecond
	// stopGrace is how long canceled tasks are waited for. Opening a file cannot be interrupted.
	stopGrace = time.Second
)

var errCanceled = errors.New("the leader has canceled the task")

// Node is the part of a dispatcher.Node that a Worker needs.
type Node interface {
	Identity() (fsm.NodeName, fsm.Incarnation)
	Authorize(uri string) error
}

// Worker runs the tasks that the leader assigns to a node.
type Worker struct {
	Node   Node
	Leader weirv1.NodeTasksClient
	// Run is [Run] except in tests.
	Run    func(context.Context, *weirv1.Task, postgres.Confirm) (*weirv1.TaskResult, error)
	Timers clock.Timers
	Logger hclog.Logger

	mu      sync.Mutex
	running map[string]context.CancelFunc
	permits map[weirv1.TaskKind]chan struct{}
}

// Serve polls for tasks until the context ends.
func (w *Worker) Serve(ctx context.Context) {
	w.running, w.permits = map[string]context.CancelFunc{}, map[weirv1.TaskKind]chan struct{}{}
	for ctx.Err() == nil {
		name, inc := w.Node.Identity()
		if inc == 0 {
			_ = clock.Sleep(ctx, w.Timers, registrationPoll)
			continue
		}
		resp, err := w.Leader.PollTasks(ctx, &weirv1.PollTasksRequest{
			Node: string(name), Incarnation: uint64(inc), Running: w.ids(), Capabilities: capability.OfAgent(),
		})
		if err != nil {
			w.Logger.Trace("polling for tasks failed", "error", err)
			_ = clock.Sleep(ctx, w.Timers, pollBackoff)
		}
		for _, id := range resp.GetCancel() {
			w.end(id)
		}
		for _, task := range resp.GetStart() {
			w.start(ctx, string(name), task)
		}
	}
	for waited := time.Duration(0); waited < stopGrace && len(w.ids()) > 0; waited += registrationPoll {
		_ = clock.Sleep(context.WithoutCancel(ctx), w.Timers, registrationPoll)
	}
}

func (w *Worker) ids() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.running))
}

func (w *Worker) end(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if cancel := w.running[id]; cancel != nil {
		cancel()
		delete(w.running, id)
	}
}

func (w *Worker) start(ctx context.Context, node string, task *weirv1.Task) {
	w.mu.Lock()
	defer w.mu.Unlock()
	taskCtx, cancel := context.WithCancel(ctx)
	w.running[task.GetId()] = cancel
	if w.permits[task.GetKind()] == nil {
		w.permits[task.GetKind()] = make(chan struct{}, concurrencyOf(task.GetKind()))
	}
	permits := w.permits[task.GetKind()]
	go func() {
		defer w.end(task.GetId())
		defer cancel()
		select {
		case permits <- struct{}{}:
		case <-taskCtx.Done():
			return
		}
		result := w.execute(taskCtx, node, task)
		<-permits
		if taskCtx.Err() == nil { // a failure caused by this node's shutdown is not the task's result
			w.finish(ctx, &weirv1.FinishTaskRequest{Node: node, Task: task.GetId(), Result: result})
		}
	}()
}

func concurrencyOf(kind weirv1.TaskKind) int {
	if kind == weirv1.TaskKind_TASK_KIND_INSPECT_SOURCE {
		return maxInspections
	}
	return maxPerKind
}

// finish reports a result. If it does not arrive, the leader assigns the task again.
func (w *Worker) finish(ctx context.Context, req *weirv1.FinishTaskRequest) {
	_, err := w.Leader.FinishTask(ctx, req)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Class == client.Invalid { // too large, or not UTF-8
		req.Result = &weirv1.TaskResult{Failure: &weirv1.TaskFailure{
			Reason: taskreason.SourceError, Detail: "the agent's result cannot be sent: " + e.Message, Final: true,
		}}
		_, _ = w.Leader.FinishTask(ctx, req)
	}
}

func (w *Worker) execute(ctx context.Context, node string, task *weirv1.Task) *weirv1.TaskResult {
	for _, uri := range []string{task.GetSource(), task.GetSink()} {
		if err := w.Node.Authorize(uri); err != nil {
			failure := failureOf(task, err)
			failure.Denied, failure.Final = true, false
			return &weirv1.TaskResult{Failure: failure}
		}
	}
	log := w.Logger.With("kind", task.GetKind().String(), "source", hclog.Quote(task.GetSource()), "slot", hclog.Quote(task.GetSlot()))
	routine, failed := hclog.Info, hclog.Warn
	switch task.GetKind() { //nolint:exhaustive // the other kinds are rare
	case weirv1.TaskKind_TASK_KIND_INSPECT_SOURCE, weirv1.TaskKind_TASK_KIND_CHECK_ACCESS, weirv1.TaskKind_TASK_KIND_RECONCILE_TABLES:
		routine, failed = hclog.Trace, hclog.Debug // they repeat, and the leader logs what changes
	case weirv1.TaskKind_TASK_KIND_CHECK_POSITION, weirv1.TaskKind_TASK_KIND_COMPARE_TABLE: // one request takes many of them
		routine = hclog.Debug
	}
	log.Log(routine, "task started")
	result, err := w.Run(ctx, task, func(ctx context.Context) error {
		resp, err := w.Leader.ConfirmTask(ctx, &weirv1.ConfirmTaskRequest{Node: node, Task: task.GetId()})
		if err == nil && !resp.GetCurrent() {
			return errCanceled
		}
		return err
	})
	if err != nil {
		log.Log(failed, "task failed", "error", hclog.Quote(err.Error()))
		return &weirv1.TaskResult{Failure: failureOf(task, err)}
	}
	log.Log(routine, "task done")
	return result
}

// failureOf converts a task's error. It marks the failure as final, so that the leader tries no other agent, only if the
// cause cannot be this agent's files, credentials or network.
func failureOf(task *weirv1.Task, err error) *weirv1.TaskFailure {
	stop, ok := errors.AsType[*dispatcher.StopError](err)
	if !ok {
		stop = dispatcher.NewStopError(taskreason.SourceError, advice.Of(err).Map(oneLine))
	}
	m := stop.Parts().Fit()
	f := &weirv1.TaskFailure{
		Reason: stop.Reason, Detail: m.String(), Problems: ProblemsOf(err),
		Parts: &weirv1.ErrorParts{Summary: m.Summary, Cause: m.Cause, NextStep: m.NextStep, Statement: m.Statement},
	}
	switch stop.Reason {
	case taskreason.SourceError, postgres.ReasonNoRight, sqlite.ReasonInvalidSink, reasonSinkDenied, sqlite.ReasonUnwritable, ReasonNotReplica:
	case taskreason.InvalidSource: // with a valid URI, PostgreSQL has said that the database does not exist
		f.Final = postgres.CheckURI(task.GetSource()) == nil
	default:
		f.Final = true
	}
	return f
}
