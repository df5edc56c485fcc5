package sqlfence

import (
	"context"
	"io"
	"sync"
)

// Aborter lets a call that has run out of time close the connection of its transaction from another goroutine. That ends every wait for the
// database, whatever its context. The connection attaches itself when the transaction begins, and detaches itself before it returns to its
// pool, so no later user can be hit.
type Aborter struct {
	mu      sync.Mutex
	conn    io.Closer
	aborted bool
}

// AborterKey is the key of a context's *Aborter.
type AborterKey struct{}

// AborterOf returns the aborter of the call that a context belongs to, or nil.
func AborterOf(ctx context.Context) *Aborter {
	aborter, _ := ctx.Value(AborterKey{}).(*Aborter)
	return aborter
}

// Attach names the connection, or with nil says that there is none. It closes a connection that comes too late.
func (a *Aborter) Attach(conn io.Closer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.conn = conn
	a.closeIfAborted()
}

// Abort closes the connection, and every later one.
func (a *Aborter) Abort() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.aborted = true
	a.closeIfAborted()
}

func (a *Aborter) closeIfAborted() {
	if a.aborted && a.conn != nil {
		_ = a.conn.Close() // the blocked call gets an error in any case
	}
}
