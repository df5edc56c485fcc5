package shards

import (
	"context"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Failsafe lets handlers keep running while the worker cannot renew its lease, for as long as their store confirms their tokens. The
// store must reject every write under an outdated token. shardsql.Failsafe returns these settings for a SQL database.
//
// Claim and Confirm return an error that matches [ErrNotOwner] if the store has another token. Any other error means that it is unknown.
type Failsafe struct {
	// Limit is how long work may continue after the end of the lease, from 1 s to 24 hours. Zero turns failsafe mode off.
	Limit time.Duration
	// Claim stores the shard's token, unless a higher one is there. It is called once before each handler, and its error fails the shard.
	Claim func(ctx context.Context, s *Shard) error
	// Confirm returns nil if the store has exactly the shard's token. It must read from the primary, and must not write. It is called twice
	// a second while less than half of the lease is left, and in the first 37 s after the claim.
	Confirm func(ctx context.Context, s *Shard) error
}

// ErrNoLease matches the error of [Shard.Check] in failsafe mode. The handler is not canceled, and may continue its fenced writes.
var ErrNoLease = worker.ErrNoLease

// CheckConfirmed is like [Shard.Check], but in failsafe mode it also succeeds if the store has confirmed the token in the last 2 s. Call
// it before a response from memory, which then lacks at most the first 2 s of a successor's writes.
func (s *Shard) CheckConfirmed() error { return s.state().CheckConfirmed() }

func (f Failsafe) checkLimit() error {
	if f.Limit != 0 && (f.Limit < time.Second || f.Limit > fsm.MaxFailsafeMS*time.Millisecond) {
		return advice.Errorf("the failsafe limit is %v", f.Limit).Next("set it from 1s to 24h, or to 0 to turn failsafe mode off")
	}
	return nil
}

// store returns nil if failsafe mode is off.
func (f Failsafe) store() *worker.Store {
	if f.Limit == 0 {
		return nil
	}
	return &worker.Store{
		Claim:   func(ctx context.Context, s *worker.Shard) error { return f.Claim(ctx, (*Shard)(s)) },
		Confirm: func(ctx context.Context, s *worker.Shard) error { return f.Confirm(ctx, (*Shard)(s)) },
	}
}
