// Tenants has one shard for each tenant, with an outbox and monthly invoices; see README.md.
package main

import (
	"cmp"
	"context"
	"flag"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
)

const group = "tenants"

func main() {
	address := flag.String("listen", "127.0.0.1:8080", "the address for sign-ups and metrics")
	period := flag.Duration("period", 0, "an interval for the invoices, in place of the months")
	webhooks := flag.String("webhooks", "", "the URL below which each tenant has its webhook; by default, events are printed")
	lease := flag.Duration("lease", shards.DefaultLease, "how long the tenants of a paused worker wait")
	flag.Parse()
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	db, err := shardpgx.Open(os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	items := newItemCounter()
	config := shards.Config{Group: group, Lease: *lease, ProgressDeadline: time.Minute, Trace: traceWith(otel.Tracer("tenants"), items)}
	api, err := config.NewClient()
	if err != nil {
		log.Fatal(err)
	}
	accounts := &accounts{db: db, api: api}
	go accounts.keepDeclaring(ctx)

	prometheus.MustRegister(workerMetrics{}, items)
	http.Handle("GET /metrics", promhttp.Handler())
	http.HandleFunc("PUT /tenants/{name}", accounts.signUp)
	http.HandleFunc("DELETE /tenants/{name}", accounts.depart)
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", *address)
	if err != nil {
		log.Fatal(err)
	}
	log.Printf("listening on %s", listener.Addr())
	go func() { log.Fatal((&http.Server{ReadHeaderTimeout: 10 * time.Second}).Serve(listener)) }()

	app := &service{db: db, webhooks: *webhooks, period: *period}
	go listen(ctx, cmp.Or(os.Getenv("LISTEN_URL"), os.Getenv("DATABASE_URL")), &app.waker)
	if err := shards.Run(ctx, config, app.handle); err != nil {
		log.Fatal(err)
	}
}
