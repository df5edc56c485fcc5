package service

import (
	"bufio"
	"bytes"
	"net"
	"net/http"
	"slices"
)

// withReceipt adds the receipt for a ticket to the response, and returns the writer to use from then on. That is w itself for all but
// protocol upgrades, because frameworks rely on its concrete type and its optional interfaces.
func withReceipt(w http.ResponseWriter, r *http.Request, t ticket, v verdict) http.ResponseWriter {
	if t.text == "" {
		return w
	}
	w.Header().Set(receiptHeader, t.receipt(v))
	if r.Header.Get("Upgrade") == "" {
		return w
	}
	return &upgradeWriter{ResponseWriter: w, receipt: t.receipt(v), origin: t.origin}
}

// upgradeWriter keeps the receipt in the response of a handler that hijacks the connection. Many WebSocket libraries then write the
// response's header themselves, and ignore that of the writer.
type upgradeWriter struct {
	http.ResponseWriter

	receipt     string
	origin      origin
	wroteHeader bool
}

func (w *upgradeWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *upgradeWriter) Flush() { _ = http.NewResponseController(w.ResponseWriter).Flush() }

func (w *upgradeWriter) WriteHeader(status int) {
	w.wroteHeader = true
	w.ResponseWriter.WriteHeader(status)
}

// WriteHeaderNow is for Gin, whose writer postpones the header. WebSocket libraries look for this method before they hijack.
func (w *upgradeWriter) WriteHeaderNow() {
	if gin, ok := w.ResponseWriter.(interface{ WriteHeaderNow() }); ok {
		gin.WriteHeaderNow()
	}
}

func (w *upgradeWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	if w.origin != direct {
		conn = forwardedConn{conn}
	}
	if w.wroteHeader {
		return conn, buffers, nil
	}
	conn = &upgradedConn{Conn: conn, pending: []byte(receiptHeader + ": " + w.receipt + "\r\n")}
	return conn, bufio.NewReadWriter(buffers.Reader, bufio.NewWriter(conn)), nil
}

// upgradedConn inserts one header line after the first line that is written to it, which is the status line.
type upgradedConn struct {
	net.Conn

	pending []byte
}

func (c *upgradedConn) Write(p []byte) (int, error) {
	if c.pending == nil || !bytes.ContainsRune(p, '\n') {
		return c.Conn.Write(p)
	}
	end := bytes.IndexByte(p, '\n') + 1
	whole := slices.Concat(p[:end], c.pending, p[end:])
	c.pending = nil
	if _, err := c.Conn.Write(whole); err != nil {
		return 0, err
	}
	return len(p), nil
}
