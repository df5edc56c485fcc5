package serve

import (
	"context"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/agent/tasks"
	"github.com/weir-project/weir/fence/clock"
)

// serveTasks runs the leader's tasks beside the node until stop is called.
func serveTasks(ctx context.Context, node *dispatcher.Node, api *client.Client, logger hclog.Logger) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	worker := &tasks.Worker{
		Node: node, Leader: weirv1.NewNodeTasksClient(api), Run: tasks.Run, Timers: clock.SystemTimers{}, Logger: logger.Named("tasks"),
	}
	var serving sync.WaitGroup
	serving.Go(func() { worker.Serve(ctx) })
	return func() {
		cancel()
		serving.Wait()
	}
}
