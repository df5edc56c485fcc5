package fence

import (
	"sync"

	"github.com/weir-project/weir/fence/clock"
)

// RetainedAppends is the default number of append times retained.
const RetainedAppends = 1 << 16

// Appends records when this server process received each log entry. The wait for a lease to expire starts when the node's last
// tick was received. If each leader started the wait at its own election instead, a dead node would never expire while leaders
// keep changing. Followers therefore keep this record too, and it outlives terms.
//
// A returned time is never earlier than the true one; a later time only lengthens the wait. All methods are safe for
// concurrent use.
type Appends struct {
	mu sync.Mutex
	// ring holds the times of entries first..last at index % len(ring). It is empty while first is zero. Above the floor,
	// times are non-decreasing.
	ring        []clock.Reading
	first, last uint64
	// known caches each incarnation's latest lookup, so that the time stays fixed when the ring wraps.
	known map[uint64]knownAppend
	// floor overrides the ring for entries up to its index, which came from a snapshot or from disk.
	floor appendFloor
}

type knownAppend struct {
	index uint64
	at    clock.Reading
}

type appendFloor struct {
	index uint64
	at    clock.Reading
}

// NewAppends returns an empty record that keeps RetainedAppends times.
func NewAppends() *Appends { return NewAppendsKeeping(RetainedAppends) }

// NewAppendsKeeping returns an empty record that retains the last max(1, n) times. A small n is safe but lengthens waits.
func NewAppendsKeeping(n int) *Appends {
	return &Appends{ring: make([]clock.Reading, max(1, n)), known: make(map[uint64]knownAppend)}
}

// NoteAppend is NoteAppends for a single entry.
func (a *Appends) NoteAppend(index uint64, at clock.Reading) { a.NoteAppends(index, index, at) }

// NoteAppends records the time at which entries first..last were received. The reading must be taken after their receipt,
// for example in a log store wrapper. Overwriting an index replaces its time and discards the times above it, since those
// entries were truncated.
func (a *Appends) NoteAppends(first, last uint64, at clock.Reading) {
	if first == 0 || last < first {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.floor.index = min(a.floor.index, first-1)
	size := uint64(len(a.ring))
	if a.first == 0 || first < a.first || first > a.last+1 {
		a.first = first
	}
	for i := first; i <= last; i++ {
		a.ring[i%size] = at
	}
	a.last = last
	if last-a.first >= size {
		a.first = last - size + 1
	}
}

// Learn records the time at which all entries up to index were loaded, from a snapshot or from the log at startup. It must
// be called before the resulting state is readable. It overrides earlier times for those indexes, which may belong to
// entries that the snapshot replaced.
func (a *Appends) Learn(index uint64, at clock.Reading) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.floor = appendFloor{index: max(index, a.floor.index), at: at}
	for inc, k := range a.known {
		if k.index <= index {
			delete(a.known, inc)
		}
	}
}

// LearnTick returns the append time of index, the last tick that named the incarnation, or now if the time is unknown. The
// result is cached until the incarnation's index changes. The entry must be applied.
func (a *Appends) LearnTick(incarnation, index uint64, now clock.Reading) clock.Reading {
	a.mu.Lock()
	defer a.mu.Unlock()
	if k, ok := a.known[incarnation]; ok && k.index == index {
		return k.at
	}
	at := a.time(index, now)
	a.known[incarnation] = knownAppend{index: index, at: at}
	return at
}

// time returns an upper bound on an entry's append time. An evicted entry gets the time of the oldest retained one, which
// was received later.
func (a *Appends) time(index uint64, now clock.Reading) clock.Reading {
	switch {
	case index == 0:
		return now // no entry has this index
	case index <= a.floor.index:
		return a.floor.at
	case a.first == 0 || index > a.last:
		return now
	case index < a.first:
		return a.ring[a.first%uint64(len(a.ring))]
	default:
		return a.ring[index%uint64(len(a.ring))]
	}
}

// Forget drops the cached times of incarnations for which live returns false.
func (a *Appends) Forget(live func(incarnation uint64) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for inc := range a.known {
		if !live(inc) {
			delete(a.known, inc)
		}
	}
}
