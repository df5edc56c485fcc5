package worker

import (
	"slices"
	"sync"
)

// The watermark never goes back, so it must not pass work that is then rolled back. A poll has no other place to report a number than
// its transaction's function, and Advance has no context that would say which transaction that is. A number is therefore held for
// every transaction whose function is running at that moment. It takes effect when all of those have committed, and otherwise never.

// advancing knows the shard's transactions whose functions are running.
type advancing struct {
	mu         sync.Mutex
	collecting []*Advances
	// latest takes further numbers for as long as collecting is unchanged, so that a call for each row costs no memory.
	latest *heldNumber
}

type heldNumber struct {
	number      int64
	uncommitted int // transactions
}

// Advances holds the numbers that wait for one attempt of a transaction. The zero value is ready for use.
type Advances struct {
	shard *Shard
	held  []*heldNumber
}

// Advance raises the number that the shard contributes to its group's watermark.
func (s *Shard) Advance(number int64) {
	a := &s.advancing
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.collecting) == 0 {
		s.reach(number)
		return
	}
	if a.latest == nil {
		a.latest = &heldNumber{uncommitted: len(a.collecting)}
		for _, transaction := range a.collecting {
			transaction.held = append(transaction.held, a.latest)
		}
	}
	a.latest.number = max(a.latest.number, number)
}

// reach requires the lock of advancing.
func (s *Shard) reach(number int64) {
	s.reached.Store(max(s.reached.Load(), number))
	if !s.worker.advances.Load() { // a plain read keeps busy shards from contending
		s.worker.advances.Store(true)
	}
}

// Collect precedes the transaction's function. End must follow.
func (t *Advances) Collect(s *Shard) {
	t.shard = s
	a := &s.advancing
	a.mu.Lock()
	defer a.mu.Unlock()
	a.collecting, a.latest = append(a.collecting, t), nil
}

// StopCollecting follows the transaction's function.
func (t *Advances) StopCollecting() {
	if t.shard == nil {
		return
	}
	a := &t.shard.advancing
	a.mu.Lock()
	defer a.mu.Unlock()
	a.collecting, a.latest = slices.DeleteFunc(a.collecting, func(other *Advances) bool { return other == t }), nil
}

// End follows the attempt. An unknown outcome does not count as a commit.
func (t *Advances) End(committed bool) {
	t.StopCollecting() // the function may have panicked
	s, held := t.shard, t.held
	t.shard, t.held = nil, nil
	if !committed || len(held) == 0 {
		return
	}
	s.advancing.mu.Lock()
	defer s.advancing.mu.Unlock()
	for _, h := range held {
		if h.uncommitted--; h.uncommitted == 0 {
			s.reach(h.number)
		}
	}
}
