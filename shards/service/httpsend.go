package service

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"strings"
	"sync"
	"sync/atomic"
)

// send makes one attempt at one worker. It changes the URL and the header of r.
func (f *forwarder) send(r *http.Request, body payload, to destination, attempt *supervision) (*http.Response, error) {
	var shared sharedTail
	if body.tail != nil {
		shared.tail, body.tail = body.tail, &shared
		attempt.streaming(f.downloadGrace)
	}
	if asksForStream(r) {
		attempt.streaming(f.StreamGrace)
	}
	response, err := f.exchange(r, body, to)
	if err != nil {
		return nil, shared.revoke(err)
	}
	attempt.streaming(f.graceOf(response.StatusCode == http.StatusSwitchingProtocols || strings.HasPrefix(response.Header.Get("Content-Type"), eventStream)))
	return response, nil
}

func (f *forwarder) exchange(r *http.Request, body payload, to destination) (*http.Response, error) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	out := withBody(httptrace.WithClientTrace(r.Context(), trace), r, body)
	out.URL.Scheme, out.URL.Host = "http", to.Address
	if f.PeerTLS != nil {
		out.URL.Scheme = "https"
	}
	delete(out.Header, "Expect") // the client has sent its body already, or sends it once that is read
	if body.tail != nil {
		out.Header["Expect"], out.Header[streamedHeader] = []string{"100-continue"}, []string{"1"}
	} else if body.length == 0 {
		// Without a body, net/http would repeat a GET by itself after a broken connection. With this encoding, it sends no chunks.
		out.Body = io.NopCloser(bytes.NewReader(nil))
		out.TransferEncoding = []string{"identity"}
	}
	out.Header[routedHeader] = to.ticket.values()
	response, err := f.http.RoundTrip(out)
	switch {
	case err != nil && !connected.Load():
		return nil, &undelivered{err}
	case err != nil:
		return nil, brokenConnection(err)
	}
	if err := f.checkResponse(response, to); err != nil {
		_ = response.Body.Close()
		return nil, err
	}
	return response, nil
}

// checkResponse returns nil if the caller may be given the response. It removes the receipt.
func (f *forwarder) checkResponse(response *http.Response, to destination) error {
	v := f.readReceipt(to, response.Header[receiptHeader])
	response.Header.Del(receiptHeader)
	switch {
	case v == served:
		return nil
	case v != noReceipt:
		_, _ = io.CopyN(io.Discard, response.Body, 1024) // so that the connection can be used again
		return v.refusal(to)
	case f.needsNoReceipt(response.StatusCode):
		response.Header.Set(OutcomeHeader, "unknown")
		return nil
	default:
		return missingReceipt(to, fmt.Sprint("status ", response.StatusCode))
	}
}

// needsNoReceipt reports whether a status is one with which outer middleware fails a request: after a panic or a timeout, at a rate limit,
// or for its credentials. Such a status claims nothing about the key, and the caller has to see it. A request that a worker forwards has
// been validated there already, so a rejection of its content or credentials points to a wrong setup.
func (f *forwarder) needsNoReceipt(status int) bool {
	switch status {
	case http.StatusTooManyRequests, http.StatusInternalServerError, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden:
		return f.self == ""
	default:
		return false
	}
}

// relay makes one attempt at one worker, and copies its response. After an error it has written nothing.
func (f *forwarder) relay(w http.ResponseWriter, r *http.Request, body payload, to destination) error {
	original, body, err := asReceived(r, body)
	if err != nil {
		return err
	}
	ctx, attempt := f.supervise(r.Context(), to)
	defer attempt.end()
	if body.tail != nil {
		attempt.interruptWith(func() { interruptReads(w) })
	}
	outer := w.Header().Clone()
	proxy := httputil.ReverseProxy{
		BufferPool: &f.buffers,
		Rewrite: func(p *httputil.ProxyRequest) {
			// The owner should see what it would have seen without this hop.
			p.Out.URL.RawQuery = p.In.URL.RawQuery
			for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
				if values, ok := p.In.Header[name]; ok {
					p.Out.Header[name] = values
				}
			}
			if willCompress(outer) {
				p.Out.Header.Del("Accept-Encoding")
			}
		},
		Transport: roundTripper(func(out *http.Request) (*http.Response, error) { return f.send(out, body, to, attempt) }),
		ErrorLog:  f.quiet,
		ModifyResponse: func(response *http.Response) error {
			attempt.interruptWith(func() { _ = interruptWrites(w) })
			clear(w.Header())
			mergeHeaders(response.Header, outer)
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, cause error) { err = cause },
	}
	proxy.ServeHTTP(w, original.WithContext(ctx))
	return err
}

// supervisedBody ends an attempt with its response. The transport ignores the context after an upgrade, so that body is closed here.
func supervisedBody(ctx context.Context, body io.ReadCloser, attempt *supervision) io.ReadCloser {
	supervised := &attemptBody{ReadCloser: body, attempt: attempt}
	upgraded, ok := body.(io.Writer)
	if !ok {
		return supervised
	}
	context.AfterFunc(ctx, func() {
		if endedBySupervision(ctx) != nil {
			_ = body.Close()
		}
	})
	return struct {
		io.ReadCloser
		io.Writer
	}{supervised, upgraded}
}

type attemptBody struct {
	io.ReadCloser

	attempt *supervision
}

func (b *attemptBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		b.attempt.end()
	}
	return n, err
}

func (b *attemptBody) Close() error {
	defer b.attempt.end()
	return b.ReadCloser.Close()
}

// copyBuffers saves the proxy a large allocation for each response.
type copyBuffers struct{ pool sync.Pool }

type copyBuffer = [32 << 10]byte

func (b *copyBuffers) Get() []byte {
	if buffer, ok := b.pool.Get().(*copyBuffer); ok {
		return buffer[:]
	}
	return new(copyBuffer)[:]
}

func (b *copyBuffers) Put(buffer []byte) { b.pool.Put((*copyBuffer)(buffer)) }

// willCompress reports whether outer middleware has announced that it compresses the response. Some does so even if the owner has
// compressed it already, and then names only one of the two encodings.
func willCompress(outer http.Header) bool {
	return outer.Get("Content-Encoding") != "" || strings.Contains(strings.ToLower(strings.Join(outer["Vary"], ",")), "accept-encoding")
}

// mergeHeaders completes the owner's header with the fields that this worker's outer middleware has set. The same middleware has run at
// the owner, and browsers reject some repeated fields, so the owner's values replace this worker's.
func mergeHeaders(owners, outer http.Header) {
	for name, values := range outer {
		switch _, replaced := owners[name]; {
		case name == "Content-Encoding": // this worker encodes the body once more
			owners[name] = append(owners[name], values...)
			owners.Del("Content-Length")
		case !replaced:
			owners[name] = values
		}
	}
}
