//go:build full

package shardsql_test

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

// A paused worker holds the rows of four shards, and behind PgBouncer four of the five connections. The healthy worker's own shards
// keep its only connection busy.
func TestTakeoverWithSaturatedPools(t *testing.T) {
	each(t, servers, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(12)
		db := r.pool(1)
		var commits [8]atomic.Int64
		ctx, stop := context.WithCancel(t.Context())
		var polling sync.WaitGroup
		defer polling.Wait()
		defer stop()
		for i, s := range owned[4:] {
			polling.Go(func() {
				assert.NoError(t, shardsql.Poll(ctx, db, s, func(_ context.Context, tx *sql.Tx) (int, error) {
					time.Sleep(10 * time.Millisecond)
					commits[i].Add(1)
					return 1, insert(tx, s)
				}))
			})
		}
		var paused []func() error
		for _, s := range stale[:4] {
			_, resume := r.pauseInTx(s)
			paused = append(paused, resume)
		}
		total := func() (sum int64) {
			for i := range commits {
				sum += commits[i].Load()
			}
			return sum
		}
		awaitCommits := func() {
			for i := range commits {
				last := commits[i].Load()
				require.Eventually(t, func() bool { return commits[i].Load() > last+1 }, time.Minute, 10*time.Millisecond)
			}
		}
		awaitCommits()
		began, before := time.Now(), total()
		var takeovers sync.WaitGroup
		for _, s := range owned[:4] {
			takeovers.Go(func() { assert.NoError(t, r.write(db, s)) })
		}
		takeovers.Wait()
		t.Logf("all four shards committed within %v, and the others %d times meanwhile", time.Since(began).Round(time.Millisecond), total()-before)
		awaitCommits()
		for _, resume := range paused {
			require.Error(t, resume())
		}
	})
}

func TestAnotherSessionIsReportedAndSpared(t *testing.T) {
	each(t, servers, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(2)
		stalePool, db := r.pool(1), r.pool(1)
		require.NoError(t, r.write(stalePool, stale[0]))
		innocent, err := stalePool.Begin() // on the connection that last used the row
		require.NoError(t, err)
		holder, err := r.db.Begin()
		require.NoError(t, err)
		var session string
		require.NoError(t, holder.QueryRow(r.sessionQuery()+" FROM weir_shard_fence WHERE table_name = 'g/0' AND start_key = '' FOR UPDATE").Scan(&session))

		claimed := async(func() error { return r.write(db, owned[0]) })
		r.awaitHealth(`^degraded SHARD_STALLED .*SHARD_CLAIM_BLOCKED.*session.*\b` + session + `\b`)
		require.NoError(t, r.write(db, owned[1]), "the claim does not keep the only connection")
		require.NoError(t, holder.Commit())
		require.NoError(t, <-claimed)
		require.NoError(t, innocent.Commit())
		r.awaitHealth("^ok$")
	})
}

// as returns the rig with a new account, which may use the existing tables but create none.
func (r *rig) as(name string) *rig {
	other := *r
	other.at.User = name + "_" + r.at.Name
	if r.isMySQL() {
		r.exec("CREATE USER " + other.at.User)
		r.exec("GRANT SELECT, INSERT, UPDATE ON " + r.at.Name + ".* TO " + other.at.User)
	} else {
		r.exec("CREATE ROLE " + other.at.User + " LOGIN; GRANT SELECT, INSERT, UPDATE ON ALL TABLES IN SCHEMA public TO " + other.at.User)
	}
	return &other
}

func TestTwoAccounts(t *testing.T) {
	each(t, []target{postgres15, postgres18, mysql8, mariadb}, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(3)
		require.ErrorContains(t, r.write(r.as("early").pool(1), owned[2]), "SHARD_FENCE_UNAVAILABLE")
		require.NoError(t, r.write(r.db, owned[2]))
		blue, green := r.as("blue"), r.as("green")

		// Without the privilege, the idle timeout frees the row.
		db := blue.pool(1)
		_, resume := r.pauseIn(stale[0], func(fn func(*sql.Tx) error) error {
			return shardsql.Do(t.Context(), db, stale[0], func(_ context.Context, tx *sql.Tx) error { return fn(tx) },
				shardsql.IdleTimeout(3*time.Second), shardsql.RetryFor(0))
		})
		require.NoError(t, r.write(green.pool(1), owned[0]))
		require.Error(t, resume())

		// Without the timeout too, health names the session and the privilege.
		session, resume := blue.pauseInTx(stale[1])
		db = green.pool(1)
		db.SetMaxIdleConns(0) // MariaDB grants global privileges to new sessions only
		claimed := async(func() error { return r.write(db, owned[1]) })
		privilege := map[database.Kind]string{database.MySQL: "CONNECTION_ADMIN ON *.*", database.MariaDB: "CONNECTION ADMIN ON *.*"}[r.kind]
		privilege = cmp.Or(privilege, "pg_signal_backend")
		r.awaitHealth(fmt.Sprintf(`SHARD_CLAIM_BLOCKED.*g/old .*session %d\b.*grant .*%s`, session, strings.TrimSuffix(privilege, " ON *.*")))
		r.exec("GRANT " + privilege + " TO " + green.at.User)
		require.NoError(t, <-claimed)
		require.Error(t, resume())
	})
}

// InnoDB locks the owner row for a stale owner too, although its token does not match.
func TestRejectedOwnerDoesNotBlockItsSuccessor(t *testing.T) {
	each(t, servers, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(1)
		var rollbacks int
		db := r.intercepted(func(statement string, send func() error) error {
			if strings.HasPrefix(statement, "ROLLBACK") {
				rollbacks++
				assert.NoError(t, r.write(r.db, owned[0]))
			}
			return send()
		})
		require.NoError(t, r.write(db, stale[0]))
		require.NoError(t, r.write(r.db, owned[0]))
		require.ErrorIs(t, r.write(db, stale[0]), shards.ErrNotOwner)
		require.Positive(t, rollbacks)
	})
}
