package service

import (
	"context"
	"errors"

	"github.com/weir-project/weir/shards"
)

// ErrStopping means that a stream or a call has ended, or was not started, because its shard or its worker is stopping.
var ErrStopping = errors.New("SHARD_STOPPING: the shard or its worker is stopping; connect again")

// Owned is a shard that this worker serves.
type Owned[T any] struct {
	*shards.Shard

	// State is shared by the shard's requests, which run concurrently.
	State T

	ownership *ownership
}

// Fail restarts the shard, so that its state is loaded again. Call it when State may differ from the store, as after
// shardsql.ErrCommitUnknown.
func (o *Owned[T]) Fail(err error) { o.ownership.fail(err) }

// Stopping is closed when the shard begins to stop. A stream or a long poll should then ask its client to connect again, and return.
func (o *Owned[T]) Stopping() <-chan struct{} { return o.ownership.stopping.Done() }

// Do calls f as a request of the shard, so that a move waits for it. Use it for each message of a stream, because a move does not wait
// for the stream itself. Once the shard is stopping, Do returns [ErrStopping] instead.
func (o *Owned[T]) Do(ctx context.Context, f func(context.Context) error) error {
	return o.ownership.do(ctx, f)
}
