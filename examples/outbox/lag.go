package main

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/weir-project/weir/shards"
)

// oldestEvents has a row for each of the given shards that has events, with the age of the oldest in seconds.
const oldestEvents = `SELECT number, extract(epoch FROM now() - min(created))
FROM unnest($1::int[], $2::int[]) AS shard(number, count) JOIN outbox ON hash % count = number GROUP BY number`

// lag makes the group's health report a shard whose events have waited for a minute, whatever the cause.
func lag(db *sql.DB) shards.Lag {
	return shards.Lag{Limit: time.Minute, Measure: func(ctx context.Context, owned []shards.Assignment) (map[string]time.Duration, error) {
		var numbers, counts []int
		for _, shard := range owned {
			numbers, counts = append(numbers, shard.Keys().Number), append(counts, shard.Keys().Count)
		}
		rows, err := db.QueryContext(ctx, oldestEvents, numbers, counts)
		if err != nil {
			return nil, err
		}
		defer func() { _ = rows.Close() }()
		lags := map[string]time.Duration{}
		for err == nil && rows.Next() {
			var name string
			var seconds float64
			err = rows.Scan(&name, &seconds)
			lags[name] = time.Duration(seconds * float64(time.Second))
		}
		return lags, errors.Join(err, rows.Err())
	}}
}
