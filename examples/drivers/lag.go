package main

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/weir-project/weir/shards"
)

// lag makes the group's health report a shard whose oldest order has waited for a minute. It has a connection of its own, which busy
// shards cannot take away.
func lag(url string) shards.Lag {
	return shards.Lag{Limit: time.Minute, Measure: func(ctx context.Context, _ []shards.Assignment) (map[string]time.Duration, error) {
		conn, err := pgx.Connect(ctx, url)
		if err != nil {
			return nil, err
		}
		defer func() { _ = conn.Close(ctx) }()
		rows, _ := conn.Query(ctx, "SELECT shard::text, now() - min(created) FROM orders GROUP BY shard") // ForEachRow returns the error
		lags := map[string]time.Duration{}
		var name string
		var age time.Duration
		_, err = pgx.ForEachRow(rows, []any{&name, &age}, func() error {
			lags[name] = age
			return nil
		})
		return lags, err
	}}
}
