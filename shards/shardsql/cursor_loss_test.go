//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

// awaitRecordedCursors waits until the cluster knows that each shard has used a cursor.
func (r *rig) awaitRecordedCursors() {
	require.Eventually(r.t, func() bool {
		for shard, err := range r.Client().Shards(r.t.Context(), &weirv1.ListShardsRequest{Group: "g"}) {
			if err != nil || shard.GetCursors() == "" {
				return false
			}
		}
		return true
	}, time.Minute, 10*time.Millisecond)
}

func (r *rig) addShard(name string) {
	_, err := weirv1.NewGroupsClient(r.Client()).ChangeShards(r.t.Context(), &weirv1.ChangeShardsRequest{Group: "g", Add: []string{name}})
	require.NoError(r.t, err)
}

func TestALostCursorIsAnErrorUntilItIsStartedAgainOnPurpose(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		nextOfFirst, depose := r.worker("old", 1)
		first := nextOfFirst()
		require.NoError(t, r.consumeUpTo(10, first))
		r.awaitRecordedCursors()
		r.exec("DELETE FROM weir_shard_cursor")
		require.ErrorContains(t, r.consumeUpTo(10, first), "SHARD_CURSOR_LOST")
		r.resumeParked(first, nextOfFirst)
		depose()
		for _, table := range []string{"weir_shard_cursor", "weir_shard_fence"} {
			r.exec("DROP TABLE " + table)
		}
		next, _ := r.worker("new", 1)
		next()
		r.Reshard("g", 2, "0")
		heir := next()
		nextOfHeir := func() *shards.Shard {
			s := next()
			for s.Name() != heir.Name() {
				s = next()
			}
			return s
		}
		r.db = r.pool(2) // pgx has plans for the old tables
		err := r.consumeUpTo(10, heir)
		require.ErrorContains(t, err, "SHARD_CURSOR_LOST")
		r.requireEachOnce(10)
		_, missing := r.db.Exec("DELETE FROM weir_shard_cursor")
		require.Error(t, missing, "an empty table would be in the way of a restore")

		kind, _, _ := strings.Cut(strings.Replace(r.name, "pgbouncer", "postgresql", 1), "-")
		ddl, err2 := shardsql.DDL(kind)
		require.NoError(t, err2)
		for _, statement := range ddl {
			r.exec(statement)
		}
		heir = r.resumeParked(heir, nextOfHeir)
		require.ErrorContains(t, r.consumeUpTo(10, heir), "SHARD_CURSOR_LOST")
		_, remedy, _ := strings.Cut(err.Error(), " run: ")
		r.exec(remedy)
		require.NoError(t, r.consumeUpTo(10, r.resumeParked(heir, nextOfHeir)))
		require.Equal(t, 15, r.writes())
	})
}

func TestANewShardNeitherHidesALossNorFakesOne(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		r.CreateGroup("g", "a")
		next, _ := r.worker("w", 0)
		a := next()
		require.NoError(t, r.consumeUpTo(5, a))
		r.exec("CREATE TABLE backup AS SELECT * FROM weir_shard_cursor")
		r.addShard("b")
		b := next()
		require.NoError(t, r.consumeUpTo(5, b))
		r.awaitRecordedCursors()

		r.addShard("elsewhere")
		require.NoError(t, newRig(t, sqliteFile).consumeUpTo(5, next()), "a tenant can have a database of its own")

		r.exec("DROP TABLE weir_shard_cursor")
		r.addShard("c")
		require.NoError(t, r.consumeUpTo(5, next()))
		require.ErrorContains(t, r.consumeUpTo(5, a), "SHARD_CURSOR_LOST")

		r.exec("DELETE FROM writes; DELETE FROM weir_shard_cursor; INSERT INTO weir_shard_cursor SELECT * FROM backup")
		require.NoError(t, r.consumeUpTo(5, r.resumeParked(a, next)))
		require.Zero(t, r.writes())
		require.NoError(t, r.consumeUpTo(5, b), "the backup is older than this shard")
		r.requireEachOnce(5)
	})
}

func TestACursorOfRelease050IsAdoptedAndCanBeRestored(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		ddl, err := shardsql.DDL("sqlite")
		require.NoError(t, err)
		r.exec(strings.Join(ddl, ";"))
		for range 2 {
			r.exec("DELETE FROM weir_shard_cursor; DELETE FROM writes; INSERT INTO weir_shard_cursor VALUES ('g', 'c', 1, '0', 0, 7)")
			require.NoError(t, r.consumeUpTo(10, owned[0]))
			r.requireEachOnce(3)
		}
		r.exec("DELETE FROM weir_shard_cursor")
		require.ErrorContains(t, r.consumeUpTo(10, owned[0]), "SHARD_CURSOR_LOST")
	})
}

func TestACursorThatCannotAdvanceBacksOff(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		require.NoError(t, r.consumeUpTo(1, owned[0]))
		r.exec("CREATE TRIGGER hide BEFORE UPDATE ON weir_shard_cursor BEGIN SELECT RAISE(IGNORE); END") // as row-level security does
		began, calls := time.Now(), 0
		err := shardsql.Consume(t.Context(), r.db, owned[0], "c", madeUp, func(_ context.Context, _ *sql.Tx, c *shardsql.Cursor) error {
			c.Take(0, shardsql.Position{ID: 2})
			calls++
			if calls == 7 {
				return errConsumed
			}
			return nil
		})
		require.ErrorIs(t, err, errConsumed)
		require.Greater(t, time.Since(began), 300*time.Millisecond, "six pauses, which double from at least 5 ms")
	})
}

// The restore leaves the claim and the shard's own row as they are.
func TestACursorNoticesThatARestoreHasRewoundItsPredecessors(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		next, _ := r.worker("w", 1)
		require.NoError(t, r.consumeUpTo(10, next()))
		r.Reshard("g", 2, "0")
		heir, restored := next(), false
		require.NoError(t, r.consume(r.pool(1), heir, func(tx *sql.Tx, c *shardsql.Cursor) error {
			if restored {
				return takeUpTo(12, heir, c, execIn(tx))
			}
			restored = true
			return statements("DELETE FROM writes", "UPDATE weir_shard_cursor SET last_id = 0").in(r, tx)
		}))
		r.requireEachOnce(6)
	})
}
