//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

var (
	wrappedPostgres = []target{postgres15, pooled}
	wrappedMySQL    = []target{mysql8, mariadb}
	wrappedServers  = append(wrappedPostgres, wrappedMySQL...)
)

// once runs an event in a transaction that is not retried.
func (r *rig) once(db *sql.DB, s *shards.Shard, e event, options ...shardsql.Option) error {
	fn := func(_ context.Context, tx *sql.Tx) error { return e(r, r.standardTx(tx, s)) }
	return shardsql.Do(r.t.Context(), db, s, fn, append(options, shardsql.RetryFor(0), shardsql.IdleTimeout(0))...)
}

// The count is the lowest of many, because a connection needs more requests after it has been idle.
func TestWrappedConnectionsAddNoRoundTrip(t *testing.T) {
	each(t, wrappedServers, func(t *testing.T, r *rig) {
		r.createAccounts()
		owned, _ := r.own("w", 2)
		var requests atomic.Int64
		count := func(string) { requests.Add(1) }
		db := r.pausable(count)
		want, runs := int64(3), []transactor{
			func(s *shards.Shard, _ func(fencedTx)) error { return r.once(db, s, calls("query")) },
			adapter.open(r, count),
		}
		if r.isPostgres() {
			want, runs = 2, append(runs, nativePgx.open(r, count))
		}
		for _, run := range runs {
			fewest := int64(1000)
			for i := range 50 {
				requests.Store(0)
				require.NoError(t, run(owned[i%2], func(tx fencedTx) { assert.NoError(t, tx.call("query")) }))
				fewest = min(fewest, requests.Load())
			}
			require.Equal(t, want, fewest)
		}
	})
}

func TestAFailedHoldDecidesWhateverTheFunctionDoes(t *testing.T) {
	each(t, wrappedServers, func(t *testing.T, r *rig) {
		hide := func(_ *rig, tx fencedTx) error { return fmt.Errorf("%t", tx.call("argument") == nil) }
		events := []event{statements(), calls("argument"), statements(writeRow), hide}
		stale, owned := r.twoOwners(len(events))
		db := r.pool(1)
		for i, e := range events {
			require.NoError(t, r.once(db, stale[i], calls("argument")))
			require.NoError(t, r.write(db, owned[i]))
			require.ErrorIs(t, r.once(db, stale[i], e), shards.ErrNotOwner)
		}
		require.Equal(t, 2*len(events), r.writes())
	})
}

func TestAFunctionThatEndsItsTransactionIsToldSoAndNotRetried(t *testing.T) {
	each(t, wrappedServers, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		db := r.pool(1)
		ends := []func(*sql.Tx) error{(*sql.Tx).Commit, func(tx *sql.Tx) error { return errorOf(tx.Exec("COMMIT")) }}
		if r.pooler == 0 {
			prepared, err := db.Prepare("COMMIT")
			require.NoError(t, err)
			ends = append([]func(*sql.Tx) error{func(tx *sql.Tx) error { return errorOf(tx.Stmt(prepared).Exec()) }}, ends...)
		}
		for _, options := range [][]shardsql.Option{nil, {shardsql.ReadOnly()}} {
			for _, end := range ends {
				attempts := 0
				err := shardsql.Do(t.Context(), db, owned[0], func(_ context.Context, tx *sql.Tx) error {
					attempts++
					assert.Equal(t, options == nil, insert(tx, owned[0]) == nil)
					assert.ErrorContains(t, end(tx), "SHARD_TX_ENDED") //nolint:testifylint // not the test's goroutine
					return insert(tx, owned[0])
				}, options...)
				require.ErrorContains(t, err, "SHARD_TX_ENDED")
				require.Equal(t, 1, attempts)
			}
			require.NoError(t, r.once(db, owned[0], statements("SELECT 1"), options...))
		}
		require.Zero(t, r.writes())
	})
}

