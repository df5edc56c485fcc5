package service

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
)

// streamedHeader tells the owner not to read a body before it has accepted the request, because the sender can send it only once.
const streamedHeader = "Weir-Streamed"

var (
	errBody         = errors.New("cannot read the body")
	errBodyStreamed = errors.New("a body above MaxBody is streamed, so only the owner's handler can read it")
)

// payload is the body of a request.
type payload struct {
	// head is in memory. It is the whole body unless there is a tail.
	head []byte
	tail io.Reader
	// length is that of the whole body, or -1 if it is not known.
	length int64
}

func inMemory(data []byte) payload { return payload{head: data, length: int64(len(data))} }

func (p payload) size() int { return len(p.head) }

// reader reads the body from its beginning.
func (p payload) reader() io.ReadCloser {
	switch {
	case p.tail != nil:
		return io.NopCloser(io.MultiReader(bytes.NewReader(p.head), p.tail))
	case len(p.head) > 0:
		return io.NopCloser(bytes.NewReader(p.head))
	default:
		return http.NoBody
	}
}

// forKey returns what a key function may read. It must be the same at the sender and at the owner.
func (p payload) forKey() payload {
	if p.tail == nil {
		return p
	}
	return payload{tail: readerFunc(func([]byte) (int, error) { return 0, errBodyStreamed }), length: p.length}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// readBody reads a body of up to MaxBody, and closes it. It leaves a larger one open, to be streamed.
func (f *forwarder) readBody(r *http.Request) (body payload, err error) {
	if r.Body == nil || r.Body == http.NoBody {
		return payload{}, nil
	}
	defer func() {
		if body.tail == nil {
			_ = r.Body.Close()
		}
	}()
	var head []byte
	limit := max(f.MaxBody, f.MaxStreamedBody)
	if r.ContentLength <= f.MaxBody && receivedHeader(r)[streamedHeader] == nil {
		head, err = io.ReadAll(io.LimitReader(r.Body, max(f.MaxBody, f.MaxBody+1)))
		if err != nil {
			return payload{}, fmt.Errorf("%w: %w: %w", ErrNotExecuted, errBody, err)
		}
		if int64(len(head)) <= f.MaxBody {
			return inMemory(head), nil
		}
	}
	if limit == f.MaxBody || r.ContentLength > limit {
		return payload{}, fmt.Errorf("%w: %w; the service accepts %d bytes (MaxStreamedBody)", ErrNotExecuted, &http.MaxBytesError{Limit: limit}, limit)
	}
	body = payload{head: head, tail: http.MaxBytesReader(nil, r.Body, limit-int64(len(head))), length: r.ContentLength}
	if body.length < max(1, int64(len(head))) { // a client's zero means unknown, and middleware may have decompressed the body
		body.length = -1
	}
	return body, nil
}

// sharedTail lets one attempt read the tail of a body. The transport reads on a goroutine of its own, even after the attempt has ended.
type sharedTail struct {
	tail io.Reader
	// decided is used by the first read, or by revoke.
	decided sync.Once
	used    bool
	failure atomic.Pointer[error]
}

func (t *sharedTail) Read(p []byte) (int, error) {
	t.decided.Do(func() { t.used = true })
	if !t.used {
		return 0, errBodyStreamed
	}
	n, err := t.tail.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		t.failure.Store(&err)
	}
	return n, err
}

// revoke returns the result of an attempt, which can be repeated only if the tail is unread.
func (t *sharedTail) revoke(result error) error {
	t.decided.Do(func() {})
	if failure := t.failure.Load(); failure != nil {
		return fmt.Errorf("%w: the owner has received a part of the body: %w", ErrOutcomeUnknown, *failure)
	}
	if failed, again := errors.AsType[*undelivered](result); again && t.used {
		return fmt.Errorf("%w: the owner has changed, and the body is too large to be sent again: %w", ErrNotExecuted, failed.cause)
	}
	return result
}
