package sqlfence

import (
	"cmp"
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
// A counter's ids commit in order, so there is no writer to wait for. They need the horizon all the same, because MariaDB does not take a
// snapshot atomically: one can have id 8 and lack 7, and only a later one is sure to have both.
//
// Invariant: a snapshot that is taken after Horizons.Current has returned sees every event up to that horizon that will ever commit.
// cursor_gaps.go checks that.

// staleAfter is the time without a probe in which the database may have gone back.
const staleAfter = time.Second

// Horizon is the highest id that a transaction may take, with what the latest probe has seen.
type Horizon struct {
	ID       int64
	Issued   int64
	Identity Identity
	// server tells the server for which this holds from its successor, or is 0.
	server int64
}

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
	version          uint64
	probed, reviewed time.Time
	gaps             gaps
	// bounds has, by the name of a cursor, an issued id that none of its shards had passed at the time.
	bounds map[string]int64

	// description is that of the writer described. wanted means that a shard has asked for it since the last.
	described   writer
	description string
	wanted      bool
}

// Current returns the horizon for a transaction that has yet to begin.
func (h *Horizons) Current() Horizon {
	h.mu.Lock()
	defer h.mu.Unlock()
	current := h.current
	current.ID = min(current.ID, h.gaps.scanned)
	return current
}

// TakeTurn reports whether no shard has begun a probe within the pause, and if so, leaves one to the caller.
func (h *Horizons) TakeTurn(now time.Time, pause time.Duration) bool {
	return h.takeTurn(&h.probed, now, pause)
}

// TakeReview is TakeTurn for [Source.Review].
func (h *Horizons) TakeReview(now time.Time, pause time.Duration) bool {
	return h.takeTurn(&h.reviewed, now, pause)
}

func (h *Horizons) takeTurn(last *time.Time, now time.Time, pause time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(*last) < pause {
		return false
	}
	*last = now
	return true
}

// Join precedes a consumer's first probe. That consumer has no earlier position by which it could notice a restore, so it takes over only a
// horizon that others are following.
func (h *Horizons) Join(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.probed) >= staleAfter {
		h.lower()
	}
	h.probed, h.reviewed = now, cmp.Or(h.reviewed, now)
}

// Forget is for a database that has gone back in time. It would then issue ids below the horizon again, and rightly fill gaps.
func (h *Horizons) Forget() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forget()
}

func (h *Horizons) forget() {
	h.lower()
	h.gaps = gaps{era: h.gaps.era + 1}
}

func (h *Horizons) lower() {
	h.current.ID, h.pending = 0, nil
	h.version++
}

func (h *Horizons) beginProbe() (version uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.version
}

// endProbe returns the settled ids whose gaps are not known yet. The range may be empty.
func (h *Horizons) endProbe(s Sample) (unscanned Range, era uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.version == h.version {
		h.version++
		isAnotherDatabase := s.server != h.current.server || s.identity.Place != h.current.Identity.Place
		switch {
		case isAnotherDatabase || s.Issued < h.current.Issued:
			h.forget()
		case s.identity != h.current.Identity || s.Maximum < h.highest():
			h.lower()
		}
		h.current.Issued, h.current.Identity, h.current.server = s.Issued, s.identity, s.server
		h.settle(sighting{s.Maximum, s.writers})
	}
	return Range{h.gaps.scanned + 1, h.current.ID}, h.gaps.era
}

func (h *Horizons) settle(seen sighting) {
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

// Blocker describes one of the writers for which the horizon has waited longest. It returns nothing until a probe has followed the first call.
func (h *Horizons) Blocker() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wanted = len(h.pending) > 0
	if !h.wanted || h.pending[0].writers[0] != h.described {
		return ""
	}
	return h.description
}

func (h *Horizons) writerToDescribe() writer {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.wanted || len(h.pending) == 0 {
		return ""
	}
	h.wanted = false
	return h.pending[0].writers[0]
}

func (h *Horizons) noteDescription(w writer, description string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.described, h.description = w, description
}
