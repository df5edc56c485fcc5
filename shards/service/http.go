package service

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"time"

	"github.com/weir-project/weir/shards"
)

const (
	// OutcomeHeader is set in the responses with which the middleware fails a request. Its value is "not-executed" or "unknown".
	OutcomeHeader = "Weir-Outcome"
	// routedHeader carries a [ticket]. The receiver must not forward such a request.
	routedHeader = "Weir-Routed"
	// receiptHeader carries the receipt for that ticket.
	receiptHeader = "Weir-Receipt"
)

// HTTP returns middleware that has the owner of each request's key call next. There, [Service.Owned] returns the shard. key may read the
// body, and must return the same result on every worker.
//
// A forwarded request enters the owner's server with the URI that the client has sent, and passes all outer middleware again. If that
// middleware changes more than the URL, see [Service.KeepRequests]. For key and next, it has no RemoteAddr, and no certificates in TLS.
func (s *Service[T]) HTTP(key func(*http.Request) string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t, routed := parseTicket(receivedHeader(r)[routedHeader])
		if routed {
			r = t.origin.hideInRequest(r)
		}
		// The body is read first, so that a slow sender cannot delay a move.
		body, err := s.forwarder.readBody(r)
		if err != nil {
			writeFailure(withReceipt(w, r, t, served), err)
			return
		}
		k := key(withBody(r.Context(), r, body.forKey()))
		execute := func(admitted *request) string {
			return executeHTTP(admitted, next, withReceipt(w, r, t, served), r, body)
		}
		if routed {
			if v := s.dispatch.serveRouted(r.Context(), k, t, execute); v != served {
				http.Error(withReceipt(w, r, t, v), "this worker does not own the key", http.StatusMisdirectedRequest)
			}
			return
		}
		relay := func(to destination) error { return s.forwarder.relay(w, r, body, to) }
		out := outgoingRequest{key: k, usesTLS: r.TLS != nil, size: body.size, remote: relay}
		if err := s.dispatch.serveOrSend(r.Context(), out, execute); err != nil {
			writeFailure(w, err)
		}
	})
}

// Transport returns a transport that sends each request to the owner of its key, whatever the host of its URL. The scheme https needs
// Options.PeerTLS. Its errors match [ErrNotExecuted] or [ErrOutcomeUnknown].
func (c *Client) Transport(key func(*http.Request) string) http.RoundTripper {
	return roundTripper(func(r *http.Request) (response *http.Response, _ error) {
		body, err := c.forwarder.readBody(r)
		if err != nil {
			return nil, err
		}
		closeBody := func() {
			if body.tail != nil {
				_ = r.Body.Close()
			}
		}
		send := func(to destination) (err error) {
			ctx, attempt := c.forwarder.supervise(r.Context(), to)
			response, err = c.forwarder.send(r.Clone(ctx), body, to, attempt) //nolint:bodyclose // the caller closes it
			if err != nil {
				attempt.end()
				return err
			}
			context.AfterFunc(ctx, closeBody)
			response.Body = supervisedBody(ctx, response.Body, attempt)
			return nil
		}
		k := key(withBody(r.Context(), r, body.forKey()))
		err = c.forwarder.deliver(r.Context(), outgoingRequest{key: k, usesTLS: asksForTLS(r.URL), size: body.size, remote: send})
		if err != nil {
			closeBody()
		}
		return response, err
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func (f *forwarder) newTransport() *http.Transport {
	return &http.Transport{
		DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return f.dial(ctx, address) },
		TLSClientConfig: f.PeerTLS.Clone(), TLSHandshakeTimeout: handshakeTimeout, ExpectContinueTimeout: handshakeTimeout, DisableCompression: true,
		// A request that meets the owner's closing of an idle connection has an unknown outcome, so this side closes first.
		MaxIdleConnsPerHost: 64, IdleConnTimeout: 4 * time.Second,
	}
}

// withBody returns a shallow copy of the request that reads the body from its beginning, and has no ticket.
func withBody(ctx context.Context, r *http.Request, body payload) *http.Request {
	r = r.WithContext(ctx)
	r.Body, r.GetBody = body.reader(), nil
	r.ContentLength, r.TransferEncoding = body.length, nil
	if _, routed := r.Header[routedHeader]; routed {
		r.Header = maps.Clone(r.Header)
		delete(r.Header, routedHeader)
		delete(r.Header, streamedHeader)
	}
	return r
}

func writeFailure(w http.ResponseWriter, err error) {
	outcome, status := "not-executed", http.StatusServiceUnavailable
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	switch {
	case !errors.Is(err, ErrNotExecuted) && errors.Is(err, context.DeadlineExceeded):
		outcome, status = "unknown", http.StatusGatewayTimeout
	case !errors.Is(err, ErrNotExecuted):
		outcome, status = "unknown", http.StatusBadGateway
	case tooLarge:
		status = http.StatusRequestEntityTooLarge
	case errors.Is(err, errOtherKey), errors.Is(err, errBodyConsumed), errors.Is(err, errNoPeerTLS):
		status = http.StatusInternalServerError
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
