//go:build full

package shardsql_test

import (
	"cmp"
	"context"
	"database/sql"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
	"github.com/weir-project/weir/shards/shardsql"
)

// oldOwner fences as release 0.3.0 does, which used package sqltoken.
type oldOwner struct {
	db    *sql.DB
	guard *sqltoken.Guard
}

func (r *rig) claimAsOldRelease(db *sql.DB, s *shards.Shard) oldOwner {
	config := sqltoken.Config{
		DB: db, Dialect: r.dialect.InTables("weir_shard_fence"), Table: "g/" + s.Name(), Lease: 2 * time.Second,
		Owner: sqltoken.Owner{Cluster: (*worker.Shard)(s).Incarnation().Cluster, Changefeed: "g", Session: "g/0.3.0"},
	}
	if r.isMySQL() { // that release claims at this level, whatever the pool's
		config.Begin = func(ctx context.Context, conn *sql.Conn) error {
			_, levelErr := conn.ExecContext(ctx, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED")
			_, err := conn.ExecContext(ctx, r.dialect.Begin)
			return cmp.Or(levelErr, err)
		}
	}
	guard, err := sqltoken.New(config)
	require.NoError(r.t, err)
	_, err = guard.Claim(r.t.Context(), sqltoken.Token{Epoch: s.Token()}, sqltoken.Position{}, s.Check)
	require.NoError(r.t, err)
	return oldOwner{db: db, guard: guard}
}

func (o oldOwner) tx(fn func(*sql.Tx) error) error {
	tx, err := o.db.Begin()
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := o.guard.Hold(context.Background(), tx); err != nil {
		return err
	}
	if err := fn(tx); err != nil {
		return err
	}
	return tx.Commit()
}

func nothing(*sql.Tx) error { return nil }

func TestReleasesShareAGroup(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(5)
		byToken := func(a, b *shards.Shard) int { return cmp.Compare(a.Token(), b.Token()) }
		lowest := slices.Index(owned, slices.MinFunc(owned, byToken))
		peer := r.claimAsOldRelease(r.db, owned[lowest])
		stale, owned = slices.Delete(stale, lowest, lowest+1), slices.Delete(owned, lowest, lowest+1)

		old := r.claimAsOldRelease(r.db, stale[0])
		require.NoError(t, r.write(r.db, owned[0]))
		require.ErrorAs(t, old.tx(nothing), new(*sqltoken.StaleError))
		require.NoError(t, peer.tx(nothing), "a live owner of another shard is not revoked")

		require.NoError(t, r.write(r.db, stale[1]))
		require.NoError(t, r.claimAsOldRelease(r.db, owned[1]).tx(nothing))
		require.ErrorContains(t, r.write(r.db, stale[1]), "FENCED")
		if r.isSQLite() {
			return
		}

		if !r.isMySQL() { // see TestRelease030TakesOverFromParallelTransactions
			_, resume := r.pauseInTx(stale[2])
			require.NoError(t, r.claimAsOldRelease(r.db, owned[2]).tx(nothing))
			require.Error(t, resume())
		}

		old = r.claimAsOldRelease(r.pool(2), stale[3])
		_, resume := r.pauseIn(stale[3], old.tx)
		if r.isPostgres() { // two holders turn the row's lock into a multixact
			_, second := r.pauseIn(stale[3], old.tx)
			defer func() { require.Error(t, second()) }()
		}
		require.NoError(t, r.write(r.db, owned[3]))
		require.Error(t, resume())
	})
}

func TestNewCountFencesOwnersOfTheOldRelease(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		stale, depose := r.own("old", 2)
		old := r.claimAsOldRelease(r.pool(2), stale[0])
		if !r.isSQLite() {
			_, resume := r.pauseIn(stale[0], old.tx)
			defer func() { require.Error(t, resume()) }()
		}
		depose()
		r.removeGroup()
		owned, _ := r.own("new", 4)
		require.NoError(t, r.write(r.db, owned[2]))
		require.ErrorAs(t, old.tx(nothing), new(*sqltoken.StaleError))
		require.NoError(t, r.claimAsOldRelease(r.db, owned[0]).tx(nothing))
	})
}

// Between the stale owner and the split, the shard has an owner that never writes, and so claims nothing.
func TestASplitFencesOwnersOfTheOldRelease(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		stale, depose := r.own("old", 2)
		depose()
		next, _ := r.worker("new", 2)
		owned := map[string]*shards.Shard{}
		receive := func() {
			s := next()
			owned[s.Keys().String()] = s
		}
		receive()
		receive()
		require.NoError(t, r.write(r.db, owned["1/2"])) // the process's first sweep
		old := r.claimAsOldRelease(r.pool(2), stale[0])
		r.Reshard("g", 4, "0")
		receive()
		receive()
		require.NoError(t, r.write(r.db, owned["2/4"]))
		require.ErrorAs(t, old.tx(nothing), new(*sqltoken.StaleError))
	})
}

func TestNoMoreRoundTripsThanTheOldRelease(t *testing.T) {
	each(t, servers, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 2)
		var trips int
		db := r.intercepted(func(_ string, send func() error) error {
			trips++
			return send()
		})
		old := r.claimAsOldRelease(db, owned[0])
		require.NoError(t, r.write(db, owned[1]))
		trips = 0
		require.NoError(t, old.tx(nothing))
		before := trips
		trips = 0
		require.NoError(t, shardsql.Do(t.Context(), db, owned[1], func(context.Context, *sql.Tx) error { return nil }))
		t.Logf("%d round trips, and %d in 0.3.0", trips, before)
		require.LessOrEqual(t, trips, before)
	})
}
