//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

const nextID = "SELECT pg_snapshot_xmax(pg_current_snapshot())::text"

// onOwnServer is for the tests that read a whole server's counters, or copy it.
func onOwnServer(t *testing.T, on target) *rig {
	t.Parallel()
	return newRigFor(t, on, fenceCase{serverFlag: "--autovacuum=off"})
}

func TestTheFenceLeavesPostgreSQLsCountersAlone(t *testing.T) {
	r := onOwnServer(t, postgres15)
	owned, _ := r.own("w", 1)
	python := newPythonPackage(t, repository).client("psycopg2", "cursor")
	for _, c := range []client{standard, python} {
		first, second := c.open(r, func(string) {}), c.open(r, func(string) {})
		overlap := func(statement string) {
			require.NoError(t, first(owned[0], func(tx fencedTx) {
				assert.NoError(t, tx.exec(statement))
				assert.NoError(t, second(owned[0], func(tx fencedTx) { assert.NoError(t, tx.exec(statement)) }))
			}))
		}
		multixacts := func() int {
			r.exec("CHECKPOINT")
			return r.number("SELECT next_multixact_id::text FROM pg_control_checkpoint()")
		}
		overlap(writeRow) // claims the shard
		before := multixacts()
		overlap(writeRow)
		require.Equal(t, before, multixacts(), c.driver)

		const wal = "SELECT pg_current_wal_insert_lsn() - '0/0'"
		const emptyPoll = "SELECT * FROM ballast FOR UPDATE"
		overlap(emptyPoll)
		id, position := r.number(nextID), r.number(wal)
		for range 100 {
			overlap(emptyPoll)
		}
		require.Equal(t, id, r.number(nextID), c.driver)
		// The server itself logs its running transactions every 15 s. A record has at least 24 bytes.
		require.Less(t, r.number(wal)-position, 200, "less than a byte for each poll of %s", c.driver)
	}
}

func TestAnIdleConsumerTakesNoTransactionID(t *testing.T) {
	r := onOwnServer(t, postgres15)
	owned, _ := r.own("w", 1)
	var ids []int
	require.NoError(t, r.consume(r.pool(1), owned[0], func(*sql.Tx, *shardsql.Cursor) error {
		ids = append(ids, r.number(nextID))
		if len(ids) == 4 {
			return errConsumed
		}
		return nil
	}))
	require.Equal(t, ids[0], ids[3])
}

// No pause between statements reaches this point: the hold has its snapshot, and waits for a claim that then commits.
func TestAHoldThatHasWaitedForAClaimIsRejected(t *testing.T) {
	each(t, []target{postgres15, postgres18}, func(t *testing.T, r *rig) {
		levels := []sql.IsolationLevel{sql.LevelReadUncommitted, sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable}
		stale, owned := r.twoOwners(len(levels))
		db := r.pool(1)
		for i, level := range levels {
			require.NoError(t, r.write(db, stale[i]))
			claim, err := r.db.Begin()
			require.NoError(t, err)
			_, err = claim.Exec("UPDATE weir_shard_fence SET epoch = $1 WHERE table_name = $2", owned[i].Token(), "g/"+owned[i].Name())
			require.NoError(t, err)
			result := async(func() error {
				return shardsql.Do(t.Context(), db, stale[i], func(_ context.Context, tx *sql.Tx) error { return insert(tx, stale[i]) }, shardsql.Isolation(level))
			})
			require.Eventually(t, func() bool {
				return len(result) > 0 || r.number("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'") > 0
			}, time.Minute, time.Millisecond)
			require.NoError(t, claim.Commit())
			require.ErrorIs(t, <-result, shards.ErrNotOwner, level)
		}
	})
}

func TestTheFenceOutlastsTheLossOfItsFunctions(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		const triggers = "SELECT count(*) FROM pg_trigger WHERE tgname = 'weir_shard_exclude' AND tgenabled = 'A'"
		stale, owned := r.twoOwners(4)
		require.NoError(t, r.write(r.db, owned[0]))
		limited := r.as("limited")

		r.exec("DROP FUNCTION weir_shard_hold_v2")
		require.Regexp(t, "SHARD_CLAIM_LOST.*weir_shard_hold_v2.*42883", r.write(r.db, owned[0]))
		_, resume := limited.pauseInTx(stale[1]) // it cannot install them, and locks the row
		require.NoError(t, r.write(r.db, owned[1]))
		require.Error(t, resume())

		db := r.pool(1)
		require.NoError(t, r.write(db, stale[2]))
		r.exec("DROP TRIGGER weir_shard_exclude ON weir_shard_fence")
		_, resume = r.pauseIn(stale[2], func(fn func(*sql.Tx) error) error { return shardsql.Tx(t.Context(), db, stale[2], fn) })
		require.NoError(t, r.write(r.db, owned[2]))
		require.Error(t, resume())
		require.Equal(t, 1, r.number(triggers))

		r.exec("DROP TABLE weir_shard_fence") // the session of db has plans with the old table's oid
		_, resume = r.pauseIn(stale[3], func(fn func(*sql.Tx) error) error { return shardsql.Tx(t.Context(), db, stale[3], fn) })
		require.NoError(t, r.write(r.db, owned[3]))
		require.Error(t, resume())
	})
}

