package shardsql

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/shards/internal/worker"
)

var errPanicked = errors.New("the transaction's function has panicked")

// label describes a transaction for shards.Config.Trace.
type label struct {
	kind, name string
	// items is nil unless the transaction counts its work. It is read only after a commit, because an abandoned function may still write it.
	items *int
	// period is the usual length of a job's period.
	period time.Duration
}

func (l label) trace(ctx context.Context, shard *worker.Shard, transact func(context.Context) error) error {
	begin := shard.Worker().Trace
	if begin == nil {
		return transact(ctx)
	}
	ctx, end := begin(ctx, shard, l.kind, l.name)
	outcome := worker.Outcome{Err: errPanicked}
	defer func() { end(outcome) }()
	if outcome.Err = transact(ctx); outcome.Err == nil && l.items != nil {
		outcome.Items, outcome.Idle = *l.items, *l.items <= 0
	}
	return outcome.Err
}
