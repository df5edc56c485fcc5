package raftnode

import (
	"context"
	"sync"
)

// group tracks goroutines. Unlike sync.WaitGroup, it supports waiting with a timeout and while goroutines are being added.
type group struct {
	mu      sync.Mutex
	running int
	waiters chan struct{} // closed when running drops to 0; nil without waiters
}

// Go runs f in a goroutine of the group.
func (g *group) Go(f func()) {
	g.mu.Lock()
	g.running++
	g.mu.Unlock()
	go func() {
		defer g.end()
		f()
	}()
}

// await runs a call that cannot be canceled in a goroutine of the group, and returns early if the context ends.
func (g *group) await(ctx context.Context, call func() error) error {
	got := make(chan error, 1)
	g.Go(func() { got <- call() })
	select {
	case err := <-got:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (g *group) end() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running--
	if g.running == 0 && g.waiters != nil {
		close(g.waiters)
		g.waiters = nil
	}
}

// idle returns a channel that is closed once all goroutines of the group have returned.
func (g *group) idle() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running == 0 {
		closed := make(chan struct{})
		close(closed)
		return closed
	}
	if g.waiters == nil {
		g.waiters = make(chan struct{})
	}
	return g.waiters
}
