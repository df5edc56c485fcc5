// Command views is a service that counts page views in memory, and writes them behind; see docs/shards/services.md. views.go has its
// business logic.
package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardpgx"
)

func main() {
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	db, err := shardpgx.Open(os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	app, address := newViews(db), os.Getenv("ADDRESS")
	svc, err := service.New(app.config(shards.Config{Group: "views", Count: 32, Resizable: true, Address: address}))
	if err != nil {
		log.Fatal(err)
	}
	server := &http.Server{Addr: address, Handler: svc.HTTP(pageName, app), ReadHeaderTimeout: 5 * time.Second}
	go func() {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			log.Fatal(err)
		}
	}()
	if err := errors.Join(svc.Run(ctx), server.Shutdown(context.Background())); err != nil { // in this order
		log.Fatal(err)
	}
}
