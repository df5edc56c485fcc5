// Command chat is a service with WebSockets and a state for each room; see docs/shards/services.md. chat.go has its business logic.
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
	app, address := openChat(), os.Getenv("ADDRESS")
	app.rooms = &service.Keyed[*room]{Load: app.load}
	svc, err := service.New(service.Config[struct{}]{Worker: shards.Config{Group: "chat", Count: 32, Resizable: true, Address: address}})
	if err != nil {
		log.Fatal(err)
	}
	server := &http.Server{Addr: address, Handler: svc.HTTP(roomName, app), ReadHeaderTimeout: 5 * time.Second}
	go func() {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			log.Fatal(err)
		}
	}()
	if err := errors.Join(svc.Run(ctx), server.Shutdown(context.Background())); err != nil { // in this order
		log.Fatal(err)
	}
}
