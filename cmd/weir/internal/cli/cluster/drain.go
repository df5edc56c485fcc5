package cluster

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

// NodeDrain is the command weir node drain.
type NodeDrain struct {
	call.Mutation

	Name string        `arg:"" help:"Name of the node."`
	Wait bool          `help:"Wait until the node is drained, printing progress."`
	For  time.Duration `default:"10m" help:"With --wait: how long to wait."`
}

// Run starts a drain. With --wait, a drain that is already in progress is not an error.
func (c *NodeDrain) Run(x *call.Call) error {
	req := &weirv1.StartDrainRequest{Name: c.Name}
	err := x.Mutate(c.Mutation, req, func(ctx context.Context) error {
		r, err := weirv1.NewNodesClient(x.API).StartDrain(ctx, req)
		if err != nil && (!c.Wait || call.Classify(err).Reason != "NODE_DRAINING") {
			return err
		}
		if c.Wait && x.Sent.Decided() && drainCleared(ctx, x.API, c.Name) {
			x.Note("weir: the drain has been cleared since, so there is nothing to wait for")
			c.Wait = false
		}
		var warnings []call.ProblemRow
		group, _, isWorker := strings.Cut(c.Name, "/")
		if isWorker {
			warnings = x.Warn(x.Stragglers(group))
		}
		if c.Wait {
			return nil
		}
		if isWorker {
			return x.PrintDone(r.GetHeader(), call.Done{Node: c.Name, Warnings: warnings},
				"worker %s is draining and gets no new shards; check the progress with: weir group get %s", c.Name, shellword.Quote(group))
		}
		return x.PrintDone(r.GetHeader(), call.Done{Node: c.Name},
			"node %s is draining and gets no new dispatchers; check the progress with: weir node get %s", c.Name, shellword.Quote(c.Name))
	})
	if err != nil || !c.Wait || c.DryRun {
		return err
	}
	return waitDrained(x, c.Name, c.For)
}

// drainCleared reports whether the node is known not to be draining.
func drainCleared(ctx context.Context, api *client.Client, name string) bool {
	node, err := drainOnce(ctx, api, name)
	return call.IsRejected(err) || err == nil && node.Drain == nil
}

// waitDrained waits until the node confirms that it has no dispatchers. It prints progress on standard error.
func waitDrained(x *call.Call, name string, limit time.Duration) error {
	node, last := fsm.NodeName(name), ""
	var row *show.Node
	err := x.Poll(limit, func(ctx context.Context, api *client.Client) (_ string, err error) {
		row, err = drainOnce(ctx, api, name)
		if err != nil || row.Drain == nil || row.Drain.Complete() {
			return "", err
		}
		last = row.Drain.Summary()
		return node.Describe() + ": " + last, nil
	})
	switch {
	case errors.Is(err, call.ErrPollTimeout):
		return call.Failed("%s is not drained after %s", node.Describe(), limit).
			Because("%s", show.Dash(last)).
			Next("wait longer with --for, or cancel with: %s", node.EndDrainCommand())
	case err != nil:
		return err
	case row.Drain == nil:
		return call.Failed("the drain of %s was cleared", node.Describe()).Next("to restart it, repeat this command")
	default:
		return printDrained(x, row)
	}
}

func drainOnce(ctx context.Context, api *client.Client, name string) (*show.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, WaitPoll)
	defer cancel()
	n, err := api.Node(ctx, name, &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_LINEARIZABLE})
	if err != nil {
		return nil, err
	}
	row := show.NodeRow(n)
	return &row, nil
}

func printDrained(x *call.Call, n *show.Node) error {
	if n.Group != "" {
		return x.JSONOrLine(n, "worker %s is drained: it had %s, and has none now; it gets no shard until: %s",
			n.Name, call.Count(int(n.Drain.From), "shard"), fsm.NodeName(n.Name).EndDrainCommand())
	}
	return x.JSONOrLine(n, "node %s is drained: it held %d dispatchers, and its incarnation %s has confirmed at %s that it holds none; "+
		"it gets no work until: weir node clear %s",
		n.Name, n.Drain.From, n.Incarnation, show.Entry(n.Drain.ConfirmedAt), shellword.Quote(n.Name))
}

// NodeClear is the command weir node clear.
type NodeClear struct {
	call.Mutation

	Name string `arg:"" help:"Name of the node."`
}

// Run clears a drain.
func (c *NodeClear) Run(x *call.Call) error {
	req := &weirv1.ClearDrainRequest{Name: c.Name}
	return x.Send(c.Mutation, weirv1.NewNodesClient(x).ClearDrain, req, func(_ context.Context, r *weirv1.ClearDrainResponse) error {
		return x.PrintDone(r.GetHeader(), call.Done{Node: c.Name}, "%s is schedulable again", fsm.NodeName(c.Name).Describe())
	})
}
