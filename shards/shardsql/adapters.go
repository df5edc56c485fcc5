package shardsql

import (
	"context"
	"database/sql"

	"github.com/weir-project/weir/shards/internal/sqlfence"
)

func standardPool(db *sql.DB) *Pool[*sql.Tx] {
	return &Pool[*sql.Tx]{
		db: db, beginsOnConn: true,
		begin: func(ctx context.Context, conn *sql.Conn, options sql.TxOptions) (*sql.Tx, error) {
			return conn.BeginTx(ctx, &options)
		},
		adapt: func(tx *sql.Tx, conn *sql.Conn) sqlfence.Tx { return sqlfence.StdTx{Tx: tx, Conn: conn} },
	}
}

// Adapt fences the transactions of a library that builds on database/sql. begin must begin a transaction in db with the context that
// it is given, and unwrap returns the *sql.Tx inside it. SQLite refuses such a pool. With sqlx:
//
//	pool := shardsql.Adapt(db.DB,
//		func(ctx context.Context) (*sqlx.Tx, error) { return db.BeginTxx(ctx, nil) },
//		func(tx *sqlx.Tx) *sql.Tx { return tx.Tx })
func Adapt[T any](db *sql.DB, begin func(context.Context) (T, error), unwrap func(T) *sql.Tx) *Pool[T] {
	return &Pool[T]{
		db:    db,
		begin: func(ctx context.Context, _ *sql.Conn, _ sql.TxOptions) (T, error) { return begin(ctx) },
		adapt: func(tx T, _ *sql.Conn) sqlfence.Tx { return sqlfence.StdTx{Tx: unwrap(tx)} },
	}
}

// PgxTx is the part of pgx.Tx that [Pgx] uses.
type PgxTx[Tag PgxTag] interface {
	Exec(ctx context.Context, sql string, arguments ...any) (Tag, error)
	Commit(ctx context.Context) error
	Rollback(ctx context.Context) error
}

// PgxTag is the part of pgconn.CommandTag that [Pgx] uses.
type PgxTag interface{ RowsAffected() int64 }

// Pgx fences the transactions of native pgx. db runs the claims, and can share the native pool's connections:
//
//	pool := shardsql.Pgx(stdlib.OpenDBFromPool(native), native.Begin)
func Pgx[T PgxTx[Tag], Tag PgxTag](db *sql.DB, begin func(context.Context) (T, error)) *Pool[T] {
	return &Pool[T]{
		db:    db,
		begin: func(ctx context.Context, _ *sql.Conn, _ sql.TxOptions) (T, error) { return begin(ctx) },
		adapt: func(tx T, _ *sql.Conn) sqlfence.Tx { return pgxTx[Tag]{tx} },
	}
}

type pgxTx[Tag PgxTag] struct{ PgxTx[Tag] }

func (t pgxTx[Tag]) Exec(ctx context.Context, statement string, arguments ...any) (int64, error) {
	tag, err := t.PgxTx.Exec(ctx, statement, arguments...)
	if err != nil {
		return 0, err
	}
	return tag.RowsAffected(), nil
}

// Interrupt does nothing, because pgx is not safe for concurrent use. Its calls end with their context or their connection.
func (pgxTx[Tag]) Interrupt() {}
