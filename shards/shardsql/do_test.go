//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
	"github.com/weir-project/weir/shards/shardsql"
)

func TestDoRetriesOnlyWhatIsSafe(t *testing.T) {
	each(t, servers, func(t *testing.T, r *rig) {
		r.createAccounts()
		owned, _ := r.own("w", 1)
		db := r.pool(1)
		check := func(name string, retried bool, fail func(*rig, *sql.Tx) error, options ...shardsql.Option) {
			r.exec("DELETE FROM writes")
			calls := 0
			err := shardsql.Do(t.Context(), db, owned[0], func(_ context.Context, tx *sql.Tx) error {
				calls++
				if err := insert(tx, owned[0]); err != nil || calls > 1 {
					return err
				}
				return fail(r, tx)
			}, options...)
			if retried {
				require.NoError(t, err, name)
				require.Equal(t, []int{2, 1}, []int{calls, r.writes()}, name)
			} else {
				require.Error(t, err, name)
				require.NotErrorIs(t, err, shardsql.ErrCommitUnknown, name)
				require.Equal(t, []int{1, 0}, []int{calls, r.writes()}, name)
			}
		}
		check("deadlock", true, deadlock().in)
		check("deadlock without retries", false, deadlock().in, shardsql.RetryFor(0))
		check("lost connection", true, statements(r.suicide()).in)
		check("lost connection, with the cause hidden", true, func(r *rig, tx *sql.Tx) error {
			_, _ = tx.Exec(r.suicide())
			return assert.AnError
		})
		check("constraint", false, statements(duplicate).in)
		check("the application's own connection", false, func(*rig, *sql.Tx) error { return &net.OpError{Op: "read", Err: io.EOF} })
		check("fatal", false, func(r *rig, tx *sql.Tx) error { return shards.Fatal(deadlock().in(r, tx)) })
		check("ignored deadlock", r.isMySQL(), func(r *rig, tx *sql.Tx) error {
			_ = deadlock().in(r, tx)
			return nil
		})
		if r.isPostgres() {
			check("serialization", true, event(changedSinceSnapshot).in, shardsql.Isolation(sql.LevelSerializable))
		}
	})
}

func TestLostResponseToACommitIsUnknownAndNotRetried(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		db := r.intercepted(func(statement string, send func() error) error {
			if err := send(); err != nil || statement != "COMMIT" {
				return err
			}
			return io.ErrUnexpectedEOF
		})
		err := shardsql.Poll(t.Context(), db, owned[0], func(_ context.Context, tx *sql.Tx) (int, error) { return 1, insert(tx, owned[0]) })
		require.ErrorIs(t, err, shardsql.ErrCommitUnknown)
		require.Equal(t, 1, r.writes())
	})
}

func TestIdleFunctionIsToldOfTheTimeout(t *testing.T) {
	each(t, servers, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		err := shardsql.Do(t.Context(), r.pool(1), owned[0], func(_ context.Context, tx *sql.Tx) error {
			if err := insert(tx, owned[0]); err != nil {
				return err
			}
			time.Sleep(time.Second)
			r.exec("UPDATE weir_shard_fence SET session = ''") // waits until the server has ended the transaction
			return insert(tx, owned[0])
		}, shardsql.IdleTimeout(time.Second))
		require.ErrorContains(t, err, "SHARD_TX_IDLE")
	})
}

