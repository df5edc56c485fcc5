package tasks

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// scriptedLeader responds to polls as the test says, and confirms every task but the one named obsolete.
type scriptedLeader struct {
	polls   chan *weirv1.PollTasksResponse
	results chan *weirv1.TaskResult
}

func (l *scriptedLeader) PollTasks(
	ctx context.Context, _ *weirv1.PollTasksRequest, _ ...grpc.CallOption,
) (*weirv1.PollTasksResponse, error) {
	select {
	case resp := <-l.polls:
		return resp, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (*scriptedLeader) ConfirmTask(
	_ context.Context, req *weirv1.ConfirmTaskRequest, _ ...grpc.CallOption,
) (*weirv1.ConfirmTaskResponse, error) {
	return &weirv1.ConfirmTaskResponse{Current: req.GetTask() != "obsolete"}, nil
}

func (l *scriptedLeader) FinishTask(
	_ context.Context, req *weirv1.FinishTaskRequest, _ ...grpc.CallOption,
) (*weirv1.FinishTaskResponse, error) {
	l.results <- req.GetResult()
	return &weirv1.FinishTaskResponse{}, nil
}

// restrictedNode may open every URI but denied:.
type restrictedNode struct{}

func (restrictedNode) Identity() (fsm.NodeName, fsm.Incarnation) { return "n1", 1 }

func (restrictedNode) Authorize(uri string) error {
	if uri == "denied:" {
		return &dispatcher.StopError{Reason: dispatcher.ReasonNotAllowed}
	}
	return nil
}

// runByID behaves as the task's id says.
func runByID(ctx context.Context, task *weirv1.Task, confirm postgres.Confirm) (*weirv1.TaskResult, error) {
	switch task.GetId() {
	case "unreachable":
		return nil, errors.New("connection refused")
	case "invalid":
		return nil, &dispatcher.StopError{Reason: dispatcher.ReasonUnknownTable}
	case "slow":
		<-ctx.Done()
		return nil, ctx.Err()
	default:
		return &weirv1.TaskResult{}, confirm(ctx)
	}
}

func TestWorkerReportsWhetherAnotherAgentMaySucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := &scriptedLeader{polls: make(chan *weirv1.PollTasksResponse), results: make(chan *weirv1.TaskResult, 1)}
		w := &Worker{Node: restrictedNode{}, Leader: leader, Run: runByID, Timers: clock.SystemTimers{}, Logger: hclog.NewNullLogger()}
		go w.Serve(t.Context())
		for _, c := range []struct {
			id, sink, reason string
			final, denied    bool
		}{
			{id: "current"},
			{id: "obsolete", reason: "SOURCE_ERROR"},
			{id: "unreachable", reason: "SOURCE_ERROR"},
			{id: "invalid", reason: dispatcher.ReasonUnknownTable, final: true},
			{id: "forbidden", sink: "denied:", reason: dispatcher.ReasonNotAllowed, denied: true},
		} {
			leader.polls <- &weirv1.PollTasksResponse{Start: []*weirv1.Task{{Id: c.id, Sink: c.sink}}}
			f := (<-leader.results).GetFailure()
			require.Equal(t, []any{c.reason, c.final, c.denied}, []any{f.GetReason(), f.GetFinal(), f.GetDenied()}, c.id)
		}

		leader.polls <- &weirv1.PollTasksResponse{Start: []*weirv1.Task{{Id: "slow"}}}
		synctest.Wait()
		require.Equal(t, []string{"slow"}, w.ids())
		leader.polls <- &weirv1.PollTasksResponse{Cancel: []string{"slow"}}
		synctest.Wait()
		require.Empty(t, w.ids())
		require.Empty(t, leader.results, "a canceled task has no result")
	})
}
