package shardpgx_test

import (
	"context"
	"database/sql"
	"log"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

func ExampleOpen() {
	db, err := shardpgx.Open("postgres://localhost/app")
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(shards.Run(context.Background(), shards.Config{Group: "ticks", Count: 4}, func(ctx context.Context, s *shards.Shard) error {
		return shardsql.Poll(ctx, db, s, func(ctx context.Context, tx *sql.Tx) (int, error) {
			_, err := tx.ExecContext(ctx, "INSERT INTO ticks (shard) VALUES ($1)", s.Name())
			return 0, err
		})
	}))
}
