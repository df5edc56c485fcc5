//go:build full

package main

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"testing"

	"github.com/XSAM/otelsql"
	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardmysql"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
	"github.com/weir-project/weir/shards/shardstest"
)

// sqlcArchiver makes the calls of the code that sqlc generates with emit_prepared_queries: it prepares a named query on the pool, and
// binds it to each transaction.
func sqlcArchiver(t *testing.T, db *sqlx.DB) shards.Handler {
	prepared, err := db.PrepareContext(t.Context(), `-- name: Archive :execrows
WITH taken AS (DELETE FROM orders WHERE shard = $1 RETURNING id, item) INSERT INTO archive (id, item) SELECT id, item FROM taken
`)
	require.NoError(t, err)
	return func(ctx context.Context, s *shards.Shard) error {
		return shardsql.Poll(ctx, db.DB, s, func(ctx context.Context, tx *sql.Tx) (int, error) {
			result, err := tx.StmtContext(ctx, prepared).ExecContext(ctx, s.Name())
			if err != nil {
				return 0, err
			}
			rows, err := result.RowsAffected()
			return int(rows), err
		})
	}
}

func TestTheFenceWorksBehindOtelsql(t *testing.T) {
	for name, open := range map[string]func(*testing.T) *sql.DB{
		"postgresql": func(t *testing.T) *sql.DB {
			config, err := pgx.ParseConfig(database.New(t, database.PostgreSQL).URL())
			require.NoError(t, err)
			shardpgx.Configure(config)
			return otelsql.OpenDB(stdlib.GetConnector(*config))
		},
		"mariadb": func(t *testing.T) *sql.DB {
			at, config := database.New(t, database.MariaDB), mysql.NewConfig()
			config.User, config.Net, config.Addr, config.DBName = at.User, "tcp", at.Address(), at.Name
			connector, err := shardmysql.NewConnector(config)
			require.NoError(t, err)
			return otelsql.OpenDB(connector)
		},
		"sqlite": func(t *testing.T) *sql.DB {
			db, err := otelsql.Open("sqlite", filepath.Join(t.TempDir(), "db"))
			require.NoError(t, err)
			return db
		},
	} {
		t.Run(name, func(t *testing.T) {
			db := sqlx.NewDb(open(t), "")
			t.Cleanup(func() { _ = db.Close() })
			db.MustExec("CREATE TABLE writes (n INT)")
			owned := make(chan *shards.Shard, 10)
			shardstest.New(t).Start(shards.Config{Group: "g", Count: 1}, func(ctx context.Context, s *shards.Shard) error {
				owned <- s
				<-ctx.Done()
				return nil
			})
			s := <-owned
			do := func(statements ...string) error {
				return shardsql.Do(t.Context(), db.DB, s, func(ctx context.Context, tx *sql.Tx) (all error) {
					for _, statement := range statements {
						_, err := tx.ExecContext(ctx, statement)
						all = errors.Join(all, err)
					}
					return all
				})
			}
			const write = "INSERT INTO writes VALUES (1)"
			require.NoError(t, do(write))
			require.Error(t, do(write, "COMMIT", write))
			db.MustExec("UPDATE weir_shard_fence SET epoch = epoch + 1000") // as a successor would
			require.ErrorIs(t, do(write), shards.ErrNotOwner)
			var writes int
			require.NoError(t, db.Get(&writes, "SELECT count(*) FROM writes"))
			require.Equal(t, 1, writes)
		})
	}
}
