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

func standardTx(tx *sql.Tx, s *shards.Shard) fencedTx {
	methods := map[string]func() error{"commit": tx.Commit, "rollback": tx.Rollback}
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
	standard   = client{driver: "go", layer: "sql", open: openStandard}
	adapter    = client{driver: "go", layer: "adapt", open: openAdapter}
	nativePgx  = client{driver: "go", layer: "pgx", open: openPgx}
	release030 = client{driver: "go", layer: "0.3.0", open: openRelease030}
)

func (r *rig) pausable(reach func(string)) *sql.DB {
	return r.intercepted(func(statement string, send func() error) error {
		reach("before " + statement)
		defer reach("after " + statement)
		return send()
	})
}

func (on target) options() []shardsql.Option {
	options := []shardsql.Option{shardsql.RetryFor(0), shardsql.IdleTimeout(on.idleTimeout)}
	if on.parallel {
		return append(options, shardsql.Parallel())
	}
	return options
}

func openStandard(r *rig, reach func(string)) transactor {
	db := r.pausable(reach)
	return func(s *shards.Shard, fn func(fencedTx)) error {
		return shardsql.Do(r.t.Context(), db, s, func(_ context.Context, tx *sql.Tx) error {
			fn(standardTx(tx, s))
			return nil
		}, r.options()...)
	}
}

func openAdapter(r *rig, reach func(string)) transactor {
	return inPool(r, adapted(r.pausable(reach)), standardTx)
}

func openPgx(r *rig, reach func(string)) transactor {
	native, err := pgxpool.New(r.t.Context(), r.relayed(reach).URL()+r.parameters+"&pool_max_conns=1")
	require.NoError(r.t, err)
	r.t.Cleanup(native.Close)
	return inPool(r, shardsql.Pgx(stdlib.OpenDBFromPool(native), native.Begin), func(tx pgx.Tx, s *shards.Shard) fencedTx {
		methods := map[string]func(context.Context) error{"commit": tx.Commit, "rollback": tx.Rollback}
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

// openRelease030 uses a new connection for each transaction. On MySQL, a successor could not identify it otherwise.
func openRelease030(r *rig, reach func(string)) transactor {
	db := r.pausable(reach)
	db.SetMaxIdleConns(0)
	claims := r.pool(2) // a blocked claim needs both
	owners := map[*shards.Shard]oldOwner{}
	return func(s *shards.Shard, fn func(fencedTx)) error {
		if _, claimed := owners[s]; !claimed {
			owners[s] = oldOwner{db: db, guard: r.claimAsOldRelease(claims, s).guard}
		}
		return owners[s].tx(func(tx *sql.Tx) error {
			fn(standardTx(tx, s))
			return nil
		})
	}
}

// write commits one row, and calls then before the commit.
func (run transactor) write(s *shards.Shard, then func()) error {
	var failed error
	err := run(s, func(tx fencedTx) {
		failed = tx.exec(writeRow)
		then()
	})
	return errors.Join(failed, err)
}
