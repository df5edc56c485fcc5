package server

import (
	"net"
	"net/http"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/internal/gateway"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
)

// HTTPConfig configures the HTTP/JSON API.
type HTTPConfig struct {
	// Listener accepts HTTP/1.1 connections, which [Config.Credentials] secure. The server closes it. Nil disables HTTP.
	Listener net.Listener
	// Handler, if set, serves the paths outside the API.
	Handler http.Handler
	// RateLimit is the number of calls per second that one client may make; default 500.
	RateLimit int
}

// recordingServer is a gRPC server that guards its services and records them, so that the same ones are served over HTTP.
type recordingServer struct {
	*grpc.Server

	guard    func(*grpc.ServiceDesc) *grpc.ServiceDesc
	services []gateway.Service
}

// RegisterService implements grpc.ServiceRegistrar.
func (r *recordingServer) RegisterService(desc *grpc.ServiceDesc, impl any) {
	desc = r.guard(desc)
	r.Server.RegisterService(desc, impl)
	r.services = append(r.services, gateway.Service{Desc: desc, Impl: impl})
}

// newGateway returns nil if HTTP is disabled.
func (s *Server) newGateway() (*gateway.Gateway, error) {
	if s.config.HTTP.Listener == nil {
		return nil, nil
	}
	log, creds := s.config.Logger.Named("http"), s.config.Credentials
	if creds == nil {
		creds = grpctls.New(nil, log)
	}
	return gateway.New(gateway.Config{
		ServerID: string(s.config.ID), Services: s.grpc.services, Credentials: creds, Unary: s.interceptUnary, Stream: s.interceptStream,
		Fallback: s.config.HTTP.Handler, Rate: s.config.HTTP.RateLimit, Logger: log,
	})
}

// startHTTP serves HTTP until shutdown begins; wait returns once its calls have ended. A failed listener does not stop the
// server, which replication needs more than the HTTP API.
func (s *Server) startHTTP() (wait func()) {
	if s.gateway == nil {
		return func() {}
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := s.gateway.Serve(s.config.HTTP.Listener, s.host.Stopped(), s.drained); err != nil {
			s.config.Logger.Error("the HTTP API has stopped; restart the server to serve it again", "error", err)
		}
	}()
	return func() { <-done }
}
