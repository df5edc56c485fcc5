// Command tally is a stateful HTTP service that counts votes; see docs/shards/services.md. tally.go has its business logic.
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
)

func main() {
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	db, address := openStore(), os.Getenv("ADDRESS")
	svc, err := service.New(service.Config[*tally]{
		Worker: shards.Config{Group: "tally", Count: 32, Resizable: true, Address: address, Failsafe: db.failsafe},
		Load:   db.load, CatchUp: db.catchUp,
	})
	if err != nil {
		log.Fatal(err)
	}
	votes := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { db.serve(w, r, svc.Owned(r.Context())) })
	server := &http.Server{Addr: address, Handler: svc.HTTP(candidate, votes), ReadHeaderTimeout: 5 * time.Second}
	go func() {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			log.Fatal(err)
		}
	}()
	if err := errors.Join(svc.Run(ctx), server.Shutdown(context.Background())); err != nil { // in this order
		log.Fatal(err)
	}
}
