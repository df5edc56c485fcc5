package worker

import (
	"context"
	"sync"
	"sync/atomic"
)

// Writer is a transaction that a shard's gate has admitted.
type Writer struct {
	shard   *Shard
	hasLeft bool // guarded by the gate's lock
}

// writerKey marks the context of a transaction. It has the shard, because one transaction may run inside another shard's.
type writerKey struct{ shard *Shard }

// writeGate stops a shard's fenced transactions while it is at a barrier.
type writeGate struct {
	// unsettled means that a commit has an unknown outcome, so the store may still change.
	unsettled atomic.Bool

	mu       sync.Mutex
	writers  int
	reopened chan struct{} // nil while the gate is open
	drained  chan struct{} // closed when the gate is closed, and has no writers left
}

// close admits no further writers. The result is closed when the present ones have left.
func (g *writeGate) close() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reopened, g.drained = make(chan struct{}), make(chan struct{})
	if g.writers == 0 {
		close(g.drained)
	}
	return g.drained
}

func (g *writeGate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.reopened)
	g.reopened = nil
}

// enter returns nil, or else the channel to wait for. A transaction inside another is always admitted: the shard cannot arrive before the
// outer one has ended, and that waits for the inner one.
func (g *writeGate) enter(outer *Writer) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if isNested := outer != nil && !outer.hasLeft; g.reopened != nil && !isNested {
		return g.reopened
	}
	g.writers++
	return nil
}

// inWrite reports whether ctx belongs to one of the shard's open transactions.
func (s *Shard) inWrite(ctx context.Context) bool {
	w, _ := ctx.Value(writerKey{s}).(*Writer)
	s.arrival.gate.mu.Lock()
	defer s.arrival.gate.mu.Unlock()
	return w != nil && !w.hasLeft
}

// BeginWrite waits while the shard is at a barrier. Unless it returns an error, the caller must call [Writer.End].
func (s *Shard) BeginWrite(ctx context.Context) (*Writer, error) {
	if InCheckpointAction(ctx) { // the gate is open during that action
		return nil, errWriteInAction
	}
	outer, _ := ctx.Value(writerKey{s}).(*Writer)
	for {
		reopened := s.arrival.gate.enter(outer)
		if reopened == nil {
			return &Writer{shard: s}, nil
		}
		if ActionOf(ctx) != nil {
			return nil, errWriteInAction
		}
		select {
		case <-reopened:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.owned.Done():
			return nil, s.Check()
		}
	}
}

// Context returns the context for the transaction's function.
func (w *Writer) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, writerKey{w.shard}, w)
}

// End takes whether the transaction's outcome is known.
func (w *Writer) End(settled bool) {
	g := &w.shard.arrival.gate
	if !settled {
		g.unsettled.Store(true)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	w.hasLeft = true
	if g.writers--; g.writers == 0 && g.reopened != nil {
		close(g.drained)
	}
}
