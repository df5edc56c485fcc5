// Drivers moves orders to an archive, in fenced transactions of native pgx or of GORM; see README.md.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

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
	native, err := shardpgx.NewPool(ctx, url)
	if err != nil {
		log.Fatal(err)
	}
	handler, err := newHandler(native, *useGORM)
	if err != nil {
		log.Fatal(err)
	}
	if err := shards.Run(ctx, shards.Config{Group: "archive", Count: 4, Lag: lag(url)}, handler); err != nil {
		log.Fatal(err)
	}
}

func newHandler(native *pgxpool.Pool, useGORM bool) (shards.Handler, error) {
	if !useGORM {
		return pgxArchiver(native), nil
	}
	orm, err := gorm.Open(postgres.New(postgres.Config{Conn: stdlib.OpenDBFromPool(native)}))
	if err != nil {
		return nil, err
	}
	pool, err := fenceGORM(orm)
	return gormArchiver(pool), err
}
