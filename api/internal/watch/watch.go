// Package watch derives changes and earlier states from the committed log.
//
// A watcher wants to know what each entry has changed, but the state machine records no changes. Recording them would slow
// down every Apply on every server, even if nobody watches, and would not help with entries that were applied before a
// restart. The engine instead applies the entries a second time:
//
//  1. While the server has watchers, one goroutine, the feed, applies each committed entry to a private fork of the state (feed.go,
//     replay.go).
//  2. It compares the views before and after the entry, and renders the difference as changes (changes.go).
//  3. It appends them to one buffer of bounded size (buffer.go).
//  4. Each watcher sends the changes after its own index that its filter selects (watcher.go). If a new watcher starts before the
//     buffer does, the buffer is first extended into the past by the same replay from an earlier state (states.go).
//
// Invariants:
//   - Replay is deterministic, so every server derives the same changes for an entry, and a watch can resume at any server.
//   - The buffer has every change between its first and its last index. A watcher that falls out of it gets WATCH_EXPIRED, never a gap.
//   - A watcher holds only an index into the buffer, so a slow one delays neither the feed nor other watchers.
package watch

import (
	"context"
	"iter"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/host"
)

// Log reads the committed log.
type Log interface {
	// Entries yields the entries that hold commands, from after+1 to through, which must be applied. It stops after yielding
	// an error, which is IndexTooOld if an entry has been compacted.
	Entries(ctx context.Context, after, through uint64) iter.Seq2[fsm.Entry, error]
	// OldestIndex returns the lowest index whose state can be rebuilt.
	OldestIndex() (uint64, error)
	// Changed returns a channel that is closed when the next entry or snapshot is applied.
	Changed() <-chan struct{}
}

// Engine serves the watches of one server, and rebuilds its earlier states. Its methods are safe for concurrent use.
type Engine struct {
	host                    *host.Host
	log                     Log
	maxWatchers, bufferSize int

	states   stateCache
	registry watchRegistry
	routers  routerCounts
}

// New returns an idle engine. bufferSize is the encoded size of the changes that all watchers share.
func New(h *host.Host, log Log, maxWatchers, bufferSize int) *Engine {
	return &Engine{host: h, log: log, maxWatchers: maxWatchers, bufferSize: bufferSize, states: stateCache{replaying: make(chan struct{}, 1)}}
}

// Active reports whether a watch is being served.
func (e *Engine) Active() bool { return e.registry.active() || e.routers.active() }

// Wait returns once the goroutines of a stopped server's engine have exited.
func (e *Engine) Wait() { e.registry.wait() }

// Remember caches a current view, so that [Engine.StateAt] finds it for the next page of a list.
func (e *Engine) Remember(view *fsm.View) {
	e.states.put(cachedState{view: view, index: view.Meta().Index})
}

// Age advances the idle time of the cached states, and drops those that have not been used for a while.
func (e *Engine) Age(elapsed time.Duration) { e.states.age(elapsed) }

// localIndex returns the index of this server's state, or 0 if it has none.
func (e *Engine) localIndex() uint64 {
	if view, _, ok := e.host.Local(); ok {
		return view.Meta().Index
	}
	return 0
}
