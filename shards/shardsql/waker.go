package shardsql

import (
	"slices"
	"sync"

	"github.com/weir-project/weir/shards"
)

// Waker ends the waits of [Poll], [Deliver] and [Consume]; see [WakeOn]. Share one among the shards of a process, and call it after new work has
// committed. A transaction then begins after that call, even if another was running. The zero value is ready, any goroutine may use
// it, and it never waits for a shard.
type Waker struct {
	mu sync.Mutex
	// pollers is indexed by count, and then by number. A named shard has the count 0, and the hash of its name as its number.
	pollers map[uint64]map[uint64][]chan struct{}
}

// WakeOn makes [Poll], [Deliver] and [Consume] also look for work when w says so. [PollInterval] still applies, in case a signal is never
// sent. Deliver then waits for that long as soon as its outbox is empty.
func WakeOn(w *Waker) Option { return func(s *settings) { s.waker = w } }

// Wake wakes the shard that owns a hash, if that shard polls in this process. For a named shard, pass [shards.Hash] of its name.
func (w *Waker) Wake(hash uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for count, byNumber := range w.pollers {
		number := hash
		if count > 0 {
			number %= count
		}
		wakeEach(byNumber[number])
	}
}

// WakeAll wakes every shard. Call it when signals may have been missed, as after a listener has reconnected.
func (w *Waker) WakeAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, byNumber := range w.pollers {
		for _, pollers := range byNumber {
			wakeEach(pollers)
		}
	}
}

func wakeEach(pollers []chan struct{}) {
	for _, woken := range pollers {
		select {
		case woken <- struct{}{}:
		default: // a signal is already pending
		}
	}
}

func (w *Waker) subscribe(s *shards.Shard, woken chan struct{}) (unsubscribe func()) {
	count, number := uint64(s.Count()), uint64(s.Keys().Number)
	if count == 0 {
		number = shards.Hash(s.Name())
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pollers == nil {
		w.pollers = map[uint64]map[uint64][]chan struct{}{}
	}
	if w.pollers[count] == nil {
		w.pollers[count] = map[uint64][]chan struct{}{}
	}
	byNumber := w.pollers[count]
	byNumber[number] = append(byNumber[number], woken)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		byNumber[number] = slices.DeleteFunc(byNumber[number], func(other chan struct{}) bool { return other == woken })
		if len(byNumber[number]) == 0 {
			delete(byNumber, number)
		}
		if len(byNumber) == 0 {
			delete(w.pollers, count)
		}
	}
}
