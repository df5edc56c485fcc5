package cluster

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/internal/base/shellword"
)

type dispatcherPin struct {
	call.Mutation

	Dispatcher call.DispatcherRef `arg:"" help:"Id of the dispatcher, or GROUP/SHARD."`
	Node       string             `arg:"" help:"Name of the node."`
}

// Run pins a dispatcher.
func (c *dispatcherPin) Run(x *call.Call) error {
	if c.Node == "" { // the API would take it for an unpin
		return call.Usage("the name of the node is empty").
			Next("to end a pin, run: weir dispatcher unpin %s", shellword.Quote(c.Dispatcher.String()))
	}
	return SetPin(x, c.Mutation, &c.Dispatcher, c.Node,
		"is pinned to node "+c.Node+"; it runs only there, and does not fail over while that node is down")
}

type dispatcherUnpin struct {
	call.Mutation

	Dispatcher call.DispatcherRef `arg:"" help:"Id of the dispatcher, or GROUP/SHARD."`
}

// Run unpins a dispatcher.
func (c *dispatcherUnpin) Run(x *call.Call) error {
	return SetPin(x, c.Mutation, &c.Dispatcher, "", "is not pinned; the scheduler may move it")
}

// SetPin pins a dispatcher to a node, or unpins it if node is empty, and prints the result.
func SetPin(x *call.Call, m call.Mutation, ref *call.DispatcherRef, node, result string) error {
	header, err := x.Header(m)
	if err != nil {
		return err
	}
	id, err := ref.Resolve(x)
	if err != nil {
		return err
	}
	req := &weirv1.PinDispatcherRequest{Header: header, Dispatcher: id, Node: node}
	return x.Send(m, weirv1.NewSchedulingClient(x).PinDispatcher, req, func(_ context.Context, r *weirv1.PinDispatcherResponse) error {
		return x.PrintDone(r.GetHeader(), call.Done{Dispatcher: id, Node: node}, "%s %s", ref.Describe(id), result)
	})
}
