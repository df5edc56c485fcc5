package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

// slowActionTime is long enough for the harness to aim a fault at the action, and shorter than the idle timeout of its transaction.
const slowActionTime = 700 * time.Millisecond

// owners maps each *shards.Shard to its *owner, for the owners that leave their arrivals to Poll.
var owners sync.Map

// progress is what an owner's latest transaction has written. An owner ends at the first transaction that fails, so between two
// transactions this is what it has committed. An arrival never reads the store, which would hide a write that Weir has failed to stop.
type progress struct {
	offsets string
	stamp   int64
}

func useBarriers(config *shards.Config, file *os.File) {
	config.ArrivalValue = func(_ context.Context, s *shards.Shard) (string, error) {
		o, _ := owners.Load(s)
		return o.(*owner).offsets, nil
	}
	config.OnBarrier = func(ctx context.Context, s *shards.Shard, b shards.Barrier) error {
		l := &ledger{owner: &owner{file: file, shard: b.Name, token: s.Token()}, call: "action"}
		var pauses [3]time.Duration
		if rand.IntN(2) == 0 {
			l.call, pauses[rand.IntN(len(pauses))] = "slow action", slowActionTime
		}
		return l.record(func() error { return publish(ctx, s, b, pauses) })
	}
}

// publish pauses before, within and after its transaction. It ignores a stop meanwhile, as the owners do.
func publish(ctx context.Context, s *shards.Shard, b shards.Barrier, pauses [3]time.Duration) error {
	db, dbErr := awaitDatabase(ctx) // a shard that is held has not called its handler
	arrivals, err := json.Marshal(b.Arrivals)
	if err := errors.Join(dbErr, err); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	time.Sleep(pauses[0])
	wrote := false
	err = shardsql.Once(ctx, db.standard, s, b, func(ctx context.Context, tx *sql.Tx) error {
		const query = "INSERT INTO checkpoints (barrier, arrivals, seen) SELECT $1, $2, jsonb_agg(n ORDER BY key) FROM offsets"
		_, err := tx.ExecContext(ctx, query, b.Name, string(arrivals))
		wrote = true
		time.Sleep(pauses[1])
		return err
	})
	time.Sleep(pauses[2])
	if err == nil && wrote && rand.IntN(2) == 0 { // so that the action is repeated after its commit, even without a fault
		return errBroken
	}
	return err
}

// resume reads where the earlier owners have stopped. The transaction is fenced, so those can commit nothing afterwards.
func (o *owner) resume(ctx context.Context, db *sql.DB) error {
	const query = "SELECT json_agg(n ORDER BY key)::text, min(stamp) FROM offsets WHERE key % $2 = $1"
	keys := o.handle.Keys()
	err := shardsql.Do(ctx, db, o.handle, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, query, keys.Number, keys.Count).Scan(&o.offsets, &o.stamp)
	})
	if err == nil {
		o.handle.Advance(o.stamp)
	}
	return err
}

// advance is the part of a write that barriers and the watermark describe.
func (o *owner) advance(scan scanFunc) error {
	keys := o.handle.Keys()
	o.stamp = history.Now()
	return scan(&o.offsets, "SELECT advance($1, $2, $3)", keys.Number, keys.Count, o.stamp)
}

// arrive is for the owners with a loop of their own. One that is stopped at a barrier still tries its last writes, which must fail.
func (o *owner) arrive(ctx context.Context) error {
	if !*barriers {
		return nil
	}
	select {
	case name := <-o.handle.Barriers():
		if err := o.handle.Arrive(ctx, name, o.offsets); ctx.Err() == nil && !errors.Is(err, shards.ErrBarrierCanceled) {
			return err
		}
	default:
	}
	return nil
}