func TestAStandbyFailsEvenAnEmptyPoll(t *testing.T) {
	r := onOwnServer(t, postgres18)
	owned, _ := r.own("w", 1)
	require.NoError(t, r.write(r.db, owned[0]))
	program, err := r.kind.Program("pg_basebackup")
	require.NoError(t, err)
	dir := t.TempDir()
	out, err := exec.Command(program, "--dbname", r.at.URL(), "--pgdata", dir, "--checkpoint", "fast", "--write-recovery-conf", "--no-sync").CombinedOutput()
	require.NoError(t, err, "%s", out)
	standby, err := database.StartWith(t.Context(), r.kind, database.Options{Data: os.DirFS(dir)})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, standby.Stop()) })
	r.at.Port = standby.Port
	require.ErrorContains(t, shardsql.Tx(t.Context(), r.pool(1), owned[0], nothing), "25006")
	require.ErrorContains(t, r.claimed(r.pool(1), owned...)()[0], "replica")
}

func TestAClaimEndsAllParallelTransactions(t *testing.T) {
	python := newPythonPackage(t, repository).client("pymysql", "cursor")
	each(t, []target{mysql8, mariadb}, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(2)
		for i, successor := range []client{standard, python} {
			db := r.pool(4)
			var paused []func() error
			for range 3 {
				_, resume := r.pauseIn(stale[i], func(fn func(*sql.Tx) error) error { return shardsql.Tx(t.Context(), db, stale[i], fn) })
				paused = append(paused, resume)
			}
			require.NoError(t, paused[0]()) // frees slot 0
			require.NoError(t, successor.open(r, func(string) {}).write(owned[i], func() {}))
			for _, resume := range paused[1:] {
				require.Error(t, resume())
			}
			require.Equal(t, 1, r.number(fmt.Sprint("SELECT count(*) FROM writes WHERE token = ", stale[i].Token())))
		}
	})
}

func TestTheTransactionsOfAShardOverlap(t *testing.T) {
	each(t, servers, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		_, resume := r.pauseInTx(owned[0])
		require.NoError(t, r.write(r.db, owned[0]))
		require.NoError(t, resume())
		require.Equal(t, 2, r.writes())
	})
}

func TestAReadOnlyTransactionFollowsTheClaimAndCannotWrite(t *testing.T) {
	each(t, servers, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(1)
		_, resume := r.pauseInTx(stale[0])
		var requests atomic.Int64
		db := r.pausable(func(string) { requests.Add(1) })
		err := shardsql.Do(t.Context(), db, owned[0], func(_ context.Context, tx *sql.Tx) error { return insert(tx, owned[0]) }, shardsql.ReadOnly())
		require.Regexp(t, "25006", err)
		require.Error(t, resume())
		require.Zero(t, r.writes())
		fewest := int64(1000) // a connection that is new, or has been idle, needs more
		for range 10 {
			requests.Store(0)
			require.NoError(t, r.once(db, owned[0], statements("SELECT 1"), shardsql.ReadOnly()))
			fewest = min(fewest, requests.Load())
		}
		require.LessOrEqual(t, fewest, int64(3), "BEGIN, the query and COMMIT")
	})
}

// This stands for an administrator, and for a claim of an older release that can neither find nor terminate the session.
func TestAnyOtherChangeOfTheOwnerRowWaitsForItsTransactions(t *testing.T) {
	each(t, []target{postgres15, mariadb}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		db := r.pool(1)
		_, resume := r.pauseIn(owned[0], func(fn func(*sql.Tx) error) error {
			return shardsql.Do(t.Context(), db, owned[0], func(_ context.Context, tx *sql.Tx) error { return fn(tx) },
				shardsql.Isolation(sql.LevelReadCommitted))
		})
		impatient := map[bool]string{true: "SET LOCAL lock_timeout = 10; ", false: "SET STATEMENT innodb_lock_wait_timeout = 0 FOR "}[r.isPostgres()]
		for _, change := range []string{"UPDATE weir_shard_fence SET claim = 1", "DELETE FROM weir_shard_fence"} {
			_, err := r.db.Exec(impatient + change)
			require.Regexp(t, "55P03|1205", err)
		}
		require.NoError(t, resume())
	})
}
