//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

func TestFailsafeCommitsUntilAnIdleSuccessorHasClaimed(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		db, owned := r.pool(1), make(chan *shards.Shard, 2)
		config := shards.Config{Group: "g", Count: 1, Failsafe: shardsql.Failsafe(db, time.Hour)}
		handler := func(ctx context.Context, s *shards.Shard) error {
			owned <- s
			<-ctx.Done()
			return nil
		}
		first := r.Start(config, handler)
		old := <-owned
		r.Start(config, handler)
		r.BeginOutage()
		time.Sleep(time.Second) // beyond the lease that the claim itself gives
		require.ErrorIs(t, old.Check(), shards.ErrNoLease)
		require.NoError(t, r.write(db, old))
		r.EndOutage()
		require.NoError(t, old.Check())

		first.CutLease()
		<-owned
		require.ErrorIs(t, r.write(db, old), shards.ErrNotOwner)
		require.Equal(t, 1, r.writes())
	})
}

// claimed returns a function that confirms all the shards at once.
func (r *rig) claimed(db *sql.DB, owned ...*shards.Shard) (confirm func() []error) {
	failsafe := shardsql.Failsafe(db, time.Hour)
	for _, s := range owned {
		require.NoError(r.t, failsafe.Claim(r.t.Context(), s))
	}
	return func() (results []error) {
		var pending []<-chan error
		for _, s := range owned {
			pending = append(pending, async(func() error { return failsafe.Confirm(r.t.Context(), s) }))
		}
		for _, result := range pending {
			results = append(results, <-result)
		}
		return results
	}
}

func TestAConfirmationHasAResultForEachShard(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		stale, successors := r.twoOwners(4)
		confirm := r.claimed(r.pool(1), stale...)
		require.Equal(t, make([]error, 4), confirm())
		require.NoError(t, r.write(r.db, successors[1]))
		r.exec("UPDATE weir_shard_fence SET epoch = 1 WHERE table_name = 'g/2'")
		r.exec("DELETE FROM weir_shard_fence WHERE table_name = 'g/3'")
		results := confirm()
		require.NoError(t, results[0])
		require.ErrorContains(t, results[1], "FENCED")
		require.ErrorContains(t, results[2], "SHARD_CLAIM_LOST")
		require.ErrorContains(t, results[3], "SHARD_CLAIM_LOST")
	})
}

func TestAConfirmationNoticesThatAFailoverHasLostHalfOfAClaim(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		stale, depose := r.own("old", 2)
		confirmStale := r.claimed(r.pool(1), stale...)
		depose()
		r.removeGroup()
		successors, _ := r.own("new", 4)
		confirmSuccessor := r.claimed(r.pool(1), successors[3])
		require.NoError(t, confirmSuccessor()[0])

		r.exec(fmt.Sprintf("UPDATE weir_shard_fence SET claim = 0 WHERE epoch = %d", stale[1].Token()))
		results := confirmStale()
		require.NoError(t, results[0], "shard 0 of 2 has no key of shard 3 of 4")
		require.ErrorContains(t, results[1], "FENCED")
		require.ErrorContains(t, confirmSuccessor()[0], "SHARD_CLAIM_LOST")
	})
}

func TestAReadOnlyReplicaConfirmsNothing(t *testing.T) {
	t.Parallel()
	r := newRigFor(t, mariadb, fenceCase{serverFlag: "--read-only=OFF"})
	owned, _ := r.own("w", 1)
	confirm := r.claimed(r.pool(1), owned...)
	r.exec("SET GLOBAL read_only = ON")
	require.ErrorContains(t, confirm()[0], "replica")
	r.exec("SET GLOBAL read_only = OFF")
	require.NoError(t, confirm()[0])
}

func TestAConfirmationNoticesASuccessorWhoseClaimWaits(t *testing.T) {
	each(t, []target{postgres15, mariadb}, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(1)
		confirm := r.claimed(r.pool(1), stale...)
		_, resume := r.pauseInTx(stale[0])
		db := r.as("other").pool(1) // which may terminate no session
		claimed := async(func() error { return r.write(db, owned[0]) })
		r.awaitHealth("SHARD_CLAIM_BLOCKED")
		require.ErrorContains(t, confirm()[0], "FENCED")
		require.ErrorIs(t, resume(), shards.ErrNotOwner)
		require.NoError(t, <-claimed)
	})
}
