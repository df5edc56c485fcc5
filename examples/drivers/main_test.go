//go:build full

package main

import (
	"context"
	"database/sql"
	"os"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
	"github.com/weir-project/weir/shards/shardstest"
)

// Each worker has a pool of one connection, except that of the example for GORM.
func TestArchivers(t *testing.T) {
	example := func(useGORM bool) func(*testing.T, string) shards.Handler {
		return func(t *testing.T, url string) shards.Handler {
			if !useGORM {
				url += "&pool_max_conns=1"
			}
			handler, err := newHandler(t.Context(), url, useGORM)
			require.NoError(t, err)
			return handler
		}
	}
	for name, open := range map[string]func(*testing.T, string) shards.Handler{
		"pgx": example(false), "gorm": example(true),
		"gorm with prepared statements": on(openWrapped, preparedGORM),
		"sqlx":                          on(openWrapped, sqlxArchiver),
		"sqlc":                          on(openWrapped, sqlcArchiver),
	} {
		t.Run(name, func(t *testing.T) { checkArchiver(t, open) })
	}
}

func on(open func(*testing.T, string) *sqlx.DB, archiver func(*testing.T, *sqlx.DB) shards.Handler) func(*testing.T, string) shards.Handler {
	return func(t *testing.T, url string) shards.Handler { return archiver(t, open(t, url)) }
}

func openWrapped(t *testing.T, url string) *sqlx.DB {
	db, err := shardpgx.Open(url)
	require.NoError(t, err)
	db.SetMaxOpenConns(1)
	t.Cleanup(func() { _ = db.Close() })
	return sqlx.NewDb(db, "pgx")
}

func preparedGORM(t *testing.T, db *sqlx.DB) shards.Handler {
	orm, err := gorm.Open(postgres.New(postgres.Config{Conn: db.DB}), &gorm.Config{PrepareStmt: true})
	require.NoError(t, err)
	pool, err := fenceGORM(orm)
	require.NoError(t, err)
	return gormArchiver(pool)
}

func sqlxArchiver(_ *testing.T, db *sqlx.DB) shards.Handler {
	pool := shardsql.Adapt(db.DB,
		func(ctx context.Context) (*sqlx.Tx, error) { return db.BeginTxx(ctx, nil) },
		func(tx *sqlx.Tx) *sql.Tx { return tx.Tx })
	return func(ctx context.Context, s *shards.Shard) error {
		return pool.Poll(ctx, s, func(ctx context.Context, tx *sqlx.Tx) (int, error) {
			var orders []order
			if err := tx.SelectContext(ctx, &orders, "DELETE FROM orders WHERE shard = $1 RETURNING id, item", s.Name()); err != nil || len(orders) == 0 {
				return 0, err
			}
			_, err := tx.NamedExecContext(ctx, "INSERT INTO archive (id, item) VALUES (:id, :item)", orders)
			return len(orders), err
		})
	}
}

func checkArchiver(t *testing.T, open func(*testing.T, string) shards.Handler) {
	url := database.New(t, database.PostgreSQL).URL()
	db := openWrapped(t, url)
	schema, err := os.ReadFile("schema.sql")
	require.NoError(t, err)
	db.MustExec(string(schema))
	addOrders := func() { db.MustExec("INSERT INTO orders (item) SELECT 'x' FROM generate_series(1, 1000)") }
	await := func(condition string) {
		require.Eventually(t, func() (met bool) { return db.Get(&met, condition) == nil && met }, time.Minute, 10*time.Millisecond, condition)
	}

	cluster := shardstest.New(t)
	config := shards.Config{Group: "archive", Count: 4, Lease: 30 * time.Second}
	addOrders()
	first := cluster.Start(config, open(t, url))
	await("SELECT count(*) > 0 FROM archive")
	second, ended := open(t, url), make(chan error, 100)
	cluster.Start(config, func(ctx context.Context, s *shards.Shard) error {
		err := second(ctx, s)
		ended <- err
		return err
	})
	require.NoError(t, first.Stop())
	addOrders()
	await("SELECT count(*) = 2000 AND count(DISTINCT id) = 2000 FROM archive")

	db.MustExec("UPDATE weir_shard_fence SET epoch = epoch + 1000 WHERE table_name = 'archive/0'") // as a successor would
	addOrders()
	require.Eventually(t, func() bool { return len(ended) > 0 }, time.Minute, 10*time.Millisecond)
	require.ErrorIs(t, <-ended, shards.ErrNotOwner)
	await("SELECT count(*) = 250 AND max(shard) = 0 FROM orders")
}
