//go:build full

package hotpath

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
	"github.com/weir-project/weir/shards/shardstest"
)

const rows = 1000

func BenchmarkPostgreSQL(b *testing.B) {
	at := start(b, database.PostgreSQL)
	postgres := store{name: "PostgreSQL", driver: "pgx", address: at.URL(), url: at.URL(), parameter: "$1", python: "psycopg2"}
	postgres.measure(b)
}

func BenchmarkPgBouncer(b *testing.B) {
	at := start(b, database.PostgreSQL)
	at.Port = process.PgBouncer(b, at.Port, at.User, "pool_mode = transaction", "log_connections = 0", "log_disconnections = 0")
	pooled := store{name: "PgBouncer", driver: "pgx", address: at.URL() + "&default_query_exec_mode=exec", url: at.URL(), parameter: "$1", python: "psycopg2"}
	pooled.measure(b)
}

func BenchmarkMySQL(b *testing.B) { mysql("MySQL", start(b, database.MySQL)).measure(b) }

func BenchmarkMariaDB(b *testing.B) { mysql("MariaDB", start(b, database.MariaDB)).measure(b) }

func mysql(name string, at database.Database) *store {
	address := fmt.Sprintf("%s@tcp(%s)/%s?interpolateParams=true", at.User, at.Address(), at.Name)
	return &store{name: name, driver: "mysql", address: address, url: at.URL(), parameter: "?", python: "pymysql"}
}

func start(b *testing.B, kind database.Kind) database.Database {
	server, err := database.StartDurable(b.Context(), kind, os.TempDir())
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, server.Stop()) })
	at, err := server.Create(b.Context(), "app")
	require.NoError(b, err)
	return at
}

type store struct {
	name, driver, address, parameter string
	python, url                      string

	db    *sql.DB
	owned []*shards.Shard
}

type work func(context.Context, *sql.Tx) error

func (s *store) measure(b *testing.B) {
	s.open(b)
	b.Run("update", func(b *testing.B) {
		s.compare(b, "an update", func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "UPDATE t SET n = n + 1 WHERE id = "+s.parameter, rand.IntN(rows))
			return err
		})
	})
	b.Run("read", func(b *testing.B) {
		read := func(ctx context.Context, tx *sql.Tx) error {
			return tx.QueryRowContext(ctx, "SELECT n FROM t WHERE id = "+s.parameter, rand.IntN(rows)).Scan(new(int))
		}
		s.compare(b, "a read", read, variant{"ReadOnly", s.fenced(read, manyClients, shardsql.ReadOnly())})
	})
	b.Run("python", func(b *testing.B) {
		const sdk = "../../../sdk/python"
		cmd := exec.Command("/usr/bin/python3", "-B", sdk+"/tests/hot_path.py", s.name, s.python, s.url, fmt.Sprint(*rounds), fmt.Sprint(turn.Seconds()))
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "PYTHONPATH="+sdk+"/src"), os.Stdout, os.Stderr
		require.NoError(b, cmd.Run())
	})
}

func (s *store) open(b *testing.B) {
	var err error
	s.db, err = sql.Open(s.driver, s.address)
	require.NoError(b, err)
	b.Cleanup(func() { _ = s.db.Close() })
	s.db.SetMaxOpenConns(manyClients)
	s.db.SetMaxIdleConns(manyClients)
	for _, statement := range []string{
		"CREATE TABLE t (id int PRIMARY KEY, n int)",
		fmt.Sprintf("INSERT INTO t WITH RECURSIVE ids (id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM ids WHERE id < %d) SELECT id, 0 FROM ids", rows-1),
	} {
		_, err = s.db.Exec(statement)
		require.NoError(b, err)
	}
	owned := make(chan *shards.Shard, manyClients)
	background(b, worker(shardstest.New(b), shards.Config{Group: "g", Count: manyClients}), func(ctx context.Context, shard *shards.Shard) error {
		owned <- shard
		<-ctx.Done()
		return nil
	})
	for range manyClients {
		s.owned = append(s.owned, <-owned)
	}
}

func (s *store) compare(b *testing.B, what string, fn work, variants ...variant) {
	variants = append(variants, variant{"fenced", s.fenced(fn, manyClients)})
	if s.driver == "mysql" {
		variants = append(variants, variant{"Parallel", s.fenced(fn, manyClients, shardsql.Parallel())})
	}
	baseline := s.plain(context.Background(), fn, 0)
	compare(b, s.name+", "+what, 1, baseline, variants...)
	variants = append(variants, variant{"fenced, one shard", s.fenced(fn, 1)})
	if s.driver == "mysql" {
		variants = append(variants, variant{"Parallel, one shard", s.fenced(fn, 1, shardsql.Parallel())})
	}
	// These are the limits of any fence whose calls can be canceled, which drivers charge for.
	extras := []int{1}
	if s.driver == "mysql" {
		extras = append(extras, 4, 5) // as many as the fence sends, by default and with Parallel
	} else {
		variants = append(variants, variant{"limit with the fence's statement", s.plain(b.Context(), s.afterHold(b, fn), 0)})
	}
	for _, extra := range extras {
		variants = append(variants, variant{fmt.Sprintf("limit with %d times SELECT 1", extra), s.plain(b.Context(), fn, extra)})
	}
	compare(b, s.name+", "+what, manyClients, baseline, variants...)
}

// afterHold sends PostgreSQL's hold by hand, which separates the cost of the protocol from that of the library. A shard must be claimed.
func (s *store) afterHold(b *testing.B, fn work) work {
	const ownerRow = "SELECT table_name, cluster, epoch FROM weir_shard_fence WHERE table_name LIKE 'g/%'"
	var row, cluster string
	var token int64
	require.NoError(b, s.db.QueryRow(ownerRow).Scan(&row, &cluster, &token))
	return func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "SELECT weir_shard_hold_v2($1, $2, $3, $4)", row, cluster, token, "11000"); err != nil {
			return err
		}
		return fn(ctx, tx)
	}
}

func (s *store) fenced(fn work, shardCount int, options ...shardsql.Option) operation {
	return func(client int) error {
		return shardsql.Do(context.Background(), s.db, s.owned[client%shardCount], fn, options...)
	}
}

func (s *store) plain(ctx context.Context, fn work, extraStatements int) operation {
	return func(int) error {
		tx, err := s.db.BeginTx(ctx, nil)
		for i := 0; i < extraStatements && err == nil; i++ {
			_, err = tx.ExecContext(ctx, "SELECT 1")
		}
		if err != nil {
			return err
		}
		return errors.Join(fn(ctx, tx), tx.Commit())
	}
}
