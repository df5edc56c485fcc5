// Package gateway serves gRPC services as JSON over HTTP/1.1, with the conventions and the runtime of grpc-gateway.
//
// A call reaches the service's generated gRPC handler in the same process, through the server's own interceptors and with
// the caller's own credentials. Roles, deadlines, forwarding and errors therefore need no second implementation.
package gateway

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/netutil"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/weir-project/weir/api/internal/bounds"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
)

// openAPI is written by protoc-gen-openapi; see `make generate`.
//
//go:embed openapi.json
var openAPI []byte

// Service is a gRPC service and its implementation.
type Service struct {
	Desc *grpc.ServiceDesc
	Impl any
}

// Config configures a Gateway.
type Config struct {
	// ServerID names the server in errors.
	ServerID string
	// Services, Credentials and the interceptors are those of the gRPC server.
	Services    []Service
	Credentials credentials.TransportCredentials
	Unary       grpc.UnaryServerInterceptor
	Stream      grpc.StreamServerInterceptor
	// Fallback, if set, serves the paths outside the API.
	Fallback http.Handler
	// Rate is the number of calls per second that one client may make; default 500.
	Rate   int
	Logger hclog.Logger
}

// Gateway is an HTTP server for gRPC services.
type Gateway struct {
	config  Config
	mux     *runtime.ServeMux
	json    marshaler
	origins http.CrossOriginProtection
	clients *clientTable
	memory  bounds.Budget
}

// Serves reports whether a method, such as /weir.v1.Nodes/GetNode, is available over HTTP. Only agents and servers call
// the others.
func Serves(method string) bool {
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	switch {
	case service == "weir.v1.NodeSession", service == "weir.v1.NodeTasks", service == "weir.v1.History" && name == "PullHistory":
		return false
	case service == "weir.v1.Members" && name == "Join", service == "weir.v1.Cluster" && name == "AnnounceServer":
		return false
	default:
		return strings.HasPrefix(service, "weir.")
	}
}

// New returns a gateway. Call [Gateway.Serve] to start it.
func New(config Config) (*Gateway, error) {
	clients, err := newClientTable(cmp.Or(config.Rate, defaultRate))
	if err != nil {
		return nil, err
	}
	g := &Gateway{config: config, json: newMarshaler(), clients: clients}
	g.mux = runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard, g.json),
		// By default, HTTP headers become gRPC metadata. Servers use metadata to tell each other who the caller is, so an
		// HTTP client must not be able to set any.
		runtime.WithIncomingHeaderMatcher(func(string) (string, bool) { return "", false }),
		runtime.WithDisablePathLengthFallback(),
		runtime.WithWriteContentLength(),
		runtime.WithRoutingErrorHandler(g.routingError),
	)
	for _, service := range config.Services {
		if err := g.register(service); err != nil {
			return nil, fmt.Errorf("serve %s over HTTP: %w", service.Desc.ServiceName, err)
		}
	}
	return g, nil
}

// Serve serves until stop is closed. It then starts a graceful shutdown, and calls drained with a channel that is closed
// when the last call has ended. If drained returns false, the remaining calls are aborted. Serve closes the listener, and
// returns after all handlers have returned.
func (g *Gateway) Serve(l net.Listener, stop <-chan struct{}, drained func(done <-chan struct{}) bool) error {
	var conns sync.WaitGroup
	defer conns.Wait()
	server := &http.Server{
		Handler: http.HandlerFunc(g.route), MaxHeaderBytes: maxHeader,
		// net/http lifts the read deadline at the end of the body, so it does not end a stream. For writes, see conn.
		ReadHeaderTimeout: headerTimeout, ReadTimeout: requestTimeout, IdleTimeout: idleTimeout,
		ErrorLog:    g.config.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state { //nolint:exhaustive // only the first and the last state matter
			case http.StateNew:
				conns.Add(1)
			case http.StateClosed, http.StateHijacked:
				conns.Done()
			}
		},
	}
	served := make(chan error, 1)
	go func() {
		served <- server.Serve(listener{netutil.LimitListener(l, maxConnections), grpctls.ForHTTP(g.config.Credentials)})
	}()
	select {
	case err := <-served:
		return errors.Join(err, server.Close())
	case <-stop:
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Shutdown(context.Background()) // as with Close, only the listener can fail
	}()
	if !drained(done) {
		_ = server.Close()
	}
	<-done
	<-served //nolint:errcheck // after Shutdown, it is http.ErrServerClosed
	return nil
}

// route applies the checks that every request must pass, and selects its handler.
func (g *Gateway) route(w http.ResponseWriter, r *http.Request) {
	r = r.WithContext(peer.NewContext(r.Context(), peerOf(r.Context())))
	setBrowserHeaders(w.Header())
	if err := g.checkBrowser(r); err != nil {
		g.fail(w, r, err)
		return
	}
	switch {
	case r.URL.Path == "/openapi.json" && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		w.Header().Set("Content-Type", jsonType)
		_, _ = w.Write(openAPI) // fails only if the client has gone
	case g.config.Fallback != nil && r.Method != http.MethodPost && !strings.HasPrefix(r.URL.Path, "/weir."):
		g.config.Fallback.ServeHTTP(w, r)
	default:
		g.mux.ServeHTTP(w, r)
	}
}
