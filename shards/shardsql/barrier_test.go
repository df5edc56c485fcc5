//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
	"github.com/weir-project/weir/shards/shardstest"
)

func openTallies(t *testing.T) *sql.DB {
	t.Helper()
	db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "db")+"?_pragma=busy_timeout(10000)&_pragma=journal_mode(wal)&_pragma=synchronous(off)")
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	_, err = db.Exec("CREATE TABLE tallies (shard text)")
	require.NoError(t, err)
	return db
}

// The handler has no code for barriers, and writes in a second goroutine too.
func TestPollArrivesAndStopsTheShardsOtherTransactions(t *testing.T) {
	db, cluster := openTallies(t), shardstest.New(t)
	tally := func(ctx context.Context, shard string) (string, error) {
		var n int
		err := db.QueryRowContext(ctx, "SELECT count(*) FROM tallies WHERE shard = ?", shard).Scan(&n)
		return strconv.Itoa(n), err
	}
	actions := make(chan string, 10)
	cluster.Start(shards.Config{
		Group: "g", Count: 3, Lease: 30 * time.Second,
		ArrivalValue: func(ctx context.Context, s *shards.Shard) (string, error) { return tally(ctx, s.Name()) },
		OnBarrier: func(ctx context.Context, s *shards.Shard, b shards.Barrier) error {
			time.Sleep(200 * time.Millisecond)
			for _, a := range b.Arrivals {
				stored, err := tally(ctx, a.Shard)
				assert.Equal(t, a.Value, stored, "shard %s has written since it arrived, or the query has failed: %v", a.Shard, err)
			}
			refusal := shardsql.Do(ctx, db, s, func(context.Context, *sql.Tx) error { return nil })
			assert.Contains(t, fmt.Sprint(refusal), "BARRIER_ACTION_UNRECORDED")
			actions <- b.Name
			return nil
		},
	}, func(ctx context.Context, s *shards.Shard) error {
		write := func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO tallies VALUES (?)", s.Name())
			return err
		}
		go func() {
			for shardsql.Do(ctx, db, s, write) == nil {
				time.Sleep(10 * time.Millisecond)
			}
		}()
		// Only the barrier can end this poll's wait, once that has grown.
		return shardsql.Poll(ctx, db, s, func(context.Context, *sql.Tx) (int, error) { return 0, nil }, shardsql.PollInterval(time.Hour))
	})
	for shard := range 3 {
		cluster.Owner("g", strconv.Itoa(shard))
	}
	previous := ""
	for i := range 3 {
		require.Eventually(t, func() bool {
			now, _ := tally(t.Context(), "0")
			return now != previous && now != "0"
		}, time.Minute, time.Millisecond, "the writes continue")
		b, err := cluster.Client().RequestBarrier(t.Context(), "g", fmt.Sprint(i))
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(i), <-actions)
		previous = b.GetArrivals()[0].GetValue()
	}
}

func TestAPollBesideAHandlerThatArrivesIsRefused(t *testing.T) {
	db, cluster, results := openTallies(t), shardstest.New(t), make(chan error, 2)
	cluster.Start(shards.Config{Group: "g", Count: 1}, func(ctx context.Context, s *shards.Shard) error {
		s.Barriers()
		stop := func(context.Context, *sql.Tx) (int, error) { return 0, sql.ErrNoRows }
		results <- shardsql.Poll(ctx, db, s, stop)
		results <- shardsql.Poll(ctx, db, s, stop, shardsql.NoArrival())
		<-ctx.Done()
		return nil
	})
	require.ErrorContains(t, <-results, "NoArrival")
	require.ErrorIs(t, <-results, sql.ErrNoRows)
}

