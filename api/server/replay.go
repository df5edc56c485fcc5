package server

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/fsm"
)

// Log is an optional interface of a [Backend] that reads the committed log. The services Changes and Overview need it.
type Log interface {
	// Entries yields the entries that hold commands, from after+1 to through, which must be applied. It stops after yielding
	// an error, which is IndexTooOld if an entry has been compacted.
	Entries(ctx context.Context, after, through uint64) iter.Seq2[fsm.Entry, error]
	// OldestIndex returns the lowest index that [Backend.StateAt] accepts.
	OldestIndex() (uint64, error)
	// Changed returns a channel that is closed when the next entry or snapshot is applied.
	Changed() <-chan struct{}
}

func (s *Server) log() (Log, error) {
	if log, ok := s.replica.(Log); ok {
		return log, nil
	}
	return nil, &Error{Kind: BadRequest, Text: "this server's backend cannot read its log; use a server started with: weir server"}
}

// replayer applies committed entries a second time, to a private fork of the state. Finding changes this way costs the live
// state machine nothing, and works for past entries too.
type replayer struct {
	log   Log
	state *fsm.State
	view  *fsm.View
	// index is the last entry that was replayed. It exceeds the view's index if that entry is one of Raft's own.
	index uint64
}

// replayedEntry is an entry, its verdicts, and the states before and after it.
type replayedEntry struct {
	fsm.Entry
	verdicts []fsm.Verdict
	diff     fsm.Diff
}

// newReplayer continues from view, which is the state at index.
func (s *Server) newReplayer(log Log, view *fsm.View, index uint64) *replayer {
	s.forking.Lock()
	defer s.forking.Unlock()
	return &replayer{log: log, state: view.Fork(), view: view, index: index}
}

// each replays the entries up to through, or until visit returns false.
func (r *replayer) each(ctx context.Context, through uint64, visit func(*replayedEntry) bool) error {
	if through <= r.index {
		return nil
	}
	for e, err := range r.log.Entries(ctx, r.index, through) {
		if err != nil {
			return err
		}
		replayed := &replayedEntry{Entry: e, verdicts: r.state.Apply(e), diff: fsm.Diff{Before: r.view, After: r.state.View()}}
		r.view, r.index = replayed.diff.After, e.Index
		if !visit(replayed) {
			return nil
		}
	}
	r.index = through
	return nil
}

// skipTo is each without the cost of a view per entry.
func (r *replayer) skipTo(ctx context.Context, through uint64) error {
	if through <= r.index {
		return nil
	}
	for e, err := range r.log.Entries(ctx, r.index, through) {
		if err != nil {
			return err
		}
		r.state.Apply(e)
	}
	r.view, r.index = r.state.View(), through
	return nil
}

const (
	// checkpointEvery aligns the states that are rebuilt from a snapshot, so that nearby requests share one.
	checkpointEvery = 1024
	// maxReplay is the distance from a cached state beyond which a snapshot is likely to be closer.
	maxReplay = 8 * checkpointEvery
	// A cached state pins the rows that have been overwritten since, so few are kept, and briefly.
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

// stateAt is [Backend.StateAt] with a cache. The index must be applied.
func (s *Server) stateAt(ctx context.Context, log Log, index uint64) (*fsm.View, error) {
	if state, ok := s.states.nearest(index); ok && state.index == index {
		return state.view, nil
	}
	select {
	case s.states.replaying <- struct{}{}:
		defer func() { <-s.states.replaying }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if base, ok := s.states.nearest(index); ok && index-base.index <= maxReplay {
		if view, err := s.advance(ctx, log, base, index); !isKind(err, IndexTooOld) {
			return view, err
		}
	}
	oldest, err := log.OldestIndex()
	if err != nil {
		return nil, err
	}
	base := cachedState{index: min(index, max(oldest, index-index%checkpointEvery)), rebuilt: true}
	if base.index >= oldest {
		s.states.dropRebuilt() // keep at most one full copy
	}
	base.view, err = s.replica.StateAt(ctx, base.index)
	if err != nil {
		return nil, err
	}
	s.states.put(base)
	return s.advance(ctx, log, base, index)
}

func (s *Server) advance(ctx context.Context, log Log, base cachedState, index uint64) (*fsm.View, error) {
	r := s.newReplayer(log, base.view, base.index)
	if err := r.skipTo(ctx, index); err != nil {
		return nil, err
	}
	s.states.put(cachedState{view: r.view, index: index, rebuilt: base.rebuilt})
	return r.view, nil
}

func isKind(err error, kind Kind) bool {
	e := asError(err)
	return e != nil && e.Kind == kind
}
