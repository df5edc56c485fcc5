package sqlfence

import (
	"context"
	"io"
	"sync"
)

// Line lets a call that has run out of time close the connection of its transaction from another goroutine. That ends every wait for the
// database, whatever its context. The connection attaches itself when the transaction begins, and detaches itself before it returns to its
// pool, so no later user can be hit.
type Line struct {
	mu   sync.Mutex
	conn io.Closer
	cut  bool
}

// LineKey is the key of a context's *Line.
type LineKey struct{}

// LineOf returns the line of the call that a context belongs to, or nil.
func LineOf(ctx context.Context) *Line {
	line, _ := ctx.Value(LineKey{}).(*Line)
	return line
}

// Attach names the connection, or with nil says that there is none. It closes a connection that comes too late.
func (l *Line) Attach(conn io.Closer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conn = conn
	l.closeIfCut()
}

// Cut closes the connection, and every later one.
func (l *Line) Cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = true
	l.closeIfCut()
}

func (l *Line) closeIfCut() {
	if l.cut && l.conn != nil {
		_ = l.conn.Close() // the blocked call gets an error in any case
	}
}
