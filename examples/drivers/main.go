// Drivers moves orders to an archive, in fenced transactions of native pgx or of GORM; see README.md.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
)

func main() {
	useGORM := flag.Bool("gorm", false, "use GORM instead of native pgx")
	flag.Parse()
	url := os.Getenv("DATABASE_URL")
	if url == "" {
		log.Fatal("set DATABASE_URL to a PostgreSQL database with the tables of schema.sql")
	}
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	handler, err := newHandler(ctx, url, *useGORM)
	if err != nil {
		log.Fatal(err)
	}
	if err := shards.Run(ctx, shards.Config{Group: "archive", Count: 4, Lag: lag(url)}, handler); err != nil {
		log.Fatal(err)
	}
}

func newHandler(ctx context.Context, url string, useGORM bool) (shards.Handler, error) {
	if !useGORM {
		native, err := shardpgx.NewPool(ctx, url)
		if err != nil {
			return nil, err
		}
		return pgxArchiver(native), nil
	}
	orm, err := openGORM(url)
	if err != nil {
		return nil, err
	}
	pool, err := fenceGORM(orm)
	return gormArchiver(pool), err
}
