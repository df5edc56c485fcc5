package worker

import (
	"context"
	"sync"

	"github.com/weir-project/weir/fsm"
)

// At a checkpoint, a shard only pauses to read its value (arrive.go). The action therefore has a goroutine of its own, and can be given
// to any running shard, whether or not that has arrived. The invariant is that nothing which the action does or fails to do holds the
// handler, ends its ownership, or delays its stop by more than a moment. A stale action is fenced by its token instead.

// besideActions counts the running actions of a shard's checkpoints. A canceled one may still be running when the next begins.
type besideActions struct {
	running  sync.WaitGroup
	isClosed bool // guarded by the incarnation's lock
}

// actBeside starts the action of a checkpoint. The incarnation's lock must be held, and the shard must have been reported as running.
func (s *Shard) actBeside(m *knownBarrier, order *fsm.BarrierOrder) {
	if s.arrival.beside.isClosed || !s.ready.Load() {
		return
	}
	ctx, cancel := context.WithCancel(s.handler)
	go func() {
		defer cancel()
		select {
		case <-m.ended:
		case <-m.superseded:
		case <-ctx.Done():
		}
	}()
	s.arrival.beside.running.Go(func() { s.act(ctx, m, order) })
}

// awaitActions gives the actions of a shard whose handler has returned a moment to do the same.
func (s *Shard) awaitActions() {
	s.inc.Lock()
	s.arrival.beside.isClosed = true
	s.inc.Unlock()
	returned := make(chan struct{})
	go func() {
		s.arrival.beside.running.Wait()
		close(returned)
	}()
	s.awaitBriefly(returned)
}

// InCheckpointAction reports whether ctx belongs to the action of a checkpoint, whose work says nothing about the handler's.
func InCheckpointAction(ctx context.Context) bool {
	action := ActionOf(ctx)
	return action != nil && action.Checkpoint
}