func TestAValueIsReadAfterTheOpenTransactionsHaveEnded(t *testing.T) {
	db, cluster := openTallies(t), shardstest.New(t)
	cluster.Start(shards.Config{Group: "g", Count: 1}, func(ctx context.Context, s *shards.Shard) error {
		began := make(chan struct{})
		go func() {
			assert.NoError(t, shardsql.Do(ctx, db, s, func(ctx context.Context, tx *sql.Tx) error {
				close(began)
				time.Sleep(200 * time.Millisecond)
				_, err := tx.ExecContext(ctx, "INSERT INTO tallies VALUES ('')")
				return err
			}))
		}()
		<-began
		err := s.Arrive(ctx, "b", func(ctx context.Context) (n string, err error) {
			err = db.QueryRowContext(ctx, "SELECT count(*) FROM tallies").Scan(&n)
			return n, err
		})
		if err == nil {
			<-ctx.Done()
		}
		return err
	})
	cluster.Owner("g", "0")
	b, err := cluster.Client().WaitBarrier(t.Context(), "g", "b")
	require.NoError(t, err)
	require.Equal(t, "1", b.GetArrivals()[0].GetValue())
}

func TestABarrierNeitherEndsNorResetsTheWaitOfAPoll(t *testing.T) {
	db, cluster := openTallies(t), shardstest.New(t)
	var polls atomic.Int32
	cluster.Start(shards.Config{Group: "g", Count: 1}, func(ctx context.Context, s *shards.Shard) error {
		return shardsql.Poll(ctx, db, s, func(context.Context, *sql.Tx) (int, error) {
			polls.Add(1)
			return 0, nil
		}, shardsql.PollInterval(time.Hour))
	})
	cluster.Owner("g", "0")
	for i := range 30 {
		_, err := cluster.Client().RequestBarrier(t.Context(), "g", fmt.Sprint(i))
		require.NoError(t, err)
		time.Sleep(10 * time.Millisecond)
	}
	require.Less(t, polls.Load(), int32(20), "the waits double, so these would take an hour")
}

func TestAdvanceInsideATransactionTakesEffectAtItsCommit(t *testing.T) {
	db, other, cluster, owned := openTallies(t), openTallies(t), shardstest.New(t), make(chan *shards.Shard, 1)
	cluster.Start(shards.Config{Group: "g", Count: 1}, func(ctx context.Context, s *shards.Shard) error {
		owned <- s
		<-ctx.Done()
		return nil
	})
	s := <-owned
	advance := func(number int64, result error) func(context.Context, *sql.Tx) error {
		return func(context.Context, *sql.Tx) error {
			s.Advance(number)
			return result
		}
	}
	require.ErrorIs(t, shardsql.Do(t.Context(), db, s, advance(90, sql.ErrNoRows)), sql.ErrNoRows)
	require.ErrorIs(t, shardsql.Do(t.Context(), db, s, func(ctx context.Context, _ *sql.Tx) error {
		assert.NoError(t, shardsql.Do(ctx, other, s, advance(80, nil)))
		return sql.ErrNoRows
	}), sql.ErrNoRows)
	require.NoError(t, shardsql.Do(t.Context(), db, s, advance(7, nil)))
	watermark, err := cluster.Client().WaitWatermark(t.Context(), "g", 1)
	require.NoError(t, err)
	require.EqualValues(t, 7, watermark)
}

func TestReadingAValueIsNoProgress(t *testing.T) {
	db, cluster := openTallies(t), shardstest.New(t)
	var stuck atomic.Bool
	cluster.Start(shards.Config{Group: "g", Count: 1, ProgressDeadline: time.Second}, func(ctx context.Context, s *shards.Shard) (err error) {
		read := func(ctx context.Context) (string, error) {
			return "", shardsql.Do(ctx, db, s, func(context.Context, *sql.Tx) error { return nil }, shardsql.ReadOnly())
		}
		for err == nil {
			select {
			case name := <-s.Barriers():
				err = s.Arrive(ctx, name, read)
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		stuck.CompareAndSwap(false, errors.Is(context.Cause(ctx), shards.ErrNoProgress))
		return err
	})
	cluster.Owner("g", "0")
	for i := 0; !stuck.Load(); i++ {
		require.Less(t, i, 60, "the pauses add up to three deadlines")
		_, err := cluster.Client().RequestBarrier(t.Context(), "g", fmt.Sprint(i))
		require.NoError(t, err)
		time.Sleep(50 * time.Millisecond)
	}
}
