package service

import (
	"context"
	"errors"
	"fmt"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

// An earlier owner's last commit can take effect after this worker has been given the shard, for example if it waits for a standby. Only
// the claim at the store shuts it out, and package shardsql claims with a shard's first transaction. State that was read before that can
// lack the commit, and a write that rests on such state is wrong although it is fenced.
//
// Load always runs before the claim, so it needs a CatchUp. Whether CatchUp and Keyed.Load have claimed is known only once they have
// returned, and whether the service uses shardsql only at its first transaction. So it is a request's transaction that is refused.
// Transactions that save state are let through, because they store changes that have already been acknowledged.

var errNoCatchUp = errors.New("CATCH_UP_REQUIRED: service.Config has Load but no CatchUp, so its state could lack the previous owner's last writes; " +
	"set CatchUp to a function that reads them in shardsql.Do, or to service.NoCatchUp[T] if no owner ever changes that state")

// unchangingKey leads from the context of CatchUp to the *bool that NoCatchUp sets.
type unchangingKey struct{}

// NoCatchUp is the Config.CatchUp for state that no owner changes.
func NoCatchUp[T any](ctx context.Context, _ *shards.Shard, _ T) error {
	if unchanging, ok := ctx.Value(unchangingKey{}).(*bool); ok {
		*unchanging = true
	}
	return nil
}

// catchUp calls Config.CatchUp, and notes if the state may still be stale.
func (s *Service[T]) catchUp(ctx context.Context, o *ownership, state T) error {
	if s.config.CatchUp == nil {
		return nil
	}
	unchanging := s.config.Load == nil
	err := s.config.CatchUp(context.WithValue(ctx, unchangingKey{}, &unchanging), o.shard, state)
	if !unchanging {
		o.refusal = refusalAfter("CatchUp", o.shard)
	}
	return err
}

// refusalAfter returns the error for the transactions of requests that use the state which function has just read, or nil.
func refusalAfter(function string, s *shards.Shard) error {
	if (*worker.Shard)(s).HasClaimed() {
		return nil
	}
	return fmt.Errorf("SHARD_STATE_UNFENCED: %s has run no fenced transaction, so the state could lack the previous owner's last commit; "+
		"read it in shardsql.Do there, or begin with an empty shardsql.Do if it comes from another store", function)
}
