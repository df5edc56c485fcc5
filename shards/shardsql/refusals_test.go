//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/multitracer"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

func mustNotRun[T any](t *testing.T) func(context.Context, T) error {
	return func(context.Context, T) error {
		t.Error("the function was called")
		return nil
	}
}

func TestAnOrdinaryConnectionIsRefusedWithTheLineToWrite(t *testing.T) {
	each(t, servers, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		plain, err := sql.Open(r.address())
		require.NoError(t, err)
		defer func() { _ = plain.Close() }()
		want := "SHARD_CONNECTION_UNSUPPORTED: .* write " + map[bool]string{true: "shardmysql", false: "shardpgx"}[r.isMySQL()] + `\.Open\(`
		require.Regexp(t, want, shardsql.Do(t.Context(), plain, owned[0], mustNotRun[*sql.Tx](t)))
		mixed := shardsql.Adapt(r.db, func(ctx context.Context) (*sql.Tx, error) { return plain.BeginTx(ctx, nil) }, func(tx *sql.Tx) *sql.Tx { return tx })
		require.Regexp(t, want, mixed.Do(t.Context(), owned[0], mustNotRun[*sql.Tx](t)))
		require.Zero(t, plain.Stats().InUse)
		if r.isMySQL() {
			return
		}

		native, err := pgxpool.New(t.Context(), r.at.URL()+r.parameters)
		require.NoError(t, err)
		defer native.Close()
		require.Regexp(t, want, shardsql.Pgx(r.db, native.Begin).Do(t.Context(), owned[0], mustNotRun[pgx.Tx](t)))
		for _, replace := range []func(*pgx.ConnConfig){
			func(c *pgx.ConnConfig) { c.Tracer = multitracer.New() },
			func(c *pgx.ConnConfig) { c.AfterConnect = nil },
		} {
			config := native.Config().ConnConfig
			shardpgx.Configure(config)
			replace(config)
			db := stdlib.OpenDB(*config)
			require.Regexp(t, want, shardsql.Do(t.Context(), db, owned[0], mustNotRun[*sql.Tx](t)))
			require.NoError(t, db.Close())
		}
	})
}

// disguised gives the connections of SQLite the methods of another driver.
type disguised struct {
	connector
	as func(driver.Conn) driver.Conn
}

func (d disguised) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := d.connect(ctx)
	return d.as(inner), err
}

// likeMattn has the hook of mattn/go-sqlite3, which needs cgo.
type likeMattn struct {
	fullConn
	registered *int
}

func (c *likeMattn) RegisterCommitHook(hook func() int) {
	*c.registered++
	c.fullConn.(sqlite.HookRegisterer).RegisterCommitHook(func() int32 { return int32(hook()) })
}

func TestSQLiteIsFencedOnlyWithItsCommitHook(t *testing.T) {
	each(t, []target{sqliteFile}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 1)
		open := func(as func(driver.Conn) driver.Conn) *sql.DB {
			db := sql.OpenDB(disguised{connector{rig: r}, as})
			t.Cleanup(func() { _ = db.Close() })
			return db
		}
		hookless := open(func(c driver.Conn) driver.Conn { return struct{ fullConn }{c.(fullConn)} })
		require.Regexp(t, "SHARD_CONNECTION_UNSUPPORTED.*modernc", shardsql.Do(t.Context(), hookless, owned[0], mustNotRun[*sql.Tx](t)))
		require.Regexp(t, "SHARD_CONNECTION_UNSUPPORTED.*shardsql.Do", adapted(r.db).Do(t.Context(), owned[0], mustNotRun[*sql.Tx](t)))

		var registered int
		db := open(func(c driver.Conn) driver.Conn { return &likeMattn{c.(fullConn), &registered} })
		for _, end := range []string{"COMMIT", "ROLLBACK"} {
			require.Error(t, r.once(db, owned[0], statements(writeRow, end, writeRow)))
		}
		require.Zero(t, r.writes())
		require.NoError(t, errors.Join(r.write(db, owned[0]), errorOf(db.Exec("INSERT INTO writes VALUES (0)"))))
		require.Equal(t, []int{2, 1}, []int{r.writes(), registered})
	})
}

func severalStatements(list ...target) (all []target) {
	for _, on := range list {
		on.parameters += "&multiStatements=true"
		all = append(all, on)
	}
	return all
}

