//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
	"github.com/weir-project/weir/shards/shardsql"
)

// attemptOf returns the context of a new attempt of a barrier's action.
func (r *rig) attemptOf(s *shards.Shard, name string) context.Context {
	return worker.WithAction(r.t.Context(), &worker.Action{Name: name, Shard: (*worker.Shard)(s), Attempt: rand.Int64()})
}

func writeOnce(ctx context.Context, db *sql.DB, s *shards.Shard, name string) error {
	return shardsql.Once(ctx, db, s, shards.Barrier{Name: name}, func(_ context.Context, tx *sql.Tx) error { return insert(tx, s) })
}

func TestOnceCommitsOnceForEachName(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 2)
		failure := errors.New("failure")
		fail := func(context.Context, *sql.Tx) error { return failure }
		require.ErrorIs(t, shardsql.Once(r.attemptOf(owned[0], "e"), r.db, owned[0], shards.Barrier{Name: "e"}, fail), failure)
		for i, name := range []string{"e", "E", "é", `'\ ${group} %s`} {
			for j, s := range owned {
				committed, err := shardsql.Committed(r.db)(t.Context(), s, name)
				require.NoError(t, err)
				require.Equal(t, j > 0, committed, name)
				require.NoError(t, writeOnce(r.attemptOf(s, name), r.db, s, name))
				require.Equal(t, i+1, r.writes(), name)
			}
		}
	})
}

func TestOnceExcludesAPausedOwnerOfAnotherShard(t *testing.T) {
	each(t, []target{postgres15, mysql8, mariadb}, func(t *testing.T, r *rig) {
		stale, successors := r.twoOwners(2)
		_, resume := r.pauseIn(stale[0], func(fn func(*sql.Tx) error) error {
			return shardsql.Once(r.attemptOf(stale[0], "b"), r.pool(1), stale[0], shards.Barrier{Name: "b"},
				func(_ context.Context, tx *sql.Tx) error { return fn(tx) })
		})
		second := async(func() error { return writeOnce(r.attemptOf(successors[1], "b"), r.db, successors[1], "b") })
		require.Never(t, func() bool { return len(second) > 0 }, 500*time.Millisecond, 10*time.Millisecond)
		require.NoError(t, resume())
		require.NoError(t, <-second)
		require.Equal(t, 1, r.writes())
	})
}

// The lost holder has arrived, and its successor is held, so it never claims. The paused transaction has the record locked.
func TestAnActionEndsTheTransactionOfItsLostHolder(t *testing.T) {
	each(t, []target{postgres15, mariadb}, func(t *testing.T, r *rig) {
		stale, successors := r.twoOwners(2)
		_, resume := r.pauseIn(stale[0], func(fn func(*sql.Tx) error) error {
			return shardsql.Once(r.attemptOf(stale[0], "b"), r.pool(1), stale[0], shards.Barrier{Name: "b"},
				func(_ context.Context, tx *sql.Tx) error { return fn(tx) })
		})
		ctx := r.attemptOf(successors[1], "b")
		tokens := []fsm.Epoch{fsm.Epoch(successors[0].Token()), fsm.Epoch(successors[1].Token())}
		slices.Sort(tokens)
		action := worker.ActionOf(ctx)
		action.Arrivals = []fsm.Arrival{{Shard: "0", Epoch: fsm.Epoch(stale[0].Token())}, {Shard: "1", Epoch: fsm.Epoch(successors[1].Token())}}
		action.Owners = fsm.Owners{Tokens: tokens, Newest: tokens[1]}
		require.NoError(t, writeOnce(ctx, r.db, successors[1], "b"))
		require.Error(t, resume())
		require.Equal(t, 1, r.writes())
	})
}

