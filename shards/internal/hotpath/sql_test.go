//go:build full

package hotpath

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardmysql"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
	"github.com/weir-project/weir/shards/shardstest"
)

const rows = 1000

func BenchmarkPostgreSQL(b *testing.B) {
	s := postgres("PostgreSQL", "")
	at := start(b, database.PostgreSQL)
	s.measure(b, at, "psycopg", "psycopg2")
	b.Run("native", func(b *testing.B) { s.measureNative(b, s.address(at)+fmt.Sprint("&pool_max_conns=", manyClients)) })
}

func BenchmarkPgBouncer(b *testing.B) {
	s := postgres("PgBouncer", "&default_query_exec_mode=exec")
	at := start(b, database.PostgreSQL)
	at.Port = process.PgBouncer(b, at.Port, at.User, "pool_mode = transaction", "log_connections = 0", "log_disconnections = 0")
	plain, wrapped := s.open(b, at)
	s.prepare(b, plain)
	update := s.exec(updateRow)
	compare(b, s.name+", one update", manyClients, unfenced(plain, update), variant{"wrapped", s.fenced(wrapped, update, manyClients)})
}

func BenchmarkMySQL(b *testing.B) { mysql("MySQL").measure(b, start(b, database.MySQL), "pymysql") }

func BenchmarkMariaDB(b *testing.B) {
	mysql("MariaDB").measure(b, start(b, database.MariaDB), "pymysql")
}

func postgres(name, parameters string) *store {
	address := func(at database.Database) string { return at.URL() + parameters }
	return &store{name: name, driver: "pgx", wrap: shardpgx.Open, address: address, parameter: "$1"}
}

func mysql(name string) *store {
	address := func(at database.Database) string {
		return fmt.Sprintf("%s@tcp(%s)/%s?interpolateParams=true", at.User, at.Address(), at.Name)
	}
	return &store{name: name, driver: "mysql", wrap: shardmysql.Open, address: address, parameter: "?"}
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
	name, driver, parameter string
	address                 func(database.Database) string
	wrap                    func(address string) (*sql.DB, error)

	owned []*shards.Shard
}

type work func(context.Context, *sql.Tx) error

const updateRow = "UPDATE t SET n = n + 1 WHERE id = "

func (s *store) exec(statement string) work {
	return func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, statement+s.parameter, rand.IntN(rows))
		return err
	}
}

func (s *store) read(ctx context.Context, tx *sql.Tx) error {
	return tx.QueryRowContext(ctx, "SELECT n FROM t WHERE id = "+s.parameter, rand.IntN(rows)).Scan(new(int))
}

func (s *store) measure(b *testing.B, at database.Database, pythonDrivers ...string) {
	plain, wrapped := s.open(b, at)
	s.prepare(b, plain)
	update, insert := s.exec(updateRow), s.exec("INSERT INTO log (n) SELECT ")
	row := func(what string, fn work, more ...variant) {
		b.Run(what, func(b *testing.B) {
			variants := append([]variant{{"wrapped", s.fenced(wrapped, fn, manyClients)}}, more...)
			compare(b, s.name+", "+what, manyClients, unfenced(plain, fn), variants...)
		})
	}
	updates := []variant{{"wrapped, one shard", s.fenced(wrapped, update, 1)}}
	if s.driver == "mysql" {
		updates = append(updates, variant{"wrapped, XA", s.fenced(wrapped, update, manyClients, shardsql.XA())})
	}
	row("one update", update, updates...)
	row("one read", s.read, variant{"wrapped, ReadOnly", s.fenced(wrapped, s.read, manyClients, shardsql.ReadOnly())})
	row("four statements", func(ctx context.Context, tx *sql.Tx) error {
		return errors.Join(s.read(ctx, tx), s.read(ctx, tx), update(ctx, tx), insert(ctx, tx))
	})
	b.Run("distant", func(b *testing.B) {
		plain, wrapped := s.open(b, distant(b, at))
		compare(b, s.name+", one update, 1 ms away", 1, unfenced(plain, update),
			variant{"wrapped", s.fenced(wrapped, update, 1)})
	})
	for _, driver := range pythonDrivers {
		b.Run(driver, func(b *testing.B) { s.measurePython(b, driver, at) })
	}
}

func (s *store) measurePython(b *testing.B, driver string, at database.Database) {
	const sdk = "../../../sdk/python"
	cmd := exec.Command("/usr/bin/python3", "-B", sdk+"/tests/hot_path.py", driver, at.URL(), fmt.Sprint(*rounds), fmt.Sprint(turn.Seconds()))
	cmd.Env, cmd.Stderr = append(os.Environ(), "PYTHONPATH="+sdk+"/src"), os.Stderr
	output, err := cmd.Output()
	require.NoError(b, err)
	for line := range bytes.Lines(output) {
		var m struct {
			Work         string
			Clients      int
			Bases, Rates []float64
		}
		require.NoError(b, json.Unmarshal(line, &m))
		ofRounds(fmt.Sprintf("Python, %s with %s, one %s, %d at a time", s.name, driver, m.Work, m.Clients), m.Rates, m.Bases).print()
	}
}

func (s *store) measureNative(b *testing.B, url string) {
	ctx := context.Background()
	plain, err := pgxpool.New(ctx, url)
	require.NoError(b, err)
	defer plain.Close()
	wrapped, err := shardpgx.NewPool(ctx, url)
	require.NoError(b, err)
	defer wrapped.Close()
	pool := shardsql.Pgx(stdlib.OpenDBFromPool(wrapped), wrapped.Begin)
	update := func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, updateRow+"$1", rand.IntN(rows))
		return err
	}
	baseline := func(int) error { return pgx.BeginFunc(ctx, plain, func(tx pgx.Tx) error { return update(ctx, tx) }) }
	compare(b, s.name+", one update with native pgx", manyClients, baseline,
		variant{"wrapped", func(client int) error { return pool.Do(ctx, s.owned[client], update) }})
}

func (s *store) open(b *testing.B, at database.Database) (plain, wrapped *sql.DB) {
	limit := func(db *sql.DB, err error) *sql.DB {
		require.NoError(b, err)
		b.Cleanup(func() { _ = db.Close() })
		db.SetMaxOpenConns(manyClients)
		db.SetMaxIdleConns(manyClients)
		return db
	}
	return limit(sql.Open(s.driver, s.address(at))), limit(s.wrap(s.address(at)))
}

func (s *store) prepare(b *testing.B, db *sql.DB) {
	for _, statement := range []string{
		"CREATE TABLE t (id int PRIMARY KEY, n int)",
		"CREATE TABLE log (id serial PRIMARY KEY, n int)",
		fmt.Sprintf("INSERT INTO t WITH RECURSIVE ids (id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM ids WHERE id < %d) SELECT id, 0 FROM ids", rows-1),
	} {
		_, err := db.Exec(statement)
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

func (s *store) fenced(db *sql.DB, fn work, shardCount int, options ...shardsql.Option) operation {
	return func(client int) error {
		return shardsql.Do(context.Background(), db, s.owned[client%shardCount], fn, options...)
	}
}

func unfenced(db *sql.DB, fn work) operation {
	return func(int) error {
		tx, err := db.Begin()
		if err != nil {
			return err
		}
		return errors.Join(fn(context.Background(), tx), tx.Commit())
	}
}

// distant delays each request by a millisecond, as the way to another zone does.
func distant(b *testing.B, at database.Database) database.Database {
	at.Port = process.Relay(b, at.Address(), func([]byte) { time.Sleep(time.Millisecond) })
	return at
}
