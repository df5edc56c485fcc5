package shardsql

import (
	"context"
	"errors"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

// repeat calls step until ctx is canceled, and waits whenever step has found nothing.
func repeat(ctx context.Context, s *shards.Shard, options []Option, step func(context.Context) (busy bool, err error)) error {
	shard := (*worker.Shard)(s)
	config := newSettings(shard, options)
	idle := backoff{timers: shard.Worker().Timers, limit: config.pollInterval}
	if deadline := shard.Worker().ProgressDeadline; deadline > 0 {
		idle.limit = min(idle.limit, deadline/4) // the rest is for the transaction
	}
	// The buffer keeps a signal that arrives during a transaction, whose snapshot may lack the new work.
	woken := make(chan struct{}, 1)
	if config.waker != nil {
		unsubscribe := config.waker.subscribe(s, woken)
		defer unsubscribe()
	}
	for ctx.Err() == nil {
		busy, err := step(ctx)
		switch {
		case err != nil && errors.Is(err, ctx.Err()) && !errors.Is(err, ErrCommitUnknown):
		case err != nil:
			shard.FailPoll(err)
			return err
		case busy:
			idle.reset()
		default:
			idle.waitOrWake(ctx, woken)
		}
	}
	return nil
}
