//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards/shardsql"
)

// crowd is the number of concurrent calls, which exceeds the default size of a pool.
const crowd = 24

func (r *rig) defaultPool() *sql.DB {
	db, err := r.open(r.address())
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = db.Close() })
	return db
}

// saturate calls fn in more transactions than the pool has connections, but not before the pool admits no further one.
func saturate(t *testing.T, do func(func(context.Context, *sql.Tx) error) error, fn func(context.Context, *sql.Tx) error) (running int64, wait func()) {
	var calls sync.WaitGroup
	var begun atomic.Int64
	full := make(chan struct{})
	defer close(full)
	for range crowd {
		calls.Go(func() {
			assert.NoError(t, do(func(ctx context.Context, tx *sql.Tx) error {
				begun.Add(1)
				<-full
				return fn(ctx, tx)
			}))
		})
	}
	require.Eventually(t, func() bool { return begun.Load() >= 14 }, time.Minute, 10*time.Millisecond)
	time.Sleep(300 * time.Millisecond) // for those that should not begin
	return begun.Load(), calls.Wait
}

func TestTransactionsThatNeedASecondConnectionDoNotDeadlockTheDefaultPool(t *testing.T) {
	each(t, []target{postgres15, mysql8}, func(t *testing.T, r *rig) {
		next, _ := r.worker("a", 1)
		s, db := next(), r.defaultPool()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		do := func(fn func(context.Context, *sql.Tx) error) error { return shardsql.Do(ctx, db, s, fn) }
		running, wait := saturate(t, do, func(ctx context.Context, _ *sql.Tx) error {
			return errors.Join(db.PingContext(ctx), shardsql.Do(ctx, db, s, func(_ context.Context, tx *sql.Tx) error { return insert(tx, s) }))
		})
		wait()
		require.EqualValues(t, 14, running)
		require.Equal(t, crowd, r.writes())

		db.SetMaxOpenConns(2 * crowd)
		running, wait = saturate(t, do, func(context.Context, *sql.Tx) error { return nil })
		wait()
		require.Greater(t, running, int64(14), "the caller has raised the limit")
	})
}

func TestBusyTransactionsStarveNeitherAClaimNorAConfirmation(t *testing.T) {
	each(t, []target{postgres15, mysql8}, func(t *testing.T, r *rig) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		next, depose := r.worker("a", 2)
		stale, _ := next(), next()
		written, released := make(chan struct{}), make(chan struct{})
		var paused sync.WaitGroup
		paused.Go(func() {
			assert.Error(t, shardsql.Do(ctx, r.pool(1), stale, func(_ context.Context, tx *sql.Tx) error {
				err := insert(tx, stale)
				close(written)
				<-released
				return err
			}))
		})
		<-written
		depose()

		next, _ = r.worker("b", 2)
		successor, busy, db := next(), next(), r.defaultPool()
		if successor.Name() != stale.Name() {
			successor, busy = busy, successor
		}
		do := func(fn func(context.Context, *sql.Tx) error) error { return shardsql.Do(ctx, db, busy, fn) }
		_, wait := saturate(t, do, func(context.Context, *sql.Tx) error {
			<-released
			return nil
		})
		failsafe := shardsql.Failsafe(db, time.Hour)
		assert.NoError(t, failsafe.Claim(ctx, successor), "it has to end the former owner's session")
		assert.NoError(t, failsafe.Confirm(ctx, busy))
		close(released)
		wait()
		paused.Wait()
		require.Zero(t, r.writes())
	})
}
