package cli

import (
	"context"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/shellword"
)

type dispatcherPin struct {
	Mutation

	Dispatcher dispatcherRef `arg:"" help:"Id of the dispatcher, or GROUP/SHARD."`
	Node       string        `arg:"" help:"Name of the node."`
}

// Run pins a dispatcher.
func (c *dispatcherPin) Run(x *call) error {
	if c.Node == "" { // the API would take it for an unpin
		return usage("the name of the node is empty").
			Next("to end a pin, run: weir dispatcher unpin %s", shellword.Quote(c.Dispatcher.String()))
	}
	return x.setPin(c.Mutation, &c.Dispatcher, c.Node,
		"is pinned to node "+c.Node+"; it runs only there, and does not fail over while that node is down")
}

type dispatcherUnpin struct {
	Mutation

	Dispatcher dispatcherRef `arg:"" help:"Id of the dispatcher, or GROUP/SHARD."`
}

// Run unpins a dispatcher.
func (c *dispatcherUnpin) Run(x *call) error {
	return x.setPin(c.Mutation, &c.Dispatcher, "", "is not pinned; the scheduler may move it")
}

func (x *call) setPin(m Mutation, ref *dispatcherRef, node, result string) error {
	header, err := x.header(m)
	if err != nil {
		return err
	}
	id, err := ref.resolve(x)
	if err != nil {
		return err
	}
	req := &weirv1.PinDispatcherRequest{Header: header, Dispatcher: id, Node: node}
	return x.mutate(m, req, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		r, err := weirv1.NewSchedulingClient(conn).PinDispatcher(ctx, req)
		if err != nil {
			return err
		}
		return x.printDone(r.GetHeader(), Done{Dispatcher: id, Node: node}, "%s %s", ref.describe(id), result)
	})
}
