package service

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/shards"
)

const (
	// OutcomeHeader is set in the responses with which the middleware fails a request. Its value is "not-executed" or "unknown".
	OutcomeHeader = "Weir-Outcome"
	// routedHeader names the group for whose owner the sender has taken the receiver. The receiver must not forward the request.
	routedHeader = "Weir-Routed"
	// misdirectedHeader marks the receiver's rejection of such a request, as opposed to a status 421 of the application.
	misdirectedHeader = "Weir-Misdirected"
)

// HTTP returns middleware that has the owner of each request's key call next. There, [Service.Owned] returns the shard. key may read the
// body, and must return the same result on every worker.
func (s *Service[T]) HTTP(key func(*http.Request) string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The body is read first, so that a slow sender cannot delay a move.
		body, err := s.courier.readBody(r)
		if err != nil {
			writeFailure(w, err)
			return
		}
		routedTo, routed := r.Header[routedHeader]
		k := key(withBody(r.Context(), r, body))
		local := func() bool {
			return s.serve(r.Context(), k, func(ctx context.Context) { next.ServeHTTP(w, withBody(ctx, r, body)) })
		}
		if !routed {
			err := s.courier.deliver(r.Context(), k, local, func(address string) error { return s.courier.relay(w, r, body, address) })
			if err != nil {
				writeFailure(w, err)
			}
			return
		}
		if routedTo[0] != s.courier.group || !local() { // the address may have passed to a worker of another group
			w.Header().Set(misdirectedHeader, "1")
			http.Error(w, "this worker does not own the key", http.StatusMisdirectedRequest)
		}
	})
}

// Transport returns a transport that sends each request to the owner of its key, whatever the host and the scheme of its URL. Its errors
// match [ErrNotExecuted] or [ErrOutcomeUnknown].
func (c *Client) Transport(key func(*http.Request) string) http.RoundTripper {
	return roundTripper(func(r *http.Request) (response *http.Response, _ error) {
		body, err := c.courier.readBody(r)
		if err != nil {
			return nil, err
		}
		err = c.courier.deliver(r.Context(), key(withBody(r.Context(), r, body)), nil, func(address string) (err error) {
			response, err = c.courier.send(r, body, address) //nolint:bodyclose // the caller closes it
			return err
		})
		return response, err
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func (c *courier) newTransport() *http.Transport {
	return &http.Transport{
		DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return c.dial(ctx, address) },
		TLSClientConfig: c.PeerTLS.Clone(), TLSHandshakeTimeout: 5 * time.Second, DisableCompression: true,
		// A request that meets the owner's closing of an idle connection has an unknown outcome, so this side closes first.
		MaxIdleConnsPerHost: 64, IdleConnTimeout: 4 * time.Second,
	}
}

var errBody = errors.New("cannot read the body")

func (c *courier) readBody(r *http.Request) ([]byte, error) {
	if r.Body == nil {
		return nil, nil
	}
	defer func() { _ = r.Body.Close() }()
	if r.ContentLength > c.MaxBody {
		return nil, fmt.Errorf("%w: %w", ErrNotExecuted, &http.MaxBytesError{Limit: c.MaxBody})
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, c.MaxBody))
	if err != nil {
		return nil, fmt.Errorf("%w: %w: %w", ErrNotExecuted, errBody, err)
	}
	return body, nil
}

// withBody returns a copy of the request that reads the body from its beginning.
//
// The copy always has a body, and no GetBody. Otherwise net/http would repeat a GET by itself after a broken connection.
func withBody(ctx context.Context, r *http.Request, body []byte) *http.Request {
	r = r.Clone(ctx)
	r.Body, r.GetBody = io.NopCloser(bytes.NewReader(body)), nil
	r.ContentLength, r.TransferEncoding = int64(len(body)), nil
	r.Header.Del(routedHeader)
	return r
}

// send makes one attempt at one worker.
func (c *courier) send(r *http.Request, body []byte, address string) (*http.Response, error) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	out := withBody(httptrace.WithClientTrace(r.Context(), trace), r, body)
	out.URL.Scheme, out.URL.Host = "http", address
	if c.PeerTLS != nil {
		out.URL.Scheme = "https"
	}
	out.Header.Set(routedHeader, c.group)
	response, err := c.http.RoundTrip(out)
	switch {
	case err != nil && !connected.Load():
		return nil, &undelivered{err}
	case err != nil:
		return nil, fmt.Errorf("%w: the owner may have executed the request: %w", ErrOutcomeUnknown, err)
	case response.StatusCode == http.StatusMisdirectedRequest && response.Header.Get(misdirectedHeader) != "":
		_, _ = io.CopyN(io.Discard, response.Body, 1024) // so that the connection can be used again
		_ = response.Body.Close()
		return nil, &undelivered{errMisdirected}
	default:
		return response, nil
	}
}

// relay makes one attempt at one worker, and copies its response. After an error it has written nothing.
func (c *courier) relay(w http.ResponseWriter, r *http.Request, body []byte, address string) (err error) {
	proxy := httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			// The owner should see what it would have seen without this hop.
			p.Out.URL.RawQuery = p.In.URL.RawQuery
			for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
				if values, ok := p.In.Header[name]; ok {
					p.Out.Header[name] = values
				}
			}
		},
		Transport:    roundTripper(func(out *http.Request) (*http.Response, error) { return c.send(out, body, address) }),
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, cause error) { err = cause },
	}
	proxy.ServeHTTP(w, withBody(r.Context(), r, body))
	return err
}

func writeFailure(w http.ResponseWriter, err error) {
	outcome, status := "not-executed", http.StatusServiceUnavailable
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	switch {
	case !errors.Is(err, ErrNotExecuted):
		outcome, status = "unknown", http.StatusBadGateway
	case tooLarge:
		status = http.StatusRequestEntityTooLarge
	case errors.Is(err, errBody):
		status = http.StatusBadRequest
	case errors.Is(err, shards.ErrUnknownShard):
		status = http.StatusNotFound
	default:
		w.Header().Set("Retry-After", "1")
	}
	w.Header().Set(OutcomeHeader, outcome)
	http.Error(w, err.Error(), status)
}
