// Command tally is a stateful HTTP service that counts votes; see docs/shards/services.md. This file has all the code that uses Weir's
// routing, and tally.go the business logic.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
)

func main() {
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if err := run(ctx, os.Getenv("ADDRESS"), os.Getenv("DATABASE_URL")); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, address, databaseURL string) error {
	db, err := sql.Open("pgx", databaseURL)
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(8)
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	svc, err := service.New(service.Config[*tally]{
		Worker:  shards.Config{Group: "tally", Count: 32, Address: listener.Addr().String()},
		Load:    func(ctx context.Context, a shards.Assignment) (*tally, error) { return load(ctx, db, a.Name) },
		CatchUp: func(ctx context.Context, s *shards.Shard, t *tally) error { return t.catchUp(ctx, db, s) },
	})
	if err != nil {
		return err
	}
	defer svc.Close()
	votes := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { serve(w, r, db, svc.Owned(r.Context())) })
	server := &http.Server{Handler: svc.HTTP(candidate, votes), ReadHeaderTimeout: 5 * time.Second}
	go func() { log.Print(server.Serve(listener)) }()
	return errors.Join(svc.Run(ctx), server.Shutdown(context.WithoutCancel(ctx))) // in this order
}
