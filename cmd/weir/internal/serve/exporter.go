package serve

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/weir-project/weir/cmd/weir/internal/logging"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/metrics"
)

// exporter serves Prometheus metrics on its own listener. It stores no values: each scrape reads the components' status. A
// nil exporter does nothing.
type exporter struct {
	registry *prometheus.Registry
	// revocations is set in an agent of its own. A server closes the connections of revoked names instead.
	revocations atomic.Pointer[revocations]
}

// startExporter serves metrics until stop is called. It returns a nil exporter if address is empty.
func startExporter(address string, sec security, log *logging.Log) (x *exporter, stop func(), err error) {
	if address == "" {
		return nil, func() {}, nil
	}
	listener, err := sec.listen("the metrics address", address)
	if err != nil {
		return nil, nil, err
	}
	x = &exporter{registry: prometheus.NewRegistry()}
	x.add(collectors.NewGoCollector())
	x.add(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	x.add(metrics.Log(log.Dropped))
	scheme := "http"
	if sec.store != nil {
		scheme, listener = "https", sec.store.Listener(listener)
		x.add(metrics.TLS(sec.store.Status))
	}
	sec.log.Info("metrics", "address", scheme+"://"+listener.Addr().String()+"/metrics")
	return x, x.serve(listener, sec), nil
}

func (x *exporter) add(c prometheus.Collector) {
	if x != nil {
		x.registry.MustRegister(c)
	}
}

// scrapeTimeout bounds reading a request's headers, and shutdown.
const scrapeTimeout = 5 * time.Second

// serve handles scrapes and requests for profiles until stop is called.
func (x *exporter) serve(listener net.Listener, sec security) (stop func()) {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(x.registry, promhttp.HandlerOpts{
		ErrorLog: sec.log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}),
	}))
	mux.Handle("GET /debug/pprof/", profileHandler(sec.store != nil))
	return serveHTTP(&http.Server{Handler: x.authorize(mux), ReadHeaderTimeout: scrapeTimeout, ConnContext: withConn}, listener, sec.log)
}

// authorize rejects revoked names, and the certificates of workers and teams, because metrics name other groups, changefeeds and tables.
func (x *exporter) authorize(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _ := r.Context().Value(connKey{}).(net.Conn)
		switch peer, revocations := identity.PeerOf(conn), x.revocations.Load(); {
		case peer.Role == identity.Worker || peer.Role.Limited():
			http.Error(w, "PERMISSION_DENIED: metrics need a certificate from: weir tls issue reader NAME", http.StatusForbidden)
		case revocations != nil && revocations.isRevoked(r.Context(), peer):
			http.Error(w, "TLS_CERT_REVOKED: this certificate's name is revoked; see: weir tls revocations", http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// serveHTTP runs the server until stop is called. stop waits for the requests in flight.
func serveHTTP(server *http.Server, listener net.Listener, logger hclog.Logger) (stop func()) {
	// The default logger would write straight to standard error, which may block.
	server.ErrorLog = logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn})
	done := make(chan error, 1)
	go func() { done <- server.Serve(listener) }()
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
		defer cancel()
		if err := errors.Join(server.Shutdown(ctx), server.Close()); err != nil {
			logger.Warn("cannot stop an HTTP server", "address", listener.Addr().String(), "error", err)
		}
		if err := <-done; !errors.Is(err, http.ErrServerClosed) {
			logger.Warn("an HTTP server failed", "address", listener.Addr().String(), "error", err)
		}
	}
}
