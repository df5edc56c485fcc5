//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

// client is an implementation of the fence, with a driver and the library on top of that.
type client struct {
	driver, layer string
	python        bool
	// open returns a pool of one connection, which calls reach wherever its owner can be paused.
	open func(r *rig, reach func(where string)) transactor
}

// transactor calls a function in one fenced transaction, without retries.
type transactor func(*shards.Shard, func(fencedTx)) error

// fencedTx is a transaction as the application sees it.
type fencedTx struct {
	shard *shards.Shard
	send  func(ctx context.Context, statement string) error
	call  func(action string) error
}

const writeRow = "INSERT INTO writes VALUES (${token})"

func (tx fencedTx) exec(statement string) error {
	if tx.shard != nil {
		statement = strings.ReplaceAll(statement, "${token}", fmt.Sprint(tx.shard.Token()))
	}
	return tx.send(context.Background(), statement)
}

func errorOf[T any](_ T, err error) error { return err }

func (on target) parameter() string {
	if on.isPostgres() {
		return "$1"
	}
	return "?"
}

func (r *rig) standardTx(tx *sql.Tx, s *shards.Shard) fencedTx {
	write := "INSERT INTO writes VALUES (" + r.parameter() + ")"
	methods := map[string]func() error{
		"commit": tx.Commit, "rollback": tx.Rollback,
		"argument":  func() error { return errorOf(tx.Exec(write, s.Token())) },
		"query":     func() error { return tx.QueryRow("SELECT count(*) FROM ballast").Scan(new(int)) },
		"bad query": func() error { return tx.QueryRow("SELECT missing").Scan(new(int)) },
		"prepared": func() error {
			prepared, err := tx.Prepare(write)
			if err != nil {
				return err
			}
			return errors.Join(errorOf(prepared.Exec(s.Token())), prepared.Close())
		},
	}
	return fencedTx{
		shard: s,
		call:  func(action string) error { return methods[action]() },
		send: func(ctx context.Context, statement string) error {
			_, err := tx.ExecContext(ctx, statement)
			return err
		},
	}
}

var (
	standard  = client{driver: "go", layer: "sql", open: openStandard}
	adapter   = client{driver: "go", layer: "adapt", open: openAdapter}
	nativePgx = client{driver: "go", layer: "pgx", open: openPgx}
)

func (r *rig) pausable(reach func(string)) *sql.DB {
	if !r.isSQLite() { // its round trips are not the calls of the driver
		distant := *r
		distant.at, distant.parameters = r.relayed(reach), r.parameters+r.ownerParameters
		return distant.pool(1)
	}
	return r.intercepted(func(statement string, send func() error) error {
		reach("before " + statement)
		defer reach("after " + statement)
		return send()
	})
}

func (on target) options() []shardsql.Option {
	options := []shardsql.Option{shardsql.RetryFor(0), shardsql.IdleTimeout(on.idleTimeout)}
	if on.xa {
		return append(options, shardsql.XA())
	}
	return options
}

func openStandard(r *rig, reach func(string)) transactor {
	db := r.pausable(reach)
	return func(s *shards.Shard, fn func(fencedTx)) error {
		if r.isMySQL() { // the session leaves the fence now, and not at some point of a later transaction
			defer func() { _, _ = db.Exec("DO 0") }()
		}
		return shardsql.Do(r.t.Context(), db, s, func(_ context.Context, tx *sql.Tx) error {
			fn(r.standardTx(tx, s))
			return nil
		}, r.options()...)
	}
}

func openAdapter(r *rig, reach func(string)) transactor {
	return inPool(r, adapted(r.pausable(reach)), r.standardTx)
}

func (r *rig) nativePool(url string) *pgxpool.Pool {
	native, err := shardpgx.NewPool(r.t.Context(), url+r.parameters+"&pool_max_conns=1")
	require.NoError(r.t, err)
	r.t.Cleanup(native.Close)
	return native
}

func pgxActions(tx pgx.Tx, s *shards.Shard) map[string]func(context.Context) error {
	const write = "INSERT INTO writes VALUES ($1)"
	return map[string]func(context.Context) error{
		"commit": tx.Commit, "rollback": tx.Rollback,
		"argument": func(ctx context.Context) error { return errorOf(tx.Exec(ctx, write, s.Token())) },
		"query": func(ctx context.Context) error {
			return tx.QueryRow(ctx, "SELECT count(*) FROM ballast").Scan(new(int))
		},
		"bad query": func(ctx context.Context) error { return tx.QueryRow(ctx, "SELECT missing").Scan(new(int)) },
		"prepared": func(ctx context.Context) error {
			return errors.Join(errorOf(tx.Prepare(ctx, "w", write)), errorOf(tx.Exec(ctx, "w", s.Token())), tx.Conn().Deallocate(ctx, "w"))
		},
		"batch": func(ctx context.Context) error {
			var batch pgx.Batch
			batch.Queue(write, s.Token())
			return tx.SendBatch(ctx, &batch).Close()
		},
		"copy": func(ctx context.Context) error {
			return errorOf(tx.Conn().PgConn().CopyFrom(ctx, strings.NewReader(fmt.Sprintln(s.Token())), "COPY writes FROM STDIN"))
		},
	}
}

func openPgx(r *rig, reach func(string)) transactor {
	native := r.nativePool(r.relayed(reach).URL())
	return inPool(r, shardsql.Pgx(stdlib.OpenDBFromPool(native), native.Begin), func(tx pgx.Tx, s *shards.Shard) fencedTx {
		methods := pgxActions(tx, s)
		return fencedTx{
			shard: s,
			call:  func(action string) error { return methods[action](r.t.Context()) },
			send: func(ctx context.Context, statement string) error {
				_, err := tx.Exec(ctx, statement)
				return err
			},
		}
	})
}

func inPool[T any](r *rig, pool *shardsql.Pool[T], view func(T, *shards.Shard) fencedTx) transactor {
	return func(s *shards.Shard, fn func(fencedTx)) error {
		return pool.Do(r.t.Context(), s, func(_ context.Context, tx T) error {
			fn(view(tx, s))
			return nil
		}, r.options()...)
	}
}

func nothing(*sql.Tx) error { return nil }

// write commits one row, and calls then before the commit.
func (run transactor) write(s *shards.Shard, then func()) error {
	var failed error
	err := run(s, func(tx fencedTx) {
		failed = tx.exec(writeRow)
		then()
	})
	return errors.Join(failed, err)
}
