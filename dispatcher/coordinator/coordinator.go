// Package coordinator is the leader's half of replication. A server cannot reach a database, so each of its parts posts tasks for agents
// on one board, and turns their results into commands or findings:
//
//   - jobs plans and carries out requests, such as the creation of a changefeed;
//   - inspector watches the sources;
//   - reconciler compares the catalogs with the changefeeds' tables;
//   - verification compares rows.
package coordinator

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/coordinator/inspector"
	"github.com/weir-project/weir/dispatcher/coordinator/jobs"
	"github.com/weir-project/weir/dispatcher/coordinator/reconciler"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/dispatcher/coordinator/verification"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/coordination"
	"github.com/weir-project/weir/internal/rpc/host"
)

type coordinator struct {
	host       *host.Host
	health     func(context.Context, *fsm.View, fsm.Changefeed) *weirv1.ChangefeedHealth
	tasks      *taskboard.Board
	jobs       *jobs.Manager
	inspector  *inspector.Inspector
	reconciler *reconciler.Reconciler
	verifier   *verification.Verifier
}

// New returns the coordinator for a server.
func New(s coordination.Server) coordination.Coordinator {
	c := &coordinator{host: s.Host, health: s.Health, tasks: taskboard.New(s.Host)}
	c.jobs = jobs.New(jobs.Config{Host: c.host, Tasks: c.tasks, MaxCommand: s.MaxCommand, HeardAge: s.HeardAge})
	c.inspector = inspector.New(c.host, c.tasks)
	c.reconciler = reconciler.New(c.host, c.tasks, func(ctx context.Context, table fsm.TableID) (*weirv1.TableVerification, error) {
		return c.verifier.VerifyReplica(ctx, table)
	})
	c.verifier = verification.New(c.host, c.tasks, c.reconciler)
	return c
}

func (c *coordinator) Jobs() coordination.Jobs                   { return c.jobs }
func (c *coordinator) Tasks() coordination.Tasks                 { return c.tasks }
func (c *coordinator) Verifications() coordination.Verifications { return c.verifier }

func (c *coordinator) Sweep(ctx context.Context) {
	c.verifier.Age(host.SweepPeriod)
	view, err := c.host.LeaderView()
	if err != nil {
		return
	}
	c.tasks.ForgetEnded(view)
	c.inspector.Sweep(ctx, view)
	c.reconciler.Sweep(ctx, view)
	c.verifier.StartDue(ctx, view)
	c.jobs.Sweep(ctx, view)
}
