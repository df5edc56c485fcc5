package shardsql

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// sweep revokes the rows that workers of release 0.3.0 have left from an earlier group of the same name.
//
// Such a row has no count. It may belong to a live peer during a deploy, which must keep working, or to an owner of other keys from
// before the group was created again, which must not. The floor, the lowest token that the cluster still has in use for the group, tells
// them apart. A process sweeps once for each group and pool, and asks the cluster only if it finds such rows.
//
// No worker of 0.3.0 can be in a resized group. A shard that a split or a merge has created therefore sweeps again, below its own token.
type sweep struct {
	fetching semaphore
	floor    atomic.Uint64
	done     atomic.Bool
}

// groupID changes when a group is created again. A restored cluster can reuse ids, so it includes the generation.
type groupID struct {
	cluster    string
	generation uint64
	id         fsm.ChangefeedID
	resized    bool
}

// errNeedFloor tells a claim to release its connection and call fetchFloor, which may have to wait for an election.
var errNeedFloor = errors.New("the group's lowest token is not known")

func (d *database) sweepOf(shard *worker.Shard) *sweep {
	key := groupID{cluster: shard.Incarnation().Cluster, generation: uint64(shard.Epoch().Generation()), id: shard.Work().ChangefeedID}
	key.resized = shard.Work().Predecessors != ""
	s, _ := loadOrCreate(&d.sweeps, key, func() *sweep {
		s := &sweep{fetching: make(semaphore, 1)}
		if key.resized {
			s.floor.Store(uint64(shard.Epoch()))
		}
		return s
	})
	return s
}

// advance returns the rows that transactions keep it from revoking.
func (s *sweep) advance(ctx context.Context, claimer sqlfence.Claimer, shard *worker.Shard) (rows []sqlfence.Row, err error) {
	switch floor := s.floor.Load(); {
	case s.done.Load():
	case floor != 0:
		rows, err = claimer.RevokeUnknown(ctx, floor)
	default:
		rows, err = claimer.Unknown(ctx, uint64(shard.Epoch()))
		if len(rows) > 0 {
			return nil, errNeedFloor
		}
	}
	if err == nil && len(rows) == 0 {
		s.done.Store(true)
	}
	return rows, err
}

func (s *sweep) fetchFloor(ctx context.Context, shard *worker.Shard) error {
	if err := s.fetching.acquire(ctx); err != nil {
		return err
	}
	defer s.fetching.release()
	if s.floor.Load() != 0 {
		return nil
	}
	lowest, err := shard.Worker().LowestToken(ctx)
	if err != nil {
		return fmt.Errorf("list the group's shards: %w", err)
	}
	s.floor.Store(min(lowest, uint64(shard.Epoch()))) // a placement that the list has missed is later than this one
	return nil
}
