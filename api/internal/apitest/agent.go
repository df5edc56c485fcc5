package apitest

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/capability"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// Agent plays a node's part in the task protocol: it polls the leader, runs each task, and reports the result.
type Agent struct {
	Node   fsm.Facts // of its registration
	Leader weirv1.NodeTasksClient
	// Run runs a task. confirm fails if the leader no longer wants it. An error is a failure that another agent need not have,
	// unless it is a *dispatcher.StopError.
	Run func(ctx context.Context, task *weirv1.Task, confirm func(context.Context) error) (*weirv1.TaskResult, error)
	// Denial, if set, is why the agent may open no URI. Every task then fails with it.
	Denial error

	running sync.Map // task id -> context.CancelFunc
}

// Serve polls until the context ends.
func (a *Agent) Serve(ctx context.Context) {
	for ctx.Err() == nil {
		req := &weirv1.PollTasksRequest{
			Node: string(a.Node.Node), Incarnation: uint64(a.Node.Incarnation), Capabilities: capability.OfAgent(),
		}
		for id := range a.running.Range {
			req.Running = append(req.Running, id.(string))
		}
		resp, err := a.Leader.PollTasks(ctx, req)
		if err != nil {
			_ = clock.Sleep(ctx, clock.SystemTimers{}, 500*time.Millisecond)
		}
		for _, id := range resp.GetCancel() {
			a.end(id)
		}
		for _, task := range resp.GetStart() {
			taskCtx, cancel := context.WithCancel(ctx)
			a.running.Store(task.GetId(), cancel)
			go func() {
				defer a.end(task.GetId())
				if result := a.execute(taskCtx, task); taskCtx.Err() == nil {
					_, _ = a.Leader.FinishTask(ctx, &weirv1.FinishTaskRequest{Node: req.GetNode(), Task: task.GetId(), Result: result})
				}
			}()
		}
	}
}

func (a *Agent) end(id string) {
	if cancel, ok := a.running.LoadAndDelete(id); ok {
		cancel.(context.CancelFunc)()
	}
}

func (a *Agent) execute(ctx context.Context, task *weirv1.Task) *weirv1.TaskResult {
	if a.Denial != nil {
		failure := failureOf(a.Denial)
		failure.Denied, failure.Final = true, false
		return &weirv1.TaskResult{Failure: failure}
	}
	result, err := a.Run(ctx, task, func(ctx context.Context) error {
		resp, err := a.Leader.ConfirmTask(ctx, &weirv1.ConfirmTaskRequest{Node: string(a.Node.Node), Task: task.GetId()})
		if err == nil && !resp.GetCurrent() {
			return errors.New("the leader has canceled the task")
		}
		return err
	})
	if err != nil {
		return &weirv1.TaskResult{Failure: failureOf(err)}
	}
	return result
}

func failureOf(err error) *weirv1.TaskFailure {
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok {
		return &weirv1.TaskFailure{Reason: stop.Reason, Detail: stop.Parts().String(), Parts: nodewire.FromParts(stop.Parts()), Final: true}
	}
	return &weirv1.TaskFailure{Reason: taskreason.SourceError, Detail: err.Error()}
}
