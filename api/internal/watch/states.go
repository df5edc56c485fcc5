package watch

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

const (
	// checkpointEvery aligns the states that are rebuilt from a snapshot, so that nearby requests share one.
	checkpointEvery = 1024
	// maxReplay is the distance from a cached state beyond which a snapshot is likely to be closer.
	maxReplay = 8 * checkpointEvery
	// A cached state keeps the old version of every row that has changed since in memory, so few are kept, and only briefly.
	cachedStates, cacheStatesFor = 6, time.Minute
)

// stateCache keeps recently used states for the next page of a list, the watch that follows it, and nearby indexes.
type stateCache struct {
	replaying chan struct{} // held while a missing state is built

	mu     sync.Mutex
	states []cachedState // least recently used first
}

type cachedState struct {
	view  *fsm.View
	index uint64
	// rebuilt is set if the state descends from a snapshot, and so shares no memory with the live state.
	rebuilt bool
	idle    time.Duration
}

func (c *stateCache) put(state cachedState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.states = append(slices.DeleteFunc(c.states, func(old cachedState) bool { return old.index == state.index }), state)
	c.states = slices.Delete(c.states, 0, max(0, len(c.states)-cachedStates))
}

// nearest returns the newest state at or below index.
func (c *stateCache) nearest(index uint64) (best cachedState, ok bool) {
	c.mu.Lock()
	for _, state := range c.states {
		if state.index <= index && (!ok || state.index > best.index) {
			best, ok = state, true
		}
	}
	c.mu.Unlock()
	best.idle = 0
	if ok {
		c.put(best)
	}
	return best, ok
}

func (c *stateCache) dropRebuilt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.states = slices.DeleteFunc(c.states, func(state cachedState) bool { return state.rebuilt })
}

func (c *stateCache) age(elapsed time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.states {
		c.states[i].idle += elapsed
	}
	c.states = slices.DeleteFunc(c.states, func(state cachedState) bool { return state.idle >= cacheStatesFor })
}

// StateAt returns the state after an entry that this server has applied. It replays the log from the nearest cached state
// or, if none is near, from one that the replica rebuilds from a snapshot.
func (e *Engine) StateAt(ctx context.Context, index uint64) (*fsm.View, error) {
	if state, ok := e.states.nearest(index); ok && state.index == index {
		return state.view, nil
	}
	select {
	case e.states.replaying <- struct{}{}:
		defer func() { <-e.states.replaying }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if base, ok := e.states.nearest(index); ok && index-base.index <= maxReplay {
		if view, err := e.advance(ctx, base, index); !apierror.Is(err, apierror.IndexTooOld) {
			return view, err
		}
	}
	oldest, err := e.log.OldestIndex()
	if err != nil {
		return nil, err
	}
	base := cachedState{index: min(index, max(oldest, index-index%checkpointEvery)), rebuilt: true}
	if base.index >= oldest {
		e.states.dropRebuilt() // keep at most one full copy
	}
	base.view, err = e.host.StateAt(ctx, base.index)
	if err != nil {
		return nil, err
	}
	e.states.put(base)
	return e.advance(ctx, base, index)
}

func (e *Engine) advance(ctx context.Context, base cachedState, index uint64) (*fsm.View, error) {
	r := e.newReplayer(base.view, base.index)
	if err := r.skipTo(ctx, index); err != nil {
		return nil, err
	}
	e.states.put(cachedState{view: r.view, index: index, rebuilt: base.rebuilt})
	return r.view, nil
}
