package sqlfence

import (
	"math"
	"slices"
	"strings"
	"sync"
	"time"
)

// A sequence issues ids in order, but their transactions commit in any order. A cursor that took id 8 while 7 was still open would never
// come back for 7. On PostgreSQL, a transaction locks the sequence before it draws an id, and keeps that lock until its outcome is visible.
// So a probe reads the highest visible id, and afterwards the transactions that have such a lock. Once those writers have ended, no id up to
// that maximum can still appear, and it becomes the horizon.
//
// Invariant: a snapshot that is taken after Horizons.Current has returned sees every event up to that horizon that will ever commit.

const (
	// probeGap is the time for which one shard's probe also serves the others. A read of pg_locks briefly blocks the server's lock manager.
	probeGap = 5 * time.Millisecond
	// staleAfter is the time without a probe in which a dump may have been restored.
	staleAfter = time.Second
)

// Horizon is the highest id that a transaction may take.
type Horizon struct {
	ID int64
	// server is when the server started for which this holds, or 0 if it holds for any.
	server int64
}

// NoHorizon is for tables whose ids become visible in order.
func NoHorizon() Horizon { return Horizon{ID: math.MaxInt64} }

// writer is a transaction, as PID@VIRTUALTRANSACTION. It loses its pid when it is prepared for a two-phase commit.
type writer string

func (w writer) isPrepared() bool { return strings.HasPrefix(string(w), "@") }

// sighting is a maximum, and the writers that may still commit a lower id, in sorted order.
type sighting struct {
	maximum int64
	writers []writer
}

// Horizons follows the horizon of one table, for all shards of a process. It is not locked during a probe, so a connection that hangs
// delays no other shard.
type Horizons struct {
	mu      sync.Mutex
	current Horizon
	// pending has rising maxima. Each has more writers than the one before it, so the list is no longer than the number of writers.
	pending []sighting
	// version counts the changes. Of two probes that overlap, nobody knows which has read the locks later, so only the first to end counts.
	version uint64
	probed  time.Time
}

// Current returns the horizon for a transaction that has yet to begin.
func (h *Horizons) Current() Horizon {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.current
}

// TakeTurn reports whether a probe is due, and if so, leaves it to the caller.
func (h *Horizons) TakeTurn(now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.probed) < probeGap {
		return false
	}
	h.probed = now
	return true
}

// Join precedes a consumer's first probe. That consumer has no earlier position by which it could notice a restore, so it takes over only a
// horizon that others are following.
func (h *Horizons) Join(now time.Time) {
	h.mu.Lock()
	stale := now.Sub(h.probed) >= staleAfter
	h.probed = now
	h.mu.Unlock()
	if stale {
		h.Forget()
	}
}

// Forget is for a database that may have gone back in time, and would then issue ids below the horizon again.
func (h *Horizons) Forget() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.current, h.pending = Horizon{}, nil
	h.version++
}

func (h *Horizons) beginProbe() (version uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.version
}

func (h *Horizons) endProbe(version uint64, server int64, seen sighting) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if version != h.version {
		return
	}
	h.version++
	if server != h.current.server || seen.maximum < h.highest() {
		h.current, h.pending = Horizon{server: server}, nil
	}
	earlier := h.pending
	if seen.maximum > h.highest() {
		earlier = append(earlier, seen)
	}
	h.pending = nil
	for _, s := range earlier {
		s.writers = stillOpen(s.writers, seen.writers)
		switch last := len(h.pending) - 1; {
		case len(s.writers) == 0 || !waitsForWriters:
			h.current.ID, h.pending = s.maximum, nil
		case last >= 0 && slices.Equal(h.pending[last].writers, s.writers):
			h.pending[last] = s
		default:
			h.pending = append(h.pending, s)
		}
	}
}

func (h *Horizons) highest() int64 {
	if len(h.pending) == 0 {
		return h.current.ID
	}
	return h.pending[len(h.pending)-1].maximum
}

// stillOpen returns those of the present writers that are, or may be, among the earlier ones. A session's transaction that has gone may
// have become any of the prepared ones.
func stillOpen(earlier, present []writer) []writer {
	oneHasGone := slices.ContainsFunc(earlier, func(w writer) bool { return !w.isPrepared() && !slices.Contains(present, w) })
	return slices.DeleteFunc(slices.Clone(present), func(w writer) bool {
		mayBeThatOne := oneHasGone && w.isPrepared()
		return !mayBeThatOne && !slices.Contains(earlier, w)
	})
}

// oldestWriter returns one of the writers for which the horizon has waited longest.
func (h *Horizons) oldestWriter() (w writer, found bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.pending) == 0 {
		return "", false
	}
	return h.pending[0].writers[0], true
}