// The successor of shard 0 has arrived without using the database, and so has not claimed it.
func TestAnActionExcludesTheFormerOwnersOfAllShards(t *testing.T) {
	read := func(ctx context.Context, db *sql.DB, s *shards.Shard, _ string) error {
		return shardsql.Do(ctx, db, s, func(context.Context, *sql.Tx) error { return nil }, shardsql.ReadOnly())
	}
	for name, c := range map[string]struct {
		act      func(context.Context, *sql.DB, *shards.Shard, string) error
		arriving []int
	}{"Once": {writeOnce, []int{0, 1, 2}}, "a read": {read, []int{0, 1, 2}}, "a dropped shard": {writeOnce, []int{1, 2}}} {
		t.Run(name, func(t *testing.T) {
			each(t, []target{postgres15, mariadb}, func(t *testing.T, r *rig) {
				stale, successors := r.twoOwners(3)
				write := func(s *shards.Shard) error {
					return shardsql.Tx(t.Context(), r.db, s, func(tx *sql.Tx) error { return insert(tx, s) })
				}
				require.NoError(t, write(successors[2]))
				_, resume := r.pauseInTx(stale[0])
				action := &worker.Action{Name: "b", Shard: (*worker.Shard)(successors[1])}
				for _, i := range c.arriving {
					action.Owners.Tokens = append(action.Owners.Tokens, fsm.Epoch(successors[i].Token()))
				}
				slices.Sort(action.Owners.Tokens)
				action.Owners.Newest = slices.Max(action.Owners.Tokens)
				require.NoError(t, c.act(worker.WithAction(t.Context(), action), r.db, successors[1], "b"))
				before := r.writes()
				require.Error(t, resume())
				require.Equal(t, before, r.writes())
				for _, s := range successors {
					require.NoError(t, write(s))
				}
			})
		})
	}
}

func TestOnceRefusesWhatItWouldSkipOrRepeat(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 2)
		s := owned[0]
		for _, ctx := range []context.Context{t.Context(), r.attemptOf(s, "other"), r.attemptOf(owned[1], "b")} {
			require.ErrorContains(t, writeOnce(ctx, r.db, s, "b"), "BARRIER_ONCE_MISUSED")
		}
		require.ErrorContains(t, writeOnce(worker.WithAction(t.Context(), &worker.Action{}), r.db, s, ""), "BARRIER_ONCE_MISUSED")
		for range 2 {
			ctx := r.attemptOf(s, "b")
			require.NoError(t, writeOnce(ctx, r.db, s, "b"))
			require.ErrorContains(t, writeOnce(ctx, r.db, s, "b"), "BARRIER_ONCE_MISUSED")
			require.ErrorContains(t, writeOnce(ctx, r.pool(1), s, "b"), "BARRIER_ONCE_MISUSED")
		}
		require.Equal(t, 1, r.writes())
	})
}

func TestOncePassesTheGateOfARepeatedAction(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		config := r.Config(shards.Config{Group: "g", Count: 1, Logger: hclog.NewNullLogger()})
		attempts := 0
		config.BarrierCommitted = shardsql.Committed(r.db)
		config.OnBarrier = func(ctx context.Context, s *shards.Shard, b shards.Barrier) error {
			refusal := shardsql.Tx(ctx, r.db, s, func(tx *sql.Tx) error { return insert(tx, s) })
			assert.Contains(t, fmt.Sprint(refusal), "BARRIER_ACTION_UNRECORDED")
			assert.NoError(t, writeOnce(ctx, r.db, s, b.Name))
			if attempts++; attempts == 1 {
				return shardsql.ErrCommitUnknown
			}
			return nil
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		require.NoError(t, shards.Run(ctx, config, func(ctx context.Context, s *shards.Shard) error {
			defer stop()
			assert.NoError(t, s.Arrive(ctx, "b", nil))
			return nil
		}))
		require.Equal(t, 2, attempts)
		require.Equal(t, 1, r.writes())
	})
}

// The trial by a new user found that such a barrier completed with values that were never committed.
func TestANameThatOnlyTheDatabaseRemembersGetsNoValues(t *testing.T) {
	each(t, []target{sqliteFile, postgres15, mariadb}, func(t *testing.T, r *rig) {
		config := r.Config(shards.Config{Group: "g", Count: 1, Logger: hclog.NewNullLogger()})
		request := func() (*weirv1.GroupBarrier, error) {
			attempts := 0
			config.OnBarrier = func(ctx context.Context, s *shards.Shard, b shards.Barrier) error {
				assert.NoError(t, writeOnce(ctx, r.db, s, b.Name))
				if attempts++; attempts == 1 { // the second attempt finds a record either way
					return shardsql.ErrCommitUnknown
				}
				return nil
			}
			w := r.Start(config, func(ctx context.Context, s *shards.Shard) error {
				return shardsql.Poll(ctx, r.db, s, func(context.Context, *sql.Tx) (int, error) { return 0, nil })
			})
			defer func() { require.NoError(t, w.Stop()) }()
			r.Owner("g", "0")
			return r.Client().RequestBarrier(t.Context(), "g", "day")
		}
		_, err := request()
		require.NoError(t, err)
		r.removeGroup()
		b, err := request()
		require.ErrorContains(t, err, "its name was used earlier")
		require.True(t, b.GetEndedBeforeRequest())
		require.Empty(t, b.GetArrivals())
		require.Equal(t, 1, r.writes())
	})
}
