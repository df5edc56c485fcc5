package shardsql

import (
	"context"
	"errors"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

type stepFunc func(context.Context) (busy bool, err error)

// pacer waits after a step that has found nothing.
type pacer interface {
	waitOrWake(ctx context.Context, woken, barrier <-chan struct{})
	// isInterrupted reports whether a barrier has ended the last wait, whose rest the next one then covers.
	isInterrupted() bool
	// reset follows a step that has found work.
	reset()
}

func idleBackoff(shard *worker.Shard, options []Option) *backoff {
	return &backoff{shard: shard, limit: newSettings(shard, options).pollInterval}
}

// repeat calls step until ctx is canceled, and waits whenever step has found nothing. Between two steps, it arrives at barriers.
func (p *Pool[T]) repeat(ctx context.Context, s *shards.Shard, options []Option, step stepFunc, idle pacer) error {
	shard := (*worker.Shard)(s)
	config := newSettings(shard, options)
	if !config.noArrival {
		if err := shard.ArriveByPolls(); err != nil {
			return err
		}
	}
	defer shard.BeginLoop()()
	// The buffer keeps a signal that arrives during a transaction, whose snapshot may lack the new work.
	woken := make(chan struct{}, 1)
	if config.waker != nil {
		unsubscribe := config.waker.subscribe(s, woken)
		defer unsubscribe()
	}
	for ctx.Err() == nil {
		var asked, busy bool
		var changed <-chan struct{}
		var err error
		if !config.noArrival {
			asked, changed = shard.Asked()
		}
		if asked {
			err = p.arrive(ctx, s, options)
		} else if !idle.isInterrupted() {
			busy, err = step(ctx)
		}
		switch {
		case err != nil && errors.Is(err, ctx.Err()) && !errors.Is(err, ErrCommitUnknown):
		case err != nil:
			shard.FailPoll(err)
			return err
		case busy:
			idle.reset()
		case !asked:
			idle.waitOrWake(ctx, woken, changed)
		}
	}
	return nil
}

// arrive claims the shard first, or a paused predecessor could still commit during the action.
func (p *Pool[T]) arrive(ctx context.Context, s *shards.Shard, options []Option) error {
	if err := p.Claim(ctx, s, options...); err != nil {
		return err
	}
	return (*worker.Shard)(s).ArriveIfAsked()
}
