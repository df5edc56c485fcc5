package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/bench/internal/results"
)

// clientCounts are the levels of concurrency, with the target for admissions. One client has none, because it only waits for the log store.
var clientCounts = []struct {
	clients int
	target  float64
}{{1, 0}, {16, 1.3}, {64, 2}, {256, 2.5}}

const batchSize, batchClients = 1000, 8

// removals hands out operators that remove paused dispatchers. Such an operator finishes in the command that admits it, so the
// benchmark measures one admission and no reports from nodes.
type removals struct {
	ids  []uint64
	used atomic.Int64
}

func (r *removals) take(n int) ([]*weirv1.OperatorSpec, error) {
	end := int(r.used.Add(int64(n)))
	if end > len(r.ids) {
		return nil, errExhausted
	}
	operators := make([]*weirv1.OperatorSpec, n)
	for i, id := range r.ids[end-n : end] {
		operators[i] = &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_REMOVE, Dispatcher: id}
	}
	return operators, nil
}

// withRemovals runs use on a cluster that has enough dispatchers to remove perSecond for one measurement.
func (b *bench) withRemovals(ctx context.Context, perSecond float64, use func(*weirCluster, *removals) error) error {
	return b.withWeir(ctx, nil, func(w *weirCluster) error {
		ids, err := w.pausedDispatchers(ctx, int(perSecond*b.duration.Seconds()))
		if err != nil {
			return err
		}
		return use(w, &removals{ids: ids})
	})
}

// admissions measures each level of concurrency with the call that prepare returns for it.
func (c *cluster) admissions(prepare func(clients int) func(client int) error) error {
	for _, level := range clientCounts {
		if c.clients != 0 && c.clients != level.clients {
			continue
		}
		m, err := c.load(level.clients, prepare(level.clients))
		if err != nil {
			return err
		}
		c.record(rate(withClients("admissions", level.clients), level.target), m.rate)
		if level.clients == 64 {
			c.record(cost(withClients("p99 of an admission", 64), "ms", 0.6), milliseconds(m.p99))
			c.record(cost(withClients("CPU per admission", 64), "µs", 0.6), 1000*milliseconds(m.cpu))
			c.record(cost(withClients("disk writes per admission", 64), "KB", 0), m.written/1000)
		}
	}
	return nil
}

func weirAdmissions(ctx context.Context, b *bench) error {
	return b.withRemovals(ctx, 90_000, func(w *weirCluster, r *removals) error {
		call := func(client int) error {
			operators, err := r.take(1)
			if err != nil {
				return err
			}
			return w.admit(ctx, client, operators[0])
		}
		return w.admissions(func(int) func(int) error { return call })
	})
}

func etcdAdmissions(ctx context.Context, b *bench) error {
	return b.withEtcd(ctx, func(e *etcdCluster) error {
		return e.admissions(func(clients int) func(int) error { return e.compareAndSet(ctx, clients, 1) })
	})
}

// Weir's batches are compared with both of etcd's rates.
func againstSingle() results.Spec { return rate("batched admissions against single transactions", 15) }

func againstBatched() results.Spec { return rate("batched admissions against batched transactions", 0) }

func weirBatches(ctx context.Context, b *bench) error {
	return b.withRemovals(ctx, 180_000, func(w *weirCluster, r *removals) error {
		m, err := w.load(batchClients, func(client int) error {
			operators, err := r.take(batchSize)
			if err != nil {
				return err
			}
			return w.admitMany(ctx, client, operators)
		})
		if err == nil {
			w.record(againstSingle(), m.rate*batchSize)
			w.record(againstBatched(), m.rate*batchSize)
		}
		return err
	})
}

var errRejected = errors.New("an operator was rejected")

func (w *weirCluster) admitMany(ctx context.Context, client int, operators []*weirv1.OperatorSpec) error {
	r, err := weirv1.NewOperatorsClient(w.conn(client)).AdmitMany(ctx, &weirv1.AdmitManyRequest{Header: w.header(), Operators: operators})
	if err != nil {
		return err
	}
	w.learn(r.GetHeader())
	for _, v := range r.GetVerdicts() {
		if v.GetRefusal() != nil {
			return fmt.Errorf("%w: %s", errRejected, v.GetRefusal().GetMessage())
		}
	}
	return nil
}

func etcdBatches(ctx context.Context, b *bench) error {
	return b.withEtcd(ctx, func(e *etcdCluster) error {
		single, err := e.load(256, e.compareAndSet(ctx, 256, 1))
		if err != nil {
			return err
		}
		e.record(againstSingle(), single.rate)
		batched, err := e.load(batchClients, e.compareAndSet(ctx, batchClients, batchSize))
		if err == nil {
			e.record(againstBatched(), batched.rate*batchSize)
		}
		return err
	})
}