// On PostgreSQL, the call runs on the caller's goroutine, and returns because its connection is closed.
func TestCallReturnsWhileTheServerDoesNotRespond(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		requests := []string{"INSERT INTO writes", "commit", "rollback"}
		owned, _ := r.own("w", len(requests))
		for i, request := range requests {
			var claimed atomic.Bool
			frozen, thaw := context.WithCancel(t.Context())
			db := r.pausable(func(sent string) {
				if claimed.Load() && strings.Contains(sent, request) {
					_ = (*worker.Shard)(owned[i]).Lose("LEASE_LAPSED", "by the test")
					<-frozen.Done()
				}
			})
			require.NoError(t, shardsql.Tx(t.Context(), db, owned[i], func(*sql.Tx) error { return nil }))
			claimed.Store(true)
			err := shardsql.Tx(t.Context(), db, owned[i], func(tx *sql.Tx) error {
				if request == "rollback" {
					_, err := tx.Exec("SELECT 1")
					return errors.Join(err, assert.AnError)
				}
				return insert(tx, owned[i])
			})
			require.Eventually(t, func() bool { return db.Stats().InUse == 0 }, time.Minute, time.Millisecond)
			thaw()
			if request == "commit" {
				require.ErrorIs(t, err, shardsql.ErrCommitUnknown)
			} else {
				require.ErrorIs(t, err, shards.ErrNotOwner)
				require.Zero(t, r.number(fmt.Sprint("SELECT count(*) FROM writes WHERE token = ", owned[i].Token())), request)
			}
		}
	})
}

// The next user of a connection must not lose it because an earlier call has run out of time.
func TestAnOverdueCallClosesNoConnectionThatItHasReturned(t *testing.T) {
	each(t, []target{postgres15}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		db := r.pool(1)
		require.NoError(t, r.write(db, owned[0]))
		var aborter *sqlfence.Aborter
		var before, after int
		require.NoError(t, shardsql.Do(t.Context(), db, owned[0], func(ctx context.Context, tx *sql.Tx) error {
			aborter = sqlfence.AborterOf(ctx)
			return tx.QueryRowContext(ctx, "SELECT pg_backend_pid()").Scan(&before)
		}))
		aborter.Abort()
		require.NoError(t, db.QueryRow("SELECT pg_backend_pid()").Scan(&after))
		require.Equal(t, before, after)
	})
}

func TestCallReturnsWhileTheDriverBlocks(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		prefixes := []string{"SELECT table_name", "BEGIN", "INSERT INTO writes", "COMMIT", "ROLLBACK"}
		owned, _ := r.own("w", len(prefixes))
		for i, prefix := range prefixes {
			frozen, thaw := context.WithCancel(t.Context())
			db := r.intercepted(func(statement string, send func() error) error {
				if strings.HasPrefix(statement, prefix) {
					_ = (*worker.Shard)(owned[i]).Lose("LEASE_LAPSED", "by the test")
					<-frozen.Done()
				}
				return send()
			})
			err := shardsql.Tx(t.Context(), db, owned[i], func(tx *sql.Tx) error {
				if prefix == "ROLLBACK" {
					return assert.AnError
				}
				return insert(tx, owned[i])
			})
			thaw()
			require.Eventually(t, func() bool { return db.Stats().InUse == 0 }, time.Minute, time.Millisecond)
			if prefix == "COMMIT" {
				require.ErrorIs(t, err, shardsql.ErrCommitUnknown)
			} else {
				require.ErrorIs(t, err, shards.ErrNotOwner)
				require.Zero(t, r.number(fmt.Sprint("SELECT count(*) FROM writes WHERE token = ", owned[i].Token())), prefix)
			}
		}
	})
}

func adapted(db *sql.DB) *shardsql.Pool[*sql.Tx] {
	return shardsql.Adapt(db, func(ctx context.Context) (*sql.Tx, error) { return db.BeginTx(ctx, nil) }, func(tx *sql.Tx) *sql.Tx { return tx })
}

