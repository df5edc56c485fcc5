//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

func TestACrashBeforeTheActionCancelsTheBarrierAndRestartsTheShards(t *testing.T) {
	t.Parallel()
	for _, on := range []target{postgres15, mariadb} {
		t.Run(on.name, func(t *testing.T) {
			t.Parallel()
			server, err := database.StartWith(t.Context(), on.kind, database.Options{Crashable: true})
			if err != nil {
				database.SkipOrFail(t, err)
			}
			t.Cleanup(func() { assert.NoError(t, server.Stop()) })
			at, err := server.Create(t.Context(), "app")
			require.NoError(t, err)
			r := newRigAt(t, on, at)
			var crashes atomic.Bool
			var starts atomic.Int32
			action := func(ctx context.Context, s *shards.Shard, b shards.Barrier) error {
				if crashes.Swap(false) {
					time.Sleep(time.Second) // MariaDB tells its start only to the second
					assert.NoError(t, server.Crash(ctx))
				}
				return shardsql.Once(ctx, r.db, s, b, func(_ context.Context, tx *sql.Tx) error { return insert(tx, s) })
			}
			config := shards.Config{Group: "g", Count: 2, Lease: 30 * time.Second, OnBarrier: action, OnCheckpoint: action}
			r.Start(config, func(ctx context.Context, s *shards.Shard) error {
				if err := shardsql.Do(ctx, r.db, s, func(context.Context, *sql.Tx) error { return nil }); err != nil {
					return err
				}
				starts.Add(1)
				for {
					select {
					case name := <-s.Barriers():
						_ = s.Arrive(ctx, name, nil) // it would continue after the cancellation
					case <-ctx.Done():
						return nil
					}
				}
			})
			awaitStarts := func(n int) {
				require.Eventually(t, func() bool { return int(starts.Load()) == n }, time.Minute, 10*time.Millisecond)
			}
			for i, name := range []string{"barrier", "checkpoint"} {
				request := r.Client().RequestBarrier
				if name == "checkpoint" {
					request = r.Client().RequestCheckpoint
				}
				awaitStarts(2 + 2*i)
				crashes.Store(true)
				_, err := request(t.Context(), "g", name)
				require.ErrorContains(t, err, "had restarted or failed over")
				require.ErrorContains(t, err, "request it again")
				require.Equal(t, i, r.writes())
				awaitStarts(4 + 2*i)
				_, err = request(t.Context(), "g", name)
				require.NoError(t, err)
				require.Equal(t, i+1, r.writes())
			}
		})
	}
}

func TestOnceRefusesArrivalsFromAnotherRunOfItsServer(t *testing.T) {
	each(t, []target{postgres15, pooled, mysql8, mariadb}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		once := func(name string, token fsm.Epoch, runs string) error {
			ctx := r.attemptOf(owned[0], name)
			action := worker.ActionOf(ctx)
			action.Arrivals, action.Owners.Newest = []fsm.Arrival{{Epoch: token, ServerRuns: runs}}, 5
			return writeOnce(ctx, r.db, owned[0], name)
		}
		owner := &sqlfence.Owner{Dialect: map[bool]sqlfence.Dialect{true: sqlfence.MySQL, false: sqlfence.PostgreSQL}[r.isMySQL()]}
		conn, err := r.db.Conn(t.Context())
		require.NoError(t, err)
		var run sqlfence.ServerRun
		require.NoError(t, owner.WithClaimer(t.Context(), conn, func(c sqlfence.Claimer) (err error) {
			run, err = c.ServerRun(t.Context())
			return err
		}))
		require.NoError(t, conn.Close())
		time.Sleep(1100 * time.Millisecond) // the id must not follow the clock

		earlier, unrelated := run.ID[:6]+"xxxxxxxxxx", "xxxxxxxxxxxxxxxx"
		require.NoError(t, once("a", 1, unrelated+run.ID))
		require.NoError(t, once("a", 1, earlier), "it has committed already")
		require.ErrorIs(t, once("b", 1, run.ID+earlier), worker.ErrStoreRestarted)
		require.ErrorIs(t, once("b", 5, earlier), worker.ErrStoreRestarted)
		require.Equal(t, 1, r.writes())
		require.NoError(t, once("b", 6, earlier), "this owner has started after the refusal, so that is another database")
		require.Equal(t, 2, r.writes())
	})
}

func TestABatchIsNotMarkedAfterACrashThatMayHaveLostIt(t *testing.T) {
	t.Parallel()
	server, err := database.StartWith(t.Context(), database.PostgreSQL, database.Options{Crashable: true})
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { assert.NoError(t, server.Stop()) })
	at, err := server.Create(t.Context(), "app")
	require.NoError(t, err)
	r := newRigAt(t, postgres15, at)
	native, err := shardpgx.NewPool(t.Context(), at.URL())
	require.NoError(t, err)
	defer native.Close()
	next, _ := r.worker("w", 1)
	s := next()
	t.Run("database/sql", func(t *testing.T) { requireSentAgain(t, server, s, shardsql.Adapt(r.db, beginIn(r.db), sameTx)) })
	t.Run("pgx", func(t *testing.T) { requireSentAgain(t, server, s, shardsql.Pgx(r.db, native.Begin)) })
}

func beginIn(db *sql.DB) func(context.Context) (*sql.Tx, error) {
	return func(ctx context.Context) (*sql.Tx, error) { return db.BeginTx(ctx, nil) }
}

func sameTx(tx *sql.Tx) *sql.Tx { return tx }

func requireSentAgain[T any](t *testing.T, server *database.Server, s *shards.Shard, pool *shardsql.Pool[T]) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	sends, sendsBeforeMark := 0, 0
	take := func(context.Context, T) ([]int, error) { return []int{1}, nil }
	send := func(ctx context.Context, _ []int) error {
		if sends++; sends == 1 {
			assert.NoError(t, server.Crash(ctx))
		}
		return nil
	}
	mark := func(context.Context, T, []int) error {
		sendsBeforeMark = sends
		cancel()
		return nil
	}
	require.NoError(t, pool.Deliver(ctx, s, take, send, mark))
	require.Equal(t, 2, sendsBeforeMark)
}
