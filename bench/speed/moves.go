package main

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/weir-project/weir/api/weirv1"
)

// moves measures the rate of a call that moves a dispatcher. A move costs Weir three commands, since the old and the new owner
// each report. For etcd it is still one transaction.
func (c *cluster) moves(call func(client int) error) error {
	m, err := c.load(moveClients, call)
	if err == nil {
		c.record(rate(withClients("moves of running dispatchers", moveClients), 0), m.rate)
	}
	return err
}

const moveClients = 64

func weirMoves(ctx context.Context, b *bench) error {
	return b.withWeir(ctx, nil, func(w *weirCluster) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		move, err := w.prepareMoves(ctx)
		if err != nil {
			return err
		}
		return w.moves(move)
	})
}

// prepareMoves starts nodes and dispatchers, and returns a call that moves the next dispatcher to its next node.
func (w *weirCluster) prepareMoves(ctx context.Context) (func(client int) error, error) {
	nodes, err := w.startNodes(ctx, 4, 30_000)
	if err != nil {
		return nil, err
	}
	dispatchers, err := w.runningDispatchers(ctx, nodes, 10_000)
	if err != nil {
		return nil, err
	}
	var moved atomic.Int64
	return func(client int) error {
		turn := int(moved.Add(1) - 1)
		d, steps := dispatchers[turn%len(dispatchers)], 1+turn/len(dispatchers)
		first := slices.IndexFunc(nodes, func(n *node) bool { return n.name == d.GetNode() })
		return w.admit(ctx, client, &weirv1.OperatorSpec{
			Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: d.GetId(), FromAny: true, To: nodes[(first+steps)%len(nodes)].name,
		})
	}, nil
}

// runningDispatchers creates n dispatchers and waits until the nodes run them.
func (w *weirCluster) runningDispatchers(ctx context.Context, nodes []*node, n int) ([]*weirv1.Dispatcher, error) {
	if err := w.addChangefeed(ctx, "running", n, false); err != nil {
		return nil, err
	}
	if err := awaitPlaced(ctx, nodes, n+1); err != nil { // one more is the changefeed's trigger dispatcher
		return nil, err
	}
	return w.dispatchers(ctx, "running")
}

func etcdMoves(ctx context.Context, b *bench) error {
	return b.withEtcd(ctx, func(e *etcdCluster) error { return e.moves(e.compareAndSet(ctx, moveClients, 1)) })
}
