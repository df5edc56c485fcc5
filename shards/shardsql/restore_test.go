//go:build full

package shardsql_test

import (
	"database/sql"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
	"github.com/weir-project/weir/shards/shardsql"
)

var restorable = []target{postgres15, mysql8, mariadb}

// replaceByCopy does to a table what the restore of a dump does, and is too quick for any worker to see it missing.
func (r *rig) replaceByCopy(table string) {
	like := "(LIKE " + table + " INCLUDING ALL)"
	if r.isMySQL() {
		like = "LIKE " + table
		time.Sleep(1100 * time.Millisecond) // the server records a table's creation in whole seconds
	}
	for _, statement := range []string{
		"CREATE TABLE copy " + like, "INSERT INTO copy SELECT * FROM " + table, "DROP TABLE " + table, "ALTER TABLE copy RENAME TO " + table,
	} {
		r.exec(statement)
	}
}

// resumeParked requires that the shard is parked, and returns its next ownership.
func (r *rig) resumeParked(s *shards.Shard, next func() *shards.Shard) *shards.Shard {
	require.Eventually(r.t, func() bool {
		for shard, err := range r.Client().Shards(r.t.Context(), &weirv1.ListShardsRequest{Group: "g"}) {
			if err == nil && shard.GetName() == s.Name() {
				return shard.GetParked()
			}
		}
		return false
	}, time.Minute, 10*time.Millisecond)
	_, err := weirv1.NewGroupsClient(r.Client()).ResumeGroup(r.t.Context(), &weirv1.ResumeGroupRequest{Name: "g", Failed: true})
	require.NoError(r.t, err)
	return next()
}

func TestALostClaimParksTheShardOnlyAfterARestore(t *testing.T) {
	const rewind = "UPDATE weir_shard_fence SET epoch = epoch - 1"
	each(t, restorable, func(t *testing.T, r *rig) {
		next, _ := r.worker("w", 1)
		s := next()
		require.NoError(t, r.write(r.db, s))
		r.exec(rewind)
		require.ErrorContains(t, r.write(r.db, s), "SHARD_CLAIM_LOST", "as after a failover")

		s = next()
		confirm := r.claimed(r.db, s)
		r.exec(rewind)
		r.replaceByCopy("weir_shard_fence")
		require.ErrorContains(t, confirm()[0], "SHARD_TABLE_REPLACED")

		s = r.resumeParked(s, next)
		require.NoError(t, r.write(r.db, s))
		r.exec(rewind)
		r.replaceByCopy("weir_shard_fence")
		require.ErrorContains(t, r.write(r.db, s), "SHARD_TABLE_REPLACED")
		require.NoError(t, r.write(r.db, r.resumeParked(s, next)))
	})
}

// The restore makes the handler fail, and has replaced Weir's tables before the retry, which runs on another worker.
func TestARestoreBetweenTwoAttemptsParksTheShard(t *testing.T) {
	for name, c := range map[string]struct {
		rewind, table string
		parks         bool
	}{
		"an older claim":   {"UPDATE weir_shard_fence SET epoch = epoch - 1", "weir_shard_fence", true},
		"an older cursor":  {"UPDATE weir_shard_cursor SET last_id = 0", "weir_shard_cursor", true},
		"only a new table": {"DELETE FROM writes", "weir_shard_fence", false},
	} {
		t.Run(name, func(t *testing.T) {
			each(t, restorable, func(t *testing.T, r *rig) {
				next, depose := r.worker("w", 1)
				s := next()
				require.NoError(t, r.consumeUpTo(5, s))
				r.exec(c.rewind)
				r.replaceByCopy(c.table)
				require.Error(t, (*worker.Shard)(s).Lose("HANDLER_FAILED", "the table of events is missing"))
				next() // this retry is lost with its worker before it has used the database
				depose()
				next, _ = r.worker("other", 1)
				s = next()
				if c.parks {
					require.ErrorContains(t, r.consumeUpTo(10, s), "SHARD_TABLE_REPLACED")
					s = r.resumeParked(s, next)
				}
				require.NoError(t, r.consumeUpTo(10, s))
			})
		})
	}
}

func TestAShardThatMissesTheFencesTableCreatesNothing(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		next, _ := r.worker("w", 1)
		s := next()
		require.NoError(t, r.write(r.db, s))
		r.exec("DROP TABLE weir_shard_fence")
		require.ErrorContains(t, r.write(r.db, s), "SHARD_TABLE_REPLACED")
		_, err := r.db.Exec("DELETE FROM weir_shard_fence")
		require.Error(t, err, "an empty table would be in the way of the restore")
		require.NoError(t, r.write(r.db, r.resumeParked(s, next)))
	})
}

// The dump is from the time of the same owner, so its claim is intact.
func TestACursorThatGoesBackParksTheShardOnlyAfterARestore(t *testing.T) {
	rewind := func(r *rig) { r.exec("UPDATE weir_shard_cursor SET last_id = 0") }
	for name, c := range map[string]struct {
		event func(*rig)
		parks string
	}{
		"a failover": {event: rewind},
		"a restore": {func(r *rig) {
			rewind(r)
			r.replaceByCopy("weir_shard_cursor")
		}, "SHARD_TABLE_REPLACED"},
		"a dropped table": {func(r *rig) { r.exec("DROP TABLE weir_shard_cursor") }, "SHARD_CURSOR_LOST"},
	} {
		t.Run(name, func(t *testing.T) {
			each(t, restorable, func(t *testing.T, r *rig) {
				next, _ := r.worker("w", 1)
				s := next()
				require.NoError(t, r.consumeUpTo(5, s))
				// The event happens between two transactions, while the consumer is waiting for the pool's only connection.
				db, stolen := r.pool(1), false
				var event sync.WaitGroup
				defer event.Wait()
				err := r.consume(db, s, func(_ *sql.Tx, cursor *shardsql.Cursor) error {
					if cursor.After().ID == 0 {
						return errConsumed
					}
					if !stolen {
						stolen = true
						event.Go(func() {
							conn, err := db.Conn(t.Context())
							if assert.NoError(t, err) {
								c.event(r)
								assert.NoError(t, conn.Close())
							}
						})
					}
					return nil
				})
				if c.parks == "" {
					require.NoError(t, err)
					require.NoError(t, s.Check())
					return
				}
				require.ErrorContains(t, err, c.parks)
				r.resumeParked(s, next)
			})
		})
	}
}