func TestAWrappedTransactionKeepsItsOptionsAndEarlierStatements(t *testing.T) {
	each(t, wrappedServers, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		db := r.pool(1)
		for level, want := range map[sql.IsolationLevel]int{sql.LevelReadCommitted: 1, sql.LevelRepeatableRead: 0} {
			var before, after int
			require.NoError(t, shardsql.Do(t.Context(), db, owned[0], func(_ context.Context, tx *sql.Tx) error {
				const count = "SELECT count(*) FROM writes"
				return errors.Join(tx.QueryRow(count).Scan(&before), r.write(r.db, owned[0]), tx.QueryRow(count).Scan(&after))
			}, shardsql.Isolation(level)))
			require.Equal(t, want, after-before, level)
		}
		eager := shardsql.Adapt(db, func(ctx context.Context) (*sql.Tx, error) {
			tx, err := db.BeginTx(ctx, nil)
			return tx, errors.Join(err, errorOf(tx.ExecContext(ctx, "DELETE FROM writes")))
		}, func(tx *sql.Tx) *sql.Tx { return tx })
		require.ErrorIs(t, eager.Do(t.Context(), owned[0], func(context.Context, *sql.Tx) error { return assert.AnError }), assert.AnError)
		require.Equal(t, 2, r.writes())
	})
}

// Without a transaction, the statement would commit by itself.
func TestNoRequestRunsAfterAPostponedBeginHasFailed(t *testing.T) {
	each(t, wrappedPostgres[1:], func(t *testing.T, r *rig) { // in this mode, pgx does not prepare the hold first
		owned, _ := r.own("w", 1)
		r.at.Port = r.serverPort
		native := r.nativePool(r.at.URL())
		pool := shardsql.Pgx(stdlib.OpenDBFromPool(native), func(ctx context.Context) (pgx.Tx, error) {
			return native.BeginTx(ctx, pgx.TxOptions{BeginQuery: "begin nonsense"})
		})
		const write = "INSERT INTO writes VALUES (1)"
		pipeline := func(writes, syncs int) func(context.Context, pgx.Tx) error {
			return func(ctx context.Context, tx pgx.Tx) error {
				p := tx.Conn().PgConn().StartPipeline(ctx)
				for range writes {
					for range syncs {
						p.SendQueryParams(write, nil, nil, nil, nil)
						p.SendPipelineSync()
					}
					_ = p.Flush()
				}
				time.Sleep(50 * time.Millisecond) // for the server to run what it has received
				return p.Close()
			}
		}
		simple := func(ctx context.Context, tx pgx.Tx) error { return errorOf(tx.Exec(ctx, write)) }
		for _, fn := range []func(context.Context, pgx.Tx) error{simple, pipeline(1, 1), pipeline(1, 2), pipeline(2, 1)} {
			require.ErrorContains(t, pool.Do(t.Context(), owned[0], fn), "42601")
			require.Zero(t, r.writes())
		}
	})
}

func TestAWrappedConnectionIsStillOneOfPgx(t *testing.T) {
	each(t, wrappedPostgres[:1], func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		db := r.pool(1)
		require.NoError(t, r.once(db, owned[0], statements("LISTEN events", "SET standard_conforming_strings = off")))
		payload := strings.Repeat("x", 7000)
		require.NoError(t, shardsql.Tx(t.Context(), db, owned[0], func(tx *sql.Tx) error {
			r.exec("NOTIFY events, '" + payload + "'")
			time.Sleep(50 * time.Millisecond) // so that it precedes the result of the hold
			return errorOf(tx.Exec(`SELECT '\'; COMMIT'`))
		}))
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		require.NoError(t, conn.Raw(func(raw any) error {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			notification, err := raw.(*stdlib.Conn).Conn().WaitForNotification(ctx)
			require.NoError(t, err)
			require.Equal(t, payload, notification.Payload)
			return nil
		}))
		require.NoError(t, conn.Close())
	})
}

