package group

import (
	"context"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/fsm"
)

// shardArguments names one shard.
type shardArguments struct {
	Group string `arg:"" help:"Name of the group."`
	Shard string `arg:"" help:"Name of the shard."`
}

func (a *shardArguments) ref() *call.DispatcherRef {
	return &call.DispatcherRef{Group: a.Group, Shard: a.Shard}
}

// workerName returns a worker's full name. The user may leave out the group's prefix.
func workerName(group, name string) string {
	if name == "" || strings.HasPrefix(name, string(fsm.WorkerName(group, ""))) {
		return name
	}
	return string(fsm.WorkerName(group, name))
}

type groupMove struct {
	call.Mutation
	shardArguments

	To          string        `required:"" placeholder:"WORKER" help:"The worker that is to own the shard."`
	From        string        `placeholder:"WORKER" help:"Reject unless this worker owns the shard. Default: any owner, or none."`
	ExpectToken uint64        `placeholder:"TOKEN" help:"Reject unless the shard's owner has this token."`
	Wait        bool          `help:"Wait until the shard runs on the new worker."`
	For         time.Duration `default:"5m" help:"With --wait: how long to wait."`
}

// Run submits a move operator for a shard.
func (c *groupMove) Run(x *call.Call) error {
	a := cluster.Admission{Mutation: c.Mutation, Wait: c.Wait, For: c.For}
	spec := &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, From: workerName(c.Group, c.From), FromAny: c.From == "",
		To: workerName(c.Group, c.To), ExpectEpoch: c.ExpectToken,
	}
	header, err := a.Prepare(x, spec)
	if err != nil {
		return err
	}
	spec.Dispatcher, err = c.ref().Resolve(x)
	if err != nil {
		return err
	}
	if spec.GetFromAny() && !x.Sent.Repeated() && c.isUnowned(x) { // a move from any owner requires that there is one
		spec.FromAny = false
	}
	return a.Send(x, header, c.ref(), spec)
}

// isUnowned is false if the shard cannot be read. The move then reports why.
func (c *groupMove) isUnowned(x *call.Call) (unowned bool) {
	_ = x.WithClient(func(ctx context.Context, api *client.Client) error {
		shard, err := findShard(ctx, x, api, c.Group, c.Shard)
		unowned = shard.GetPhase() == weirv1.Phase_PHASE_ABSENT
		return err
	})
	return unowned
}

type groupPin struct {
	call.Mutation
	shardArguments

	Worker string `arg:"" help:"Name of the worker."`
}

// Run pins a shard.
func (c *groupPin) Run(x *call.Call) error {
	if c.Worker == "" { // the API would take it for an unpin
		return call.Usage("the name of the worker is empty").Next("to end a pin, run: weir group unpin %s", fsm.GroupArguments(c.Group, c.Shard))
	}
	worker := workerName(c.Group, c.Worker)
	return cluster.SetPin(x, c.Mutation, c.ref(), worker,
		"is pinned to worker "+worker+"; it runs only there, and does not fail over while that worker is down")
}

type groupUnpin struct {
	call.Mutation
	shardArguments
}

// Run unpins a shard.
func (c *groupUnpin) Run(x *call.Call) error {
	return cluster.SetPin(x, c.Mutation, c.ref(), "", "is not pinned; the scheduler may move it")
}

type groupDrain struct {
	call.Mutation

	Group  string        `arg:"" help:"Name of the group."`
	Worker string        `arg:"" help:"Name of the worker."`
	Cancel bool          `xor:"action" help:"End the drain, so that the worker gets shards again."`
	Wait   bool          `xor:"action" help:"Wait until the worker has no shard, printing progress."`
	For    time.Duration `default:"10m" help:"With --wait: how long to wait."`
}

// Run starts or ends a worker's drain.
func (c *groupDrain) Run(x *call.Call) error {
	name := workerName(c.Group, c.Worker)
	if c.Cancel {
		return (&cluster.NodeClear{Mutation: c.Mutation, Name: name}).Run(x)
	}
	return (&cluster.NodeDrain{Mutation: c.Mutation, Name: name, Wait: c.Wait, For: c.For}).Run(x)
}
