package serve

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/netutil"
)

const (
	// sampleEvery is how often the process's state is read. Probes only read the latest sample, because anyone can send
	// them, and they must not compete for the locks of the control loops.
	sampleEvery = 100 * time.Millisecond
	// unresponsiveAfter is how long reading that state may block before the process counts as hung.
	unresponsiveAfter = 10 * time.Second
	// These limits keep unauthenticated clients from using up the process's memory and file descriptors.
	probeConnections = 256
	probeTimeout     = 2 * time.Second
	probeHeaderBytes = 8 << 10
)

// probes answers /healthz and /readyz for load balancers and orchestrators, which have no client certificate. The port is
// plain HTTP on any address, so a response holds nothing but the verdict. A nil probes does nothing.
type probes struct {
	latest atomic.Pointer[probeSample] // nil while the process starts
}

type probeSample struct {
	at    time.Time
	ready bool
}

// startProbes serves probes until stop is called. It returns nil probes if address is empty.
func startProbes(address string, log hclog.Logger) (p *probes, stop func(), err error) {
	if address == "" {
		return nil, func() {}, nil
	}
	p = &probes{}
	stop, err = Probes("the health address", address, p.handler(), log)
	return p, stop, err
}

// Probes serves a handler to unauthenticated clients over plain HTTP, until stop is called. name describes the address in errors.
func Probes(name, address string, handler http.Handler, log hclog.Logger) (stop func(), err error) {
	listener, err := bind(name, address)
	if err != nil {
		return nil, err
	}
	server := &http.Server{
		Handler: handler, ReadTimeout: probeTimeout, ReadHeaderTimeout: probeTimeout, WriteTimeout: probeTimeout,
		MaxHeaderBytes: probeHeaderBytes,
	}
	server.SetKeepAlivesEnabled(false)
	log.Info("health checks", "address", "http://"+listener.Addr().String()+"/readyz")
	return serveHTTP(server, netutil.LimitListener(listener, probeConnections), log), nil
}

func (p *probes) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		s := p.latest.Load()
		writeVerdict(w, s == nil || s.fresh()) // a server may take minutes to verify its log, and must not be restarted meanwhile
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		s := p.latest.Load()
		writeVerdict(w, s != nil && s.fresh() && s.ready)
	})
	return mux
}

func (s *probeSample) fresh() bool { return time.Since(s.at) < unresponsiveAfter }

func writeVerdict(w http.ResponseWriter, ok bool) {
	w.Header().Set("Cache-Control", "no-store")
	if !ok {
		http.Error(w, "unavailable", http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ok") // the client has gone
}

// follow samples ready until stop is called. Once ctx has ended, the process is shutting down and no longer ready.
func (p *probes) follow(ctx context.Context, ready func() bool) (stop func()) {
	if p == nil {
		return func() {}
	}
	stopped := make(chan struct{})
	go func() {
		ticks := time.NewTicker(sampleEvery)
		defer ticks.Stop()
		for {
			isReady := ready() && ctx.Err() == nil
			p.latest.Store(&probeSample{at: time.Now(), ready: isReady})
			select {
			case <-ticks.C:
			case <-stopped:
				return
			}
		}
	}()
	return func() { close(stopped) }
}
