package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// A forwarded request passes the owner's router and outer middleware, so it has to be forwarded as it was before this worker's had
// changed it. The server keeps the original URI in every request. The other parts are known only if KeepRequests has copied them.

// KeepRequests wraps a server's outermost handler, and keeps a copy of each request as the client has sent it. [Service.HTTP] then
// forwards that copy. Use it if middleware between the two changes more than the URL: for example, if it removes credentials, adds to a
// header, decompresses the body or parses a multipart form.
func (s *Service[T]) KeepRequests(server http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kept := &keptRequest{request: r.Clone(r.Context()), body: keptBody{ReadCloser: http.NoBody, limit: s.forwarder.MaxBody}}
		r = r.WithContext(context.WithValue(r.Context(), keptKey{}, kept))
		if r.Body != nil && r.Body != http.NoBody {
			kept.body.ReadCloser = r.Body
			r.Body = &kept.body
		}
		server.ServeHTTP(w, r)
	})
}

type keptKey struct{}

type keptRequest struct {
	request *http.Request
	body    keptBody
}

// keptBody copies a body while it is read. It does not read ahead, because the server's other routes may stream bodies of any size.
type keptBody struct {
	io.ReadCloser

	limit int64
	size  int64
	data  []byte // nil once the size exceeds the limit by more than keptSlack
}

// keptSlack covers what is read beyond the limit to find that a body has to be streamed.
const keptSlack = 64 << 10

func (b *keptBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.size += int64(n)
	if b.size-keptSlack > b.limit {
		b.data = nil
	} else {
		b.data = append(b.data, p[:n]...)
	}
	return n, err
}

// Close leaves that to the server, because middleware may close a body of which it has read only a part.
func (*keptBody) Close() error { return nil }

// whole reads the rest of the body.
func (b *keptBody) whole() ([]byte, error) {
	_, err := io.Copy(io.Discard, http.MaxBytesReader(nil, b, b.limit))
	if err == nil && b.size > b.limit {
		err = &http.MaxBytesError{Limit: b.limit}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w: %w", ErrNotExecuted, errBody, err)
	}
	return b.data, nil
}

// receivedHeader returns the earliest known version of a request's header.
func receivedHeader(r *http.Request) http.Header {
	if kept, ok := r.Context().Value(keptKey{}).(*keptRequest); ok {
		return kept.request.Header
	}
	return r.Header
}

var errBodyConsumed = errors.New("outer middleware has read the body, so it cannot be forwarded; wrap the server's handler in KeepRequests")

// asReceived returns the earliest known version of a request and of its body. The caller has read that body from r.
func asReceived(r *http.Request, body payload) (_ *http.Request, _ payload, err error) {
	ctx := r.Context()
	switch kept, ok := ctx.Value(keptKey{}).(*keptRequest); {
	case ok && body.tail == nil:
		r = kept.request
		body.head, err = kept.body.whole()
		body = inMemory(body.head)
	case ok && kept.body.size == int64(len(kept.body.data)): // the owner applies the limit
		r = kept.request
		body = payload{head: kept.body.data, tail: kept.body.ReadCloser, length: r.ContentLength}
	case ok:
		err = fmt.Errorf("%w: %w", ErrNotExecuted, &http.MaxBytesError{Limit: kept.body.limit})
	case body.length != 0:
	case r.MultipartForm == nil && len(r.PostForm) > 0: // middleware has looked at a form value, such as a CSRF token
		body = inMemory([]byte(r.PostForm.Encode()))
	case r.MultipartForm != nil || r.ContentLength > 0:
		err = fmt.Errorf("%w: %w", ErrNotExecuted, errBodyConsumed)
	}
	if err != nil {
		return nil, payload{}, err
	}
	r = withBody(ctx, r, body)
	if target, err := url.ParseRequestURI(r.RequestURI); err == nil { // a request that no server has received has only its URL
		r.URL = target
		// Opaque keeps the client's own escaping, on which a signature may depend. With two slashes, it would be taken for a host.
		if path, _, _ := strings.Cut(r.RequestURI, "?"); strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "//") {
			r.URL.Opaque = path
		}
	}
	return r, body, nil
}
