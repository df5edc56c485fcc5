package dispatcher

import (
	"context"
	"sync"
	"sync/atomic"
)

const (
	// minReadAhead is how many rows or transactions a dispatcher may read ahead, whatever the others hold.
	minReadAhead = 500
	// nodeReadAhead bounds the memory with which a node's dispatchers exceed minReadAhead.
	nodeReadAhead = 32 << 20
)

// readResult is the result of one Reader.Next call.
type readResult struct {
	tx  Transaction
	err error
}

// readQueue holds what a dispatcher has read from its source during a write. It has one producer and one consumer.
//
// Large batches make a busy dispatcher fast, so the producer may read up to a full batch ahead. A node can have thousands of
// dispatchers, though, and a full batch for each would not fit in memory. All queues therefore charge their bytes to one
// counter of the node. While that is above nodeReadAhead, each producer stops at minReadAhead.
type readQueue struct {
	maxRows int
	node    *atomic.Int64 // the memory that all of the node's queues are charged for

	filled, drained chan struct{} // signaled when the queue is no longer empty, and when it has been emptied

	mu          sync.Mutex
	results     []readResult
	rows, bytes int // of results
	taken       int // bytes that the consumer may still hold
}

func newReadQueue(maxRows int, node *atomic.Int64) *readQueue {
	return &readQueue{maxRows: maxRows, node: node, filled: make(chan struct{}, 1), drained: make(chan struct{}, 1)}
}

// put appends r, and then waits until there is room for more. It returns false if ctx ends first.
func (q *readQueue) put(ctx context.Context, r readResult) bool {
	size := r.tx.memory()
	q.mu.Lock()
	q.results, q.rows, q.bytes = append(q.results, r), q.rows+len(r.tx.Changes), q.bytes+size
	scarce := q.node.Add(int64(size)) > nodeReadAhead && max(q.rows, len(q.results)) >= minReadAhead
	full := scarce || q.rows >= q.maxRows || q.bytes >= maxBatchBytes || r.tx.endsBatch()
	if len(q.results) == 1 {
		signal(q.filled)
	}
	select {
	case <-q.drained: // discard a signal from before r was added, which would end the wait below too early
	default:
	}
	q.mu.Unlock()
	if !full {
		return ctx.Err() == nil
	}
	select {
	case <-q.drained:
		return true
	case <-ctx.Done():
		return false
	}
}

// take empties the queue. The results count as the node's memory until release.
func (q *readQueue) take() []readResult {
	q.mu.Lock()
	defer q.mu.Unlock()
	results := q.results
	q.results, q.rows, q.bytes, q.taken = nil, 0, 0, q.taken+q.bytes
	signal(q.drained)
	return results
}

// release reports that the consumer has dropped what it has taken.
func (q *readQueue) release() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.node.Add(-int64(q.taken))
	q.taken = 0
}
