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
	// reset follows a step that has found work.
	reset()
}

func idleBackoff(shard *worker.Shard, options []Option) *backoff {
	idle := &backoff{timers: shard.Worker().Timers, limit: newSettings(shard, options).pollInterval}
	if deadline := shard.Worker().ProgressDeadline; deadline > 0 {
		idle.limit = min(idle.limit, deadline/4) // the rest is for the transaction
	}
	return idle
}

// repeat calls step until ctx is canceled, and waits whenever step has found nothing. Between two steps, it arrives at barriers.
func (p *Pool[T]) repeat(ctx context.Context, s *shards.Shard, options []Option, step stepFunc, idle pacer) error {
	shard := (*worker.Shard)(s)
	config := newSettings(shard, options)
	if !config.noArrival {
		if err := shard.ArriveByPolls(); err != nil {
			return err
		}
		step = p.arriveOr(s, options, step)
	}
	defer shard.BeginLoop()()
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
		case config.noArrival:
			idle.waitOrWake(ctx, woken, nil)
		default:
			if asked, changed := shard.Asked(); !asked {
				idle.waitOrWake(ctx, woken, changed)
			}
		}
	}
	return nil
}

// arriveOr returns a step that arrives instead of working while a barrier waits for the shard. It claims the shard first, or a paused
// predecessor could still commit during the action.
func (p *Pool[T]) arriveOr(s *shards.Shard, options []Option, step stepFunc) stepFunc {
	shard := (*worker.Shard)(s)
	return func(ctx context.Context) (bool, error) {
		if asked, _ := shard.Asked(); !asked {
			return step(ctx)
		}
		if err := p.Claim(ctx, s, options...); err != nil {
			return false, err
		}
		return true, shard.ArriveIfAsked()
	}
}
