//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

func slowly(context.Context, *sql.Tx) error {
	time.Sleep(1100 * time.Millisecond)
	return nil
}

func TestAWaitForATurnDoesNotHideThatItsHolderHangs(t *testing.T) {
	withTenants(t, func(t *testing.T, g *tenants) {
		started := make(chan context.Context, 100)
		g.Start(g.config, func(ctx context.Context, s *shards.Shard) error {
			started <- ctx
			hang := func() error {
				return shardsql.Do(ctx, g.db, s, func(context.Context, *sql.Tx) error { return idle(ctx, s) })
			}
			if err := shardsql.Do(ctx, g.db, s, slowly); err != nil {
				return err
			}
			other := async(hang)
			return errors.Join(hang(), <-other)
		})
		first := <-started
		time.Sleep(3 * g.config.ProgressDeadline)
		require.ErrorIs(t, context.Cause(first), shards.ErrNoProgress)
	}, "a")
}

func TestALastTransactionWaitsForNoTurn(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		db, ready, last := r.pool(2), make(chan error, 1), make(chan error, 1)
		w := r.Start(shards.Config{Group: "leaving", Count: 1}, func(ctx context.Context, s *shards.Shard) error {
			ready <- shardsql.Do(ctx, db, s, slowly)
			<-ctx.Done()
			last <- shardsql.Tx(context.WithoutCancel(ctx), db, s, func(tx *sql.Tx) error { return insert(tx, s) })
			return nil
		})
		require.NoError(t, errors.Join(shardsql.Do(t.Context(), db, owned[0], slowly), <-ready))
		_, resume := r.pauseIn(owned[0], func(fn func(*sql.Tx) error) error { return shardsql.Tx(t.Context(), db, owned[0], fn) })
		require.NoError(t, w.Stop())
		require.NoError(t, errors.Join(<-last, resume()))
		require.Equal(t, 2, r.writes())
	})
}

func TestWorkThatWasSlowOnceDoesNotWaitForAHolderThatHangs(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 2)
		db := r.pool(2)
		began := time.Now()
		for _, s := range slices.Backward(owned) {
			require.NoError(t, shardsql.Do(t.Context(), db, s, slowly))
		}
		_, resume := r.pauseIn(owned[1], func(fn func(*sql.Tx) error) error { return shardsql.Tx(t.Context(), db, owned[1], fn) })
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		require.NoError(t, shardsql.Tx(ctx, db, owned[0], func(tx *sql.Tx) error { return insert(tx, owned[0]) }))
		require.GreaterOrEqual(t, time.Since(began), 3300*time.Millisecond, "two slow transactions, and a wait as long as one")
		require.NoError(t, resume())
		require.Equal(t, 2, r.writes())
	})
}