func TestMySQLGetsOnlyStatementsThatKeepTheTransaction(t *testing.T) {
	each(t, severalStatements(mysql8, mariadb), func(t *testing.T, r *rig) {
		r.createAccounts()
		owned, _ := r.own("w", 1)
		db := r.pool(1)
		for _, statement := range []string{
			"TRUNCATE ballast", "CALL begin_again()", "DO 1", "SELECT 1; DROP TABLE ballast", "SET autocommit = 1", "ANALYZE TABLE ballast",
		} {
			err := shardsql.Do(t.Context(), db, owned[0], func(_ context.Context, tx *sql.Tx) error {
				_ = statements("INSERT INTO writes VALUES (1)", statement).in(r, tx)
				return nil
			})
			require.Regexp(t, `SHARD_STATEMENT_REFUSED.*shardsql\.XA\(\)`, err, statement)
		}
		for _, statement := range []string{
			"SET @a = 1, SESSION sql_mode = DEFAULT, foreign_key_checks = 1", "SET NAMES utf8mb4", "SAVEPOINT a; ROLLBACK TO a; RELEASE SAVEPOINT a",
			"CREATE TEMPORARY TABLE scratch AS SELECT 1 AS n; DROP TEMPORARY TABLE scratch", "EXPLAIN SELECT 1", "DESCRIBE writes", "SHOW TABLES",
			"GET DIAGNOSTICS @n = NUMBER",
		} {
			require.ErrorIs(t, r.once(db, owned[0], func(r *rig, tx fencedTx) error {
				assert.NoError(t, statements(writeRow, statement, writeRow)(r, tx))
				return assert.AnError
			}), assert.AnError)
		}
		require.Zero(t, r.writes())
	})
}

func TestMySQLKeepsTheWarningsAndTheTransactionAfterAnOrdinaryError(t *testing.T) {
	mysql.RegisterReaderHandler("accounts", func() io.Reader { return strings.NewReader("1\t0\n3\t0\n") })
	for _, on := range []target{mysql8, mariadb, mysql8.withXA(), mariadb.withXA()} {
		t.Run(on.name, func(t *testing.T) {
			t.Parallel()
			r := newRigFor(t, on, fenceCase{serverFlag: "--local-infile=ON"})
			owned, _ := r.own("w", 1)
			require.NoError(t, shardsql.Do(t.Context(), r.pool(1), owned[0], func(_ context.Context, tx *sql.Tx) error {
				assert.NoError(t, insert(tx, owned[0]))
				for statement, want := range map[string]int{
					"LOAD DATA LOCAL INFILE 'Reader::accounts' INTO TABLE accounts": 1062, duplicate: 1062, "SELECT missing": 1054,
					"INSERT INTO accounts (n) VALUES (1)": 1364, "UPDATE accounts SET n = 'x' WHERE id = 1": 1366,
				} {
					var code int
					_, _ = tx.Exec(statement)
					assert.NoError(t, tx.QueryRow("SHOW WARNINGS").Scan(new(string), &code, new(string)))
					assert.Equal(t, want, code, statement)
				}
				assert.Regexp(t, "1205|3572", whileLocked("SELECT 1 FROM accounts WHERE id = 2 FOR UPDATE NOWAIT").in(r, tx))
				return insert(tx, owned[0])
			}, r.options()...))
			require.Equal(t, 2, r.writes())
		})
	}
}

// MariaDB would load the empty table in bulk, and undo the first row too.
func TestAnIgnoredErrorUndoesOnlyItsStatementAlthoughTheSessionHasNoChecks(t *testing.T) {
	unchecked := mariadb
	unchecked.parameters = "unique_checks=0&foreign_key_checks=0"
	each(t, []target{unchecked, unchecked.withXA()}, func(t *testing.T, r *rig) {
		r.exec("CREATE TABLE loaded (id INT PRIMARY KEY)")
		owned, _ := r.own("w", 1)
		db := r.pool(1)
		require.NoError(t, shardsql.Do(t.Context(), db, owned[0], func(_ context.Context, tx *sql.Tx) error {
			assert.NoError(t, errorOf(tx.Exec("INSERT INTO loaded VALUES (1)")))
			assert.ErrorContains(t, errorOf(tx.Exec("INSERT INTO loaded VALUES (2), (1)")), "1062")
			return nil
		}, r.options()...))
		require.Equal(t, 1, r.number("SELECT count(*) FROM loaded"))
		var checks bool
		require.NoError(t, db.QueryRow("SELECT @@unique_checks").Scan(&checks))
		require.False(t, checks)
	})
}

