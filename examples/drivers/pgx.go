package main

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

func pgxArchiver(native *pgxpool.Pool) shards.Handler {
	pool := shardsql.Pgx(stdlib.OpenDBFromPool(native), native.Begin)
	return func(ctx context.Context, s *shards.Shard) error {
		return pool.Poll(ctx, s, func(ctx context.Context, tx pgx.Tx) (int, error) {
			const take = "DELETE FROM orders WHERE id IN (SELECT id FROM orders WHERE shard = $1 ORDER BY id LIMIT 100) RETURNING id, item"
			rows, _ := tx.Query(ctx, take, s.Name()) // CollectRows returns the error
			orders, err := pgx.CollectRows(rows, pgx.CollectableRow.Values)
			if err != nil || len(orders) == 0 {
				return 0, err
			}
			_, err = tx.CopyFrom(ctx, pgx.Identifier{"archive"}, []string{"id", "item"}, pgx.CopyFromRows(orders))
			return len(orders), err
		})
	}
}
