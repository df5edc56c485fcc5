package shardsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Once is [Do] for the action of a barrier, and commits fn's work exactly once, however often and on whichever shards the action runs. It
// records the group and the barrier's name in the same transaction. If the database has that record, Once returns nil without calling fn.
// The record outlives the cluster's memory of the barrier, so a client that repeats a forgotten name is told that the barrier had
// already ended, and gets no values.
//
// If the database has restarted or failed over since a shard began to work there, it may have lost commits that the arrivals describe.
// Once then fails without calling fn, the barrier is canceled, and the shards start again.
//
// Once also refuses an action whose token is below one that has committed. The interval's checkpoints share one record.
//
// Call it from [shards.Config.OnBarrier] or OnCheckpoint, with that function's arguments, and at most once for each database. Return its
// error, also [ErrCommitUnknown]: the action is then called again, and finds out from the record whether the transaction has committed.
func Once(ctx context.Context, db *sql.DB, s *shards.Shard, b shards.Barrier, fn func(context.Context, *sql.Tx) error, options ...Option) error {
	return standardPool(db).Once(ctx, s, b, fn, options...)
}

// Once is the function [Once] for the pool's transactions.
func (p *Pool[T]) Once(ctx context.Context, s *shards.Shard, b shards.Barrier, fn func(context.Context, T) error, options ...Option) error {
	action, c := worker.ActionOf(ctx), newCall(p.db, s, options)
	if action == nil || action.Shard != c.shard || action.Name != b.Name {
		return fmt.Errorf("%w: this is not the action of barrier %q; call Once from Config.OnBarrier or OnCheckpoint, with its context, shard and barrier",
			sqlfence.ErrOnceMisused, b.Name)
	}
	if c.mode.ReadOnly {
		return fmt.Errorf("%w: Once writes a record, so it cannot be ReadOnly; read with Do", sqlfence.ErrOnceMisused)
	}
	run, mayHaveLost, err := prepareAction(ctx, newCall(p.db, s, options), action)
	if err != nil {
		return err
	}
	err = p.transact(ctx, c, label{kind: "once", name: b.Name}, func(ctx context.Context, tx T) error {
		record, err := recordAction(ctx, c.claim.owner.Load(), p.adapt(tx, nil), action)
		if err == nil && record == sqlfence.RecordOfNamesake {
			action.HasNamesake.Store(true)
		}
		if err != nil || record != sqlfence.RecordNew {
			return err
		}
		if mayHaveLost {
			return worker.ErrStoreRestarted
		}
		if err := c.claim.owner.Load().RequireRun(ctx, p.adapt(tx, nil), run, rowOf(action)); err != nil {
			return err
		}
		return fn(ctx, tx)
	})
	if !mayHaveLost || !errors.Is(err, worker.ErrStoreRestarted) {
		return err
	}
	action.StoreRestarted.Store(true)
	return errors.Join(err, newCall(p.db, s, options).onConnection(ctx, func(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn) error {
		return owner.WithClaimer(ctx, conn, func(claimer sqlfence.Claimer) error { return claimer.NoteRefusal(ctx, run, action.Owners.Newest) })
	}))
}

// prepareAction creates the table of records, and finds out whether this run of the server may lack the shards' commits.
func prepareAction(ctx context.Context, c *call, action *worker.Action) (run sqlfence.ServerRun, mayHaveLost bool, err error) {
	err = c.onConnection(ctx, func(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn) error {
		if err := owner.PrepareRecords(ctx, conn); err != nil {
			return err
		}
		return owner.WithClaimer(ctx, conn, func(claimer sqlfence.Claimer) (err error) {
			if run, err = claimer.ServerRun(ctx); err == nil {
				mayHaveLost, err = claimer.MayHaveLost(ctx, run, action.Arrivals)
			}
			return err
		})
	})
	return run, mayHaveLost, err
}

// rowOf returns the name of the action's record. A checkpoint has one of its own, which Committed does not take for a marker's.
func rowOf(action *worker.Action) string {
	switch _, isOfInterval := fsm.IntervalToken(action.Name); {
	case !action.Checkpoint:
		return action.Name
	case isOfInterval:
		return sqlfence.IntervalRow
	default:
		return sqlfence.CheckpointPrefix + action.Name
	}
}

func recordAction(ctx context.Context, owner *sqlfence.Owner, tx sqlfence.Tx, action *worker.Action) (result sqlfence.Record, err error) {
	if row := rowOf(action); row == sqlfence.IntervalRow {
		result, err = owner.RecordInterval(ctx, tx, action.Name, action.Instance, action.Attempt)
	} else {
		result, err = owner.RecordBarrier(ctx, tx, row, action.Instance, action.Attempt)
	}
	if hasToken := action.Token != 0; err == nil && hasToken && result == sqlfence.RecordNew {
		err = owner.RaiseActionToken(ctx, tx, action.Token, action.Attempt)
	}
	return result, err
}

// Committed returns the function for [shards.Config.BarrierCommitted], which looks for the record of [Once]. Pass it the same database.
func Committed(db *sql.DB) func(ctx context.Context, s *shards.Shard, name string) (bool, error) {
	return standardPool(db).Committed
}

// Committed is the result of the function [Committed] for the pool's database.
func (p *Pool[T]) Committed(ctx context.Context, s *shards.Shard, name string) (bool, error) {
	var found atomic.Bool // the function may outlast a call that has run out of time
	err := newCall(p.db, s, nil).onConnection(ctx, func(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn) error {
		hasRecord, err := owner.HasRecord(ctx, conn, name)
		found.Store(hasRecord)
		return err
	})
	return err == nil && found.Load(), err
}