func TestXARunsProceduresAndCommitsAllOrNothing(t *testing.T) {
	each(t, []target{mysql8, mariadb}, func(t *testing.T, r *rig) {
		r.createAccounts()
		r.exec("CREATE PROCEDURE put() INSERT INTO writes VALUES (0)")
		r.exec("CREATE PROCEDURE escapes() BEGIN COMMIT; INSERT INTO writes VALUES (0); END")
		r.exec("CREATE PROCEDURE sets() BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; SET autocommit = 1; END")
		owned, _ := r.own("w", 1)
		db, s, xa := r.pool(1), owned[0], shardsql.XA()
		fail := func(*rig, fencedTx) error { return assert.AnError }

		require.ErrorContains(t, r.once(db, s, statements(writeRow, "CALL escapes()"), xa), "1399")
		require.ErrorContains(t, r.once(db, s, statements("CALL escapes()"), xa, shardsql.ReadOnly()), "1399")
		require.ErrorContains(t, r.once(db, s, statements("CALL put()"), xa, shardsql.ReadOnly()), "25006")
		require.ErrorContains(t, r.once(db, s, statements("CALL escapes()"), shardsql.ReadOnly()), "SHARD_STATEMENT_REFUSED")
		_ = r.once(db, s, statements("CALL sets()"), xa) // the next transaction finds the session as this one has left it
		require.ErrorIs(t, r.once(db, s, sequence(statements(writeRow), fail)), assert.AnError)
		require.Zero(t, r.writes())

		for level, want := range map[sql.IsolationLevel]int{sql.LevelReadCommitted: 1, sql.LevelRepeatableRead: 0} {
			pool := adapted(db)
			tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: level})
			require.NoError(t, err)
			var before, after int
			require.NoError(t, pool.Commit(t.Context(), s, tx, func(_ context.Context, tx *sql.Tx) error {
				const count = "SELECT count(*) FROM writes"
				return errors.Join(tx.QueryRow(count).Scan(&before), r.write(r.db, s), tx.QueryRow(count).Scan(&after), errorOf(tx.Exec("CALL put()")))
			}, xa))
			require.Equal(t, want, after-before, level)
		}
		tx, err := db.Begin()
		require.NoError(t, errors.Join(err, insert(tx, s)))
		require.ErrorContains(t, adapted(db).Commit(t.Context(), s, tx, mustNotRun[*sql.Tx](t), xa), "sent before")
		require.Equal(t, 4, r.writes())

		// There are more sessions than slots, so some find theirs taken after XA START.
		many := r.pool(24)
		var writers sync.WaitGroup
		for range 200 {
			writers.Go(func() { assert.NoError(t, r.once(many, s, statements("CALL put()"), xa)) })
		}
		writers.Wait()
		require.Equal(t, 204, r.writes())
	})
}

func TestXANoticesARollbackThatAProcedureHides(t *testing.T) {
	for _, on := range []target{mysql8, mariadb} {
		t.Run(on.name, func(t *testing.T) {
			t.Parallel()
			r := newRigFor(t, on, fenceCase{serverFlag: "--innodb-rollback-on-timeout"})
			r.exec("CREATE PROCEDURE hides() BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; " + lockSecond + "; " +
				"INSERT INTO writes VALUES (0); END")
			owned, _ := r.own("w", 1)
			events := map[string]event{
				"deadlock": func(r *rig, tx fencedTx) error {
					other := r.rival()
					_ = tx.exec(lockFirst)
					done := async(func() error { return errors.Join(statements(lockFirst).in(r, other), other.Rollback()) })
					return errors.Join(tx.exec("CALL hides()"), <-done)
				},
				"timeout": sequence(statements("SET innodb_lock_wait_timeout = 1"), whileLocked("CALL hides()")),
			}
			if on.kind == mariadb.kind {
				events["snapshot"] = func(r *rig, tx fencedTx) error {
					_ = statements("SET innodb_snapshot_isolation = ON", "SELECT count(*) FROM accounts")(r, tx)
					r.exec(lockSecond)
					return tx.exec("CALL hides()")
				}
			}
			for name, e := range events {
				err := r.once(r.pool(1), owned[0], sequence(statements(writeRow), e), shardsql.XA())
				require.ErrorIs(t, err, shardsql.ErrRolledBack, name)
				require.Zero(t, r.writes(), name)
			}
		})
	}
}

func TestAClaimEndsWhateverItsQueriesReturn(t *testing.T) {
	limited := mariadb
	limited.parameters = "sql_select_limit=1"
	each(t, []target{limited, sqliteFile}, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 2)
		db := r.pool(1)
		require.NoError(t, r.write(db, owned[0]))
		if r.isSQLite() {
			r.exec("CREATE TRIGGER drops BEFORE INSERT ON weir_shard_fence BEGIN SELECT RAISE(IGNORE); END")
			require.Regexp(t, "SHARD_FENCE_UNAVAILABLE.*triggers", r.write(db, owned[1]))
			return
		}
		var limit int
		require.NoError(t, db.QueryRow("SELECT @@sql_select_limit").Scan(&limit))
		require.Equal(t, 1, limit)
	})
}
