package worker

import (
	"context"
	"sync"
	"sync/atomic"
)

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

// enter returns nil, or else the channel to wait for.
func (g *writeGate) enter() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reopened == nil {
		g.writers++
	}
	return g.reopened
}

// BeginWrite waits while the shard is at a barrier. Unless it returns an error, the caller must call EndWrite.
func (s *Shard) BeginWrite(ctx context.Context) error {
	for {
		reopened := s.arrival.gate.enter()
		if reopened == nil {
			return nil
		}
		if ActionOf(ctx) != nil {
			return errWriteInAction
		}
		select {
		case <-reopened:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.owned.Done():
			return s.Check()
		}
	}
}

// EndWrite takes whether the transaction's outcome is known.
func (s *Shard) EndWrite(settled bool) {
	g := &s.arrival.gate
	if !settled {
		g.unsettled.Store(true)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.writers--; g.writers == 0 && g.reopened != nil {
		close(g.drained)
	}
}