func TestTransactionThatTheCallerHasBegun(t *testing.T) {
	each(t, servers, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(1)
		db := r.pool(1)
		pool := adapted(db)
		write := func(_ context.Context, tx *sql.Tx) error { return insert(tx, owned[0]) }
		commit := func() error {
			tx, err := db.Begin()
			require.NoError(t, err)
			return pool.Commit(t.Context(), stale[0], tx, write)
		}
		require.ErrorContains(t, commit(), "call Claim")
		require.NoError(t, pool.Claim(t.Context(), stale[0]))
		require.NoError(t, commit())
		require.NoError(t, pool.Do(t.Context(), owned[0], write))
		require.ErrorIs(t, commit(), shards.ErrNotOwner)
		require.ErrorContains(t, pool.Do(t.Context(), owned[0], write, shardsql.Isolation(sql.LevelSerializable)), "Isolation")
		require.Equal(t, 2, r.writes())
		require.Zero(t, db.Stats().InUse)
	})
}

// A connection that returned to the pool without autocommit would silently lose the application's next write.
func TestConnectionsReturnToThePoolUnchanged(t *testing.T) {
	noAutocommit := target{name: "mysql without autocommit", kind: database.MySQL, parameters: "autocommit=0"}
	each(t, append([]target{noAutocommit}, targets...), func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		db := r.pool(1)
		query := map[string]string{
			"mysql": "SELECT CONCAT_WS(' ', @@autocommit, @@completion_type, @@wait_timeout, @@innodb_lock_wait_timeout, " +
				"@@character_set_results, RELEASE_ALL_LOCKS())",
			"postgresql": "SHOW idle_in_transaction_session_timeout",
			"sqlite":     "UPDATE writes SET token = 0; SELECT 1", // fails if the commit hook is still there
		}[r.dialect.Name]
		settings := func() (text string) {
			require.Eventually(t, func() bool { return db.QueryRow(query).Scan(&text) == nil }, time.Minute, time.Millisecond)
			return text
		}
		want := settings()
		for _, fn := range []func(context.Context, *sql.Tx) error{
			func(_ context.Context, tx *sql.Tx) error { return insert(tx, owned[0]) },
			func(context.Context, *sql.Tx) error { return assert.AnError },
			func(_ context.Context, tx *sql.Tx) error { return tx.Rollback() }, // as database/sql does after a cancellation
		} {
			_ = shardsql.Do(t.Context(), db, owned[0], fn)
			require.Equal(t, want, settings())
			_ = adapted(db).Do(t.Context(), owned[0], fn)
			require.Equal(t, want, settings())
		}
		require.Equal(t, map[bool]int{false: 2, true: 1}[r.isSQLite()], r.writes()) // SQLite refuses the adapter
	})
}

func TestEachDriversErrorsThatNeedARepairAreRecognized(t *testing.T) {
	each(t, targets, func(t *testing.T, r *rig) {
		dialect := map[string]sqlfence.Dialect{"mysql": sqlfence.MySQL, "postgresql": sqlfence.PostgreSQL, "sqlite": sqlfence.SQLite}[r.dialect.Name]
		db := r.pool(1)
		_, err := db.Exec("CREATE TABLE numbers (n int PRIMARY KEY)")
		require.NoError(t, err)
		for statement, want := range map[string]bool{
			"UPDATE numbers SET absent = 1": true, "DELETE FROM absent": true, "DELETE FROM": true, "INSERT INTO numbers VALUES (1), (1)": false,
		} {
			_, err := db.Exec(statement)
			require.Error(t, err)
			require.Equal(t, want, dialect.NeedsRepair(err), err)
		}
	})
}

func TestSQLiteSerializesTheTransactionsOfAShard(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		r.createAccounts()
		owned, _ := r.own("w", 1)
		db := r.pool(4)
		var writers sync.WaitGroup
		for range 100 {
			writers.Go(func() {
				assert.NoError(t, shardsql.Tx(t.Context(), db, owned[0], func(tx *sql.Tx) error {
					var n int
					err := tx.QueryRow("SELECT max(n) FROM accounts").Scan(&n)
					return errors.Join(err, statements(fmt.Sprint("UPDATE accounts SET n = ", n+1)).in(r, tx))
				}))
			})
		}
		writers.Wait()
		require.Equal(t, 100, r.number("SELECT max(n) FROM accounts"))
	})
}
