package gateway

import (
	"context"
	"errors"
	"net/http"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/bounds"
)

// call runs one method. It returns an error only if it has not begun the response.
type call func(w http.ResponseWriter, r *http.Request, receive func(into any) error) error

// register adds a route for each of a service's methods that is available over HTTP.
func (g *Gateway) register(service Service) error {
	var errs []error
	add := func(method string, c call) {
		if Serves(method) {
			errs = append(errs, g.mux.HandlePath(http.MethodPost, method, func(w http.ResponseWriter, r *http.Request, _ map[string]string) {
				if err := g.invoke(w, r, method, c); err != nil {
					g.fail(w, r, err)
				}
			}))
		}
	}
	prefix := "/" + service.Desc.ServiceName + "/"
	for _, m := range service.Desc.Methods {
		add(prefix+m.MethodName, g.unary(service.Impl, m.Handler))
	}
	for _, s := range service.Desc.Streams {
		if !s.ClientStreams {
			add(prefix+s.StreamName, g.serverStream(service.Impl, prefix+s.StreamName, s.Handler))
		}
	}
	return errors.Join(errs...)
}

// invoke applies the limits and the deadline, and runs the call.
func (g *Gateway) invoke(w http.ResponseWriter, r *http.Request, method string, c call) error {
	done, err := g.clients.admit(r.Context())
	if err != nil {
		return err
	}
	defer done()
	memory := bounds.Reservation{Budget: &g.memory}
	defer memory.Release()
	body, err := readBody(w, r, &memory)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	ctx, err = runtime.AnnotateIncomingContext(ctx, g.mux, r, method)
	if err != nil {
		return malformed("the Grpc-Timeout is %.100q", r.Header.Get("Grpc-Timeout")).
			Next("send a whole number and a unit, such as 5S for seconds or 500m for milliseconds")
	}
	ctx = runtime.NewServerMetadataContext(ctx, runtime.ServerMetadata{})
	return c(quietWriter{w}, r.WithContext(ctx), func(into any) error {
		if incoming, ok := into.(*bounds.Incoming); ok {
			incoming.Decoded = true
			into = incoming.Message
		}
		return decode(body, into.(proto.Message))
	})
}

func (g *Gateway) unary(impl any, handler grpc.MethodHandler) call {
	return func(w http.ResponseWriter, r *http.Request, receive func(any) error) error {
		resp, err := handler(impl, r.Context(), receive, g.config.Unary)
		if err != nil {
			return err
		}
		runtime.ForwardResponseMessage(r.Context(), g.mux, g.json, w, r, resp.(proto.Message))
		return nil
	}
}

// marshaler writes each message as one line.
type marshaler struct{ *runtime.JSONPb }

func newMarshaler() marshaler {
	// With default values, a script need not know that a missing count means zero.
	return marshaler{&runtime.JSONPb{EmitDefaultValues: true}}
}

func (m marshaler) Marshal(v any) ([]byte, error) {
	line, err := m.JSONPb.Marshal(v)
	return append(line, '\n'), err
}

func (marshaler) Delimiter() []byte { return nil }

func (marshaler) StreamContentType(any) string { return "application/x-ndjson" }

// quietWriter hides write errors from grpc-gateway, which would log every client that disconnects to standard error.
// net/http cancels the request's context after a failed write, and that ends a stream.
type quietWriter struct{ http.ResponseWriter }

func (w quietWriter) Write(p []byte) (int, error) {
	_, _ = w.ResponseWriter.Write(p)
	return len(p), nil
}

func (w quietWriter) Flush() { _ = http.NewResponseController(w.ResponseWriter).Flush() }
