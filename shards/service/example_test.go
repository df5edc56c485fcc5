package service_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
)

// Start `weir dev`, and then this program with ADDRESS=127.0.0.1:8081 and with ADDRESS=127.0.0.1:8082. A request for a path gets the
// same response through both, because the owner of that path serves it.
func Example() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	address := os.Getenv("ADDRESS")
	svc, err := service.New(service.Config[struct{}]{Worker: shards.Config{Group: "hello", Count: 8, Address: address}})
	if err != nil {
		log.Print(err)
		return
	}
	defer svc.Close()

	path := func(r *http.Request) string { return r.URL.Path }
	hello := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintln(w, "shard", svc.Owned(r.Context()).Name(), "at", address)
	})
	server := &http.Server{Addr: address, Handler: svc.HTTP(path, hello), ReadHeaderTimeout: 5 * time.Second}
	go func() {
		log.Print(server.ListenAndServe())
		stop()
	}()
	// The server must outlast Run, because the shards work until their successors are ready.
	if err := errors.Join(svc.Run(ctx), server.Shutdown(context.Background())); err != nil {
		log.Print(err)
	}
}
