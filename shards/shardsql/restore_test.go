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

// rebuild gives Weir's tables new files, and keeps their rows.
func (r *rig) rebuild() {
	if !r.isMySQL() {
		r.exec("VACUUM FULL weir_shard_fence, weir_shard_cursor")
		return
	}
	time.Sleep(1100 * time.Millisecond) // as in replaceByCopy
	r.exec("ALTER TABLE weir_shard_fence FORCE")
	r.exec("ALTER TABLE weir_shard_cursor FORCE")
}

// No owner fails, and none sees the tables being replaced. The dump with the older cursor has the claim of the same owner.
func TestTheNextOwnerNoticesARestore(t *testing.T) {
	restore := func(table, change string) func(*rig) {
		return func(r *rig) {
			r.exec("UPDATE " + table + " SET " + change)
			r.replaceByCopy(table)
		}
	}
	olderClaim, olderCursor := restore("weir_shard_fence", "epoch = epoch - 1"), restore("weir_shard_cursor", "last_id = 0")
	failover := func(r *rig) { r.exec("UPDATE weir_shard_fence SET epoch = epoch - 1") }
	for name, c := range map[string]struct {
		on    []target
		event func(*rig)
		dies  bool // otherwise the owner stops for a split
		parks bool
	}{
		"an older claim after a death":  {on: restorable, event: olderClaim, dies: true, parks: true},
		"an older cursor after a death": {on: restorable, event: olderCursor, dies: true, parks: true},
		"a failover after a death":      {on: restorable, event: failover, dies: true},
		"a rebuild after a death":       {on: []target{postgres15}, event: (*rig).rebuild, dies: true},
		"an older claim after a split":  {on: []target{postgres15}, event: olderClaim, parks: true},
		"an older cursor after a split": {on: []target{postgres15}, event: olderCursor, parks: true},
		"a rebuild after a split":       {on: restorable, event: (*rig).rebuild},
	} {
		t.Run(name, func(t *testing.T) {
			each(t, c.on, func(t *testing.T, r *rig) {
				next, depose := r.worker("w", 1)
				require.NoError(t, r.consumeUpTo(5, next()))
				r.awaitRecordedCursors() // the notes arrive with them
				c.event(r)
				var heirs []*shards.Shard
				if c.dies {
					depose()
					next, _ = r.worker("other", 1)
					heirs = append(heirs, next())
				} else {
					_, err := weirv1.NewGroupsClient(r.Client()).ResizeGroup(t.Context(), &weirv1.ResizeGroupRequest{Name: "g", Count: 2})
					require.NoError(t, err)
					heirs = append(heirs, next(), next())
				}
				for _, s := range heirs {
					if c.parks {
						require.ErrorContains(t, r.consumeUpTo(10, s), "SHARD_TABLE_REPLACED")
						s = r.resumeParked(s, next)
					}
					require.NoError(t, r.consumeUpTo(10, s))
				}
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
