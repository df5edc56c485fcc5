package shardsql

import (
	"cmp"
	"context"
	"database/sql"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Some work comes for all shards at once, as jobs do at midnight. If it queued for the pool's connections, every poll would wait behind it,
// and each wait would count against a progress deadline. Such work therefore queues for a share of the pool first, before it takes anything.
//
// A loop that waits for its turn holds nothing, so it counts as asleep, and can leave the queue for a barrier or a stop. It keeps its place
// for when it returns. Only the outermost transaction takes a turn, so the holder of one never waits for another.

// share limits how many loops use a pool for one kind of work at a time, first come first served. The zero value is ready for use.
type share struct {
	mu      sync.Mutex
	size    int
	taken   int
	joined  uint64
	waiting []*turn // by their places
}

// turn is one loop's claim to a share. It can be taken again after each release, which puts it at the end of the queue.
type turn struct {
	share *share
	// until is the node's elapsed time at which the work continues without the turn. Zero means never.
	until time.Duration
	// These are guarded by the share's lock. place is zero unless the turn is awaited or held.
	place uint64
	held  bool
	grant context.CancelFunc
}

// halfOf returns the size of a share that leaves half of a pool to other work. SQLite has one writer, however large the pool is.
func halfOf(db *sql.DB, dialect sqlfence.Dialect) int {
	if dialect == sqlfence.SQLite {
		return 1
	}
	return max(cmp.Or(db.Stats().MaxOpenConnections, maxClaims)/2, 1)
}

// take waits until fewer than size turns are held, or its time has come. It returns false if ctx or interrupt ends the wait. The caller
// must be inside [worker.Shard.BeginLoop], and must call release after true.
func (t *turn) take(ctx context.Context, shard *worker.Shard, size int, interrupt <-chan struct{}) bool {
	if nested := ctx.Value(sqlfence.AborterKey{}) != nil; nested {
		return true
	}
	waiting, grant := context.WithCancel(ctx)
	defer grant()
	t.join(size, grant)
	left := func() time.Duration { return cmp.Or(t.until, math.MaxInt64) - shard.Worker().Node.Elapsed() }
	if waiting.Err() == nil {
		shard.Sleep(waiting, left(), interrupt)
	}
	// At a barrier in its stream, the shard would keep the turn from others without using it.
	reopened := shard.Reopened()
	if wanted := ctx.Err() == nil && reopened == nil; t.endWait(wanted) || (wanted && left() <= 0) {
		return true
	}
	if reopened != nil {
		shard.Sleep(ctx, math.MaxInt64, reopened)
	}
	return false
}

func (t *turn) join(size int, grant context.CancelFunc) {
	s := t.share
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.place == 0 {
		s.joined++
		t.place = s.joined
	}
	s.size, t.grant = size, grant
	s.waiting = slices.Insert(s.waiting, s.index(t), t)
	s.admit()
}

// endWait reports whether the caller now holds the turn. Otherwise it has left the queue, and keeps its place.
func (t *turn) endWait(wanted bool) bool {
	s := t.share
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !t.held:
		i := s.index(t)
		s.waiting = slices.Delete(s.waiting, i, i+1)
	case !wanted:
		s.takeBack(t)
	}
	return t.held
}

func (t *turn) release() {
	t.share.mu.Lock()
	defer t.share.mu.Unlock()
	if t.place = 0; t.held {
		t.share.takeBack(t)
	}
}

// index, like takeBack and admit, requires the lock.
func (s *share) index(t *turn) int {
	i, _ := slices.BinarySearchFunc(s.waiting, t.place, func(other *turn, place uint64) int { return cmp.Compare(other.place, place) })
	return i
}

func (s *share) takeBack(t *turn) {
	t.held = false
	s.taken--
	s.admit()
}

func (s *share) admit() {
	for ; s.taken < s.size && len(s.waiting) > 0; s.taken++ {
		first := s.waiting[0]
		s.waiting[0], s.waiting = nil, s.waiting[1:]
		first.held = true
		first.grant()
	}
}
