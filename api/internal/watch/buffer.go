package watch

import (
	"cmp"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// changeBatch holds the changes of one entry. It is immutable, and all watchers share its messages.
type changeBatch struct {
	index   uint64
	changes []bufferedChange
	size    int
}

type bufferedChange struct {
	subject
	message *weirv1.Change
	size    int
}

func newChangeBatch(replayed *replayedEntry) *changeBatch {
	batch := &changeBatch{index: replayed.Index}
	for c := range changesOf(replayed.diff) {
		message := c.message(replayed.Index)
		size := proto.Size(message)
		batch.changes, batch.size = append(batch.changes, bufferedChange{c.subject, message, size}), batch.size+size
	}
	return batch
}

// watchBuffer holds every change of the entries from start+1 to end. A watcher has only an index into it, so a slow watcher
// delays nobody. The buffer exceeds its limit by at most its oldest batch, so an entry of any size can be delivered.
type watchBuffer struct {
	limit       int
	backfilling chan struct{} // held while the buffer is extended into the past

	mu         sync.Mutex
	start, end uint64
	// floor is the lowest index to which start may still be extended. Earlier changes are known not to fit.
	floor      uint64
	generation uint64
	batches    []*changeBatch
	size       int
	err        error         // why the buffer has stopped growing
	wake       chan struct{} // closed at the next batch or error
}

func newWatchBuffer(limit int, index, generation uint64) *watchBuffer {
	return &watchBuffer{
		limit: limit, backfilling: make(chan struct{}, 1), start: index, end: index, generation: generation, wake: make(chan struct{}),
	}
}

// append adds the next entry. One without changes wakes nobody.
func (b *watchBuffer) append(batch *changeBatch, generation uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.end, b.generation = batch.index, generation
	if len(batch.changes) == 0 {
		return
	}
	b.batches, b.size = append(b.batches, batch), b.size+batch.size
	for b.size-b.batches[0].size > b.limit {
		b.start, b.floor, b.size = b.batches[0].index, b.batches[0].index, b.size-b.batches[0].size
		b.batches[0] = nil
		b.batches = b.batches[1:]
	}
	close(b.wake)
	b.wake = make(chan struct{})
}

func (b *watchBuffer) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
	close(b.wake)
}

// missing describes what a watcher that starts after index lacks. The entries from index+1 to through are not in the buffer;
// if through equals index, nothing is missing. room is the size that their changes may have, and ok is false if they are
// already known to exceed it.
func (b *watchBuffer) missing(index uint64) (through uint64, room int, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(index, b.start), b.limit - b.size, index >= b.floor
}

// prepend adds the batches of the entries from after+1 to through, unless the buffer has lost later ones meanwhile.
func (b *watchBuffer) prepend(after, through uint64, batches []*changeBatch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.start != through {
		return
	}
	for _, batch := range batches {
		b.size += batch.size
	}
	b.start, b.batches = after, append(batches, b.batches...)
}

// refuse records that the changes after index do not fit.
func (b *watchBuffer) refuse(index uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.floor = max(b.floor, index+1)
}

// bufferRead is a watcher's next portion of the buffer.
type bufferRead struct {
	batches []*changeBatch
	// through is the last entry that the batches cover.
	through, generation uint64
	// wake is closed when there is more to read.
	wake <-chan struct{}
}

// read returns the batches after index, up to about the size of one response. That bounds the memory that a stalled watcher
// keeps from being freed.
func (b *watchBuffer) read(index uint64) (bufferRead, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if index < b.start {
		return bufferRead{}, &apierror.Error{Kind: apierror.WatchExpired, Have: b.start, Want: index}
	}
	first, _ := slices.BinarySearchFunc(b.batches, index+1, func(x *changeBatch, index uint64) int { return cmp.Compare(x.index, index) })
	if first == len(b.batches) && index >= b.end && b.err != nil {
		return bufferRead{}, b.err
	}
	r, size := bufferRead{through: max(index, b.end), generation: b.generation, wake: b.wake}, 0
	for _, batch := range b.batches[first:] {
		if size >= watchResponseSize {
			more := make(chan struct{})
			close(more)
			r.through, r.wake = batch.index-1, more
			break
		}
		r.batches, size = append(r.batches, batch), size+batch.size
	}
	return r, nil
}
