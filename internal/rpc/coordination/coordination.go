// Package coordination is the boundary between a server and replication's coordinator. The API serves changefeeds, but a server knows no
// database. Its handlers leave whatever needs one to a [Coordinator], which has agents do the work.
package coordination

import (
	"context"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/host"
)

// Server is what a coordinator gets from the server that it runs on.
type Server struct {
	Host *host.Host
	// MaxCommand is the largest request that becomes one command, in bytes.
	MaxCommand int
	// HeardAge returns how long ago the leader last heard an incarnation.
	HeardAge func(fsm.Incarnation) (time.Duration, bool)
	Health   func(context.Context, *fsm.View, fsm.Changefeed) *weirv1.ChangefeedHealth
}

// Coordinator does the leader's work for changefeeds.
type Coordinator interface {
	Jobs() Jobs
	Tasks() Tasks
	Verifications() Verifications
	// Wait responds once the sink has everything up to the request's position, or when waiting ends. The response has no header. The
	// view is the one that it was last judged by.
	Wait(ctx, waiting context.Context, view *fsm.View, req *weirv1.WaitChangefeedRequest) (*weirv1.WaitChangefeedResponse, *fsm.View, error)
	// Sweep starts the work that is due. Every server calls it once in each [host.SweepPeriod].
	Sweep(ctx context.Context)
}

// Jobs decides the requests that can be proposed only after an agent has done its part.
type Jobs interface {
	Decide(ctx context.Context, req commands.Request) (fsm.Verdict, error)
	DryRun(ctx context.Context, view *fsm.View, req commands.Request) (fsm.Verdict, error)
	CheckNew(ctx context.Context, view *fsm.View, req *weirv1.CreateChangefeedRequest) ([]*weirv1.Problem, error)
	CheckExisting(ctx context.Context, view *fsm.View, name string) ([]*weirv1.Problem, error)
	// Warnings and Plugin return what a job has found besides its verdict.
	Warnings(req commands.Request) []*weirv1.Problem
	Plugin(id fsm.ChangefeedID) string
}

// Tasks hands tasks to agents, and knows what each node has declared about itself.
type Tasks interface {
	Run(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error)
	CheckAccess(ctx context.Context, node fsm.Node, feed fsm.Changefeed) (*weirv1.TaskResult, error)

	// Poll, Confirm and Finish are the agents' calls.
	Poll(ctx context.Context, req *weirv1.PollTasksRequest) (*weirv1.PollTasksResponse, error)
	Confirm(ctx context.Context, node, id string) (current bool, err error)
	Finish(node, id string, result *weirv1.TaskResult)
	HasPolled(inc fsm.Incarnation) bool

	Declare(hello *session.Hello)
	DeclarationOf(inc fsm.Incarnation) (version string, capabilities []string)
}

// Verifications compares the rows of sources and sinks.
type Verifications interface {
	Poll(ctx context.Context, view *fsm.View, req *weirv1.VerifyChangefeedRequest) (*weirv1.VerifyChangefeedResponse, error)
	Cancel(req *weirv1.VerifyChangefeedRequest)
}