func TestAMySQLSessionKeepsTheFenceToItself(t *testing.T) {
	each(t, wrappedMySQL, func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(3)
		db := r.pool(1)
		const write = "INSERT INTO writes VALUES (0)"
		prepared, err := db.Prepare(write)
		require.NoError(t, err)
		fail := func(*rig, fencedTx) error { return assert.AnError }
		for name, outside := range map[string]func(){
			"statement": func() { _, _ = db.Exec(write) },
			"prepared":  func() { _, _ = prepared.Exec() },
			"transaction": func() {
				tx, _ := db.Begin()
				_ = errors.Join(insert(tx, stale[0]), tx.Commit())
			},
			"open transaction, which BEGIN would commit": func() { _ = errors.Join(errorOf(db.Exec("BEGIN")), errorOf(db.Exec(write))) },
			"raw connection": func() {
				conn, _ := db.Conn(t.Context())
				_ = errors.Join(conn.Raw(func(raw any) error { return errorOf(raw.(driver.Execer).Exec(write, nil)) }), conn.Close()) //nolint:staticcheck // as the driver's manual does
			},
		} {
			before := r.writes()
			require.NoError(t, r.write(db, stale[0]))
			outside()
			require.Error(t, r.once(db, stale[0], sequence(statements(write), fail)))
			require.Equal(t, before+2, r.writes(), name)
		}

		// A session that goes straight from one shard to the next has only the lock of the second, and an idle one has none.
		require.NoError(t, errors.Join(r.write(db, stale[1]), r.write(db, stale[2]), r.write(db, stale[0])))
		_, resume := r.pauseIn(stale[1], func(fn func(*sql.Tx) error) error { return shardsql.Tx(t.Context(), db, stale[1], fn) })
		require.NoError(t, r.write(r.db, owned[0]))
		require.NoError(t, resume())
		require.Eventually(t, func() bool {
			return r.number(fmt.Sprintf("SELECT IS_FREE_LOCK(SHA2(CONCAT(DATABASE(), '/g/1/%d'), 256))", stale[1].Token())) == 1
		}, 10*time.Second, time.Millisecond)
		require.NoError(t, r.write(db, stale[1]))
		_, resume = r.pauseIn(stale[2], func(fn func(*sql.Tx) error) error { return shardsql.Tx(t.Context(), db, stale[2], fn) })
		require.NoError(t, r.write(r.db, owned[2]))
		require.Error(t, resume())
	})
}

// With autocommit still off, the application's next write would never commit.
func TestAMySQLSessionWhoseSettingsCannotBeRestoredIsClosed(t *testing.T) {
	each(t, wrappedMySQL[1:], func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		db := r.pool(1)
		require.NoError(t, r.once(db, owned[0], statements("SET @weir_timeout = 'no number'")))
		_, err := db.Exec("INSERT INTO writes VALUES (1)")
		require.NoError(t, err)
		require.Equal(t, 1, r.writes())
	})
}

func TestAWrappedConnectionSeesADeadlockAmongTheRows(t *testing.T) {
	each(t, wrappedMySQL, func(t *testing.T, r *rig) {
		r.createAccounts()
		owned, _ := r.own("w", 1)
		for _, reads := range []bool{true, false} {
			other := r.rival()
			require.ErrorIs(t, shardsql.Tx(t.Context(), r.pool(1), owned[0], func(tx *sql.Tx) error {
				_ = statements(lockFirst).in(r, tx)
				done := async(func() error { return errors.Join(statements(lockFirst).in(r, other), other.Rollback()) })
				rows, err := tx.Query("SELECT REPEAT('x', 100000) FROM accounts FOR UPDATE")
				if err != nil {
					return err
				}
				for more := reads; more; {
					more = rows.Next()
				}
				assert.Regexp(t, "1213", errors.Join(rows.Err(), rows.Close(), <-done))
				return nil
			}), shardsql.ErrRolledBack)
		}
	})
}

