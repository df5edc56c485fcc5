package service

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// bufferedResponse is what net/http buffers, and so the most that a handler can write without waiting for its client.
const bufferedResponse = 2048

// executeHTTP runs a handler as an [execution].
func executeHTTP(r *request, next http.Handler, w http.ResponseWriter, received *http.Request, body payload) (failure string) {
	out := &responseWriter{ResponseWriter: w, request: r}
	defer func() { out.stream.end() }()
	if body.tail != nil {
		upload := r.openStream(r.ownership.dispatch.forwarder.StreamGrace, func() { interruptReads(w) })
		defer upload.end()
		body.tail = &uploadReader{Reader: body.tail, stream: upload}
	}
	if asksForStream(received) { // a framework's adapter may bypass the writer
		out.beginStream(true)
	}
	next.ServeHTTP(out, withBody(r, received, body))
	if own, ok := w.(interface{ Status() int }); ok && out.status == 0 { // for the same reason
		out.status = own.Status()
	}
	// A handler that returns because its context has ended must not seem to have succeeded.
	switch {
	case out.hijacked:
	case r.inDoubt.Load() && out.status == 0:
		writeFailure(w, fmt.Errorf("%w: %w", ErrOutcomeUnknown, errNotSaved))
	case r.inDoubt.Load() && out.status < http.StatusBadRequest:
		panic(http.ErrAbortHandler)
	case !r.interrupted():
	case out.stream != nil:
		if interruptWrites(w) != nil {
			panic(http.ErrAbortHandler)
		}
	case out.status == 0:
		writeFailure(w, fmt.Errorf("%w: %w", ErrOutcomeUnknown, ErrStopping))
	}
	if out.status < http.StatusInternalServerError || out.status == http.StatusNotImplemented {
		return ""
	}
	return fmt.Sprint("the status ", out.status)
}

func asksForStream(r *http.Request) bool {
	upgrade, accept := r.Header["Upgrade"], r.Header["Accept"]
	return r.Method == http.MethodGet && (len(upgrade) > 0 && strings.EqualFold(upgrade[0], "websocket") || len(accept) > 0 && accept[0] == eventStream)
}

const eventStream = "text/event-stream"

// interruptWrites fails if outer middleware hides the connection. A blocked write then ends only with its client, but delays no shard.
func interruptWrites(w http.ResponseWriter) error {
	return http.NewResponseController(w).SetWriteDeadline(time.Unix(1, 0))
}

func interruptReads(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0))
}

// uploadReader ends its stream with the body. What the handler does after that is an ordinary request, for which a move waits.
type uploadReader struct {
	io.Reader

	stream *stream
	total  int64
}

func (u *uploadReader) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	r := u.stream.request
	r.countBytes(&u.total, n)
	if errors.Is(err, io.EOF) {
		u.stream.end()
	}
	if !r.counted.Load() { // the shard has moved on, so nothing could be committed
		r.cut.Store(true)
		return 0, ErrStopping
	}
	return n, err
}

// responseWriter notes the status of a response, and whether it becomes a stream. It has the optional methods that frameworks expect.
type responseWriter struct {
	http.ResponseWriter

	request *request
	status  int
	written int64
	stream  *stream
	// ofEvents marks a stream of events, as opposed to a download.
	ofEvents, hijacked bool
}

func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// beginStream gives a download more time than a stream of events, because it can be completed without the shard.
func (w *responseWriter) beginStream(ofEvents bool) {
	if w.hijacked || w.stream != nil && (w.ofEvents || !ofEvents) {
		return
	}
	previous := w.stream
	w.ofEvents = ofEvents
	w.stream = w.request.openStream(w.request.ownership.dispatch.forwarder.graceOf(ofEvents), func() { _ = interruptWrites(w.ResponseWriter) })
	previous.end()
}

func (w *responseWriter) WriteHeader(status int) {
	if w.status < http.StatusOK {
		w.status = status
	}
	if w.request.inDoubt.Load() {
		w.Header().Set(OutcomeHeader, "unknown")
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *responseWriter) beforeWrite(n int) {
	w.status = max(w.status, http.StatusOK)
	w.request.countBytes(&w.written, n)
	if w.written > bufferedResponse {
		w.beginStream(false)
	}
}

func (w *responseWriter) Write(p []byte) (int, error) {
	w.beforeWrite(len(p))
	return w.ResponseWriter.Write(p)
}

func (w *responseWriter) WriteString(s string) (int, error) {
	w.beforeWrite(len(s))
	return io.WriteString(w.ResponseWriter, s)
}

// ReadFrom exists because some wrappers keep Hijack only for a writer that has it.
func (w *responseWriter) ReadFrom(r io.Reader) (int64, error) {
	buffers := &w.request.ownership.dispatch.forwarder.buffers
	buffer := buffers.Get()
	defer buffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{w}, r, buffer)
}

func (w *responseWriter) Flush() { _ = w.FlushError() }

func (w *responseWriter) FlushError() error {
	w.beforeWrite(0)
	if !w.ofEvents {
		w.beginStream(w.Header()["Content-Length"] == nil)
	}
	if w.status < http.StatusInternalServerError {
		w.request.countMessage()
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// CloseNotify is deprecated in net/http, but Gin's streams need it.
func (w *responseWriter) CloseNotify() <-chan bool {
	closed := make(chan bool, 1)
	go func() {
		<-w.request.Done()
		closed <- true
	}()
	return closed
}

// WriteHeaderNow is as for an [upgradeWriter].
func (w *responseWriter) WriteHeaderNow() {
	if gin, ok := w.ResponseWriter.(interface{ WriteHeaderNow() }); ok {
		gin.WriteHeaderNow()
	}
}

// Hijack ties the stream to the connection, because a handler may leave that to other goroutines and return.
func (w *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	tracked := &hijackedConn{Conn: conn}
	tracked.stream = w.request.openStream(w.request.ownership.dispatch.forwarder.StreamGrace, func() {
		go func() { _ = tracked.Close() }() // it ends the stream, whose lock is held here
	})
	w.hijacked = true
	w.stream.end()
	w.request.countMessage()
	if buffers.Writer.Buffered() == 0 {
		buffers.Writer.Reset(tracked)
	}
	if buffers.Reader.Buffered() == 0 {
		buffers = bufio.NewReadWriter(bufio.NewReader(tracked), buffers.Writer)
	}
	return tracked, buffers, nil
}

// hijackedConn counts each read and write as a message.
type hijackedConn struct {
	net.Conn

	stream *stream
}

func (c *hijackedConn) Read(p []byte) (int, error) { return c.count(c.Conn.Read(p)) }

func (c *hijackedConn) Write(p []byte) (int, error) { return c.count(c.Conn.Write(p)) }

func (c *hijackedConn) count(n int, err error) (int, error) {
	if n > 0 {
		c.stream.request.countMessage()
	}
	return n, err
}

func (c *hijackedConn) Close() error {
	c.stream.end()
	return c.Conn.Close()
}