func TestMoreWrappedTransactionsThanSlotsShareAShardWithOthers(t *testing.T) {
	each(t, wrappedMySQL, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 2)
		pools := []*sql.DB{r.pool(2), r.pool(24)}
		var writers sync.WaitGroup
		for i := range 400 {
			writers.Go(func() {
				assert.NoError(t, shardsql.Tx(t.Context(), pools[min(i%8, 1)], owned[min(i%7, 1)], func(tx *sql.Tx) error {
					return errorOf(tx.Exec(fmt.Sprintf(`INSERT INTO writes
						WITH RECURSIVE slots (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM slots WHERE n < 15)
						SELECT n FROM slots, (SELECT SHA2(CONCAT(DATABASE(), '/g/%d/%d'), 256) AS name) AS plain
						WHERE IS_USED_LOCK(IF(n = 0, name, CONCAT(LEFT(name, 60), '/', n))) = CONNECTION_ID()`, min(i%7, 1), owned[min(i%7, 1)].Token())))
				}))
			})
		}
		writers.Wait()
		require.Equal(t, 400, r.writes(), "each has had exactly one slot")
	})
}

// The table's transactions each enter the session anew. Here each follows its predecessor at once, and so uses the other hold.
func TestABusyMySQLConnectionChecksEverything(t *testing.T) {
	for _, on := range wrappedMySQL {
		t.Run(on.name, func(t *testing.T) {
			t.Parallel()
			r := newRigFor(t, on.withIsolation("read committed"), ownServerFor(on))
			changes := []string{"epoch = epoch + 1", "claim = 1", "cluster = 'other'"}
			owned, _ := r.own("w", len(changes)+1)
			busy := owned[len(changes)]
			require.NoError(t, r.write(r.db, busy))
			db := r.as("worker").pool(1)
			during := func(s *shards.Shard, action func()) error {
				require.NoError(t, errors.Join(r.write(db, s), r.write(db, busy)))
				require.NoError(t, shardsql.Tx(t.Context(), db, busy, func(*sql.Tx) error {
					action()
					return nil
				}))
				return shardsql.Tx(t.Context(), db, s, nothing)
			}
			for i, change := range changes {
				require.ErrorIs(t, during(owned[i], func() {
					r.exec(fmt.Sprintf("UPDATE weir_shard_fence SET %s WHERE table_name = 'g/%d' AND start_key = ''", change, i))
					_, err := r.db.Exec("SELECT 1 FROM weir_shard_fence FOR UPDATE NOWAIT")
					assert.Regexp(t, "1205|3572", err)
				}), shards.ErrNotOwner)
			}
			require.ErrorContains(t, during(busy, func() { r.setReadOnly("on") }), "read-only")
		})
	}
}

// That hold does not raise, so no statement may travel behind it.
func TestAWrappedConnectionWaitsForTheHoldWithoutTheFunctions(t *testing.T) {
	each(t, wrappedPostgres[:1], func(t *testing.T, r *rig) {
		stale, owned := r.twoOwners(2)
		require.NoError(t, r.write(r.db, owned[1]))
		r.exec("DROP FUNCTION weir_shard_hold_v2")
		db := r.as("limited").pool(1)
		require.NoError(t, errors.Join(r.once(db, stale[0], calls("argument")), r.write(db, owned[0])))
		require.ErrorIs(t, r.once(db, stale[0], calls("argument")), shards.ErrNotOwner)
		require.Equal(t, 3, r.writes())
	})
}

func TestAWrappedCommitIsUnknownOnlyIfItWasSent(t *testing.T) {
	each(t, wrappedServers, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		var armed atomic.Bool
		db := r.pausable(func(string) {
			if armed.Swap(false) {
				runtime.Goexit() // the relay closes the connection
			}
		})
		require.ErrorIs(t, shardsql.Do(t.Context(), db, owned[0], func(_ context.Context, tx *sql.Tx) error {
			defer armed.Store(true)
			return insert(tx, owned[0])
		}, shardsql.RetryFor(time.Second)), shardsql.ErrCommitUnknown)
		require.ErrorIs(t, shardsql.Tx(t.Context(), db, owned[0], func(tx *sql.Tx) error {
			err := insert(tx, owned[0])
			armed.Store(true)
			_ = insert(tx, owned[0])
			return err
		}), shardsql.ErrRolledBack)
	})
}
