package logging

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// queueBytes bounds the records that wait for the output. One more batch of that size can be in the middle of a write.
	queueBytes = 4 << 20
	// reusedBytes bounds the buffers that are kept, so that one flood does not hold memory for good.
	reusedBytes = 256 << 10
	// batchDelay is the pause after each write, so that a burst of records costs few system calls. An isolated record is
	// written immediately.
	batchDelay = 2 * time.Millisecond
)

// queue is an io.Writer that never waits for its output. Control loops write to the log, and the reader of standard error
// (the journal, a container runtime, a terminal) can stall for any length of time.
//
// Once the queue is full, it drops every record until the output accepts data again. The log then has a single gap, and
// a notice in place of the gap says how many lines are missing.
type queue struct {
	out io.Writer
	// notice formats the record that reports a gap.
	notice func(lines uint64) []byte

	mu      sync.Mutex
	waiting []byte
	spare   []byte        // the last batch, whose memory is reused once it has been written
	gap     uint64        // lines dropped after the waiting records
	dropped uint64        // all lines that were dropped or could not be written
	drained chan struct{} // closed when the goroutine that writes has finished; nil if none is running
	// taken is closed when that goroutine takes the next batch; nil if nobody waits for that. stalled means that it was awaited in vain.
	taken   chan struct{}
	stalled bool
}

// Write implements io.Writer. Each call must hold whole records, which are never split.
func (q *queue) Write(record []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.add(record)
	return len(record), nil
}

// hasRoom admits a record of any size to an empty queue.
func (q *queue) hasRoom(record []byte) bool {
	return q.gap == 0 && (len(q.waiting) == 0 || len(q.waiting)+len(record) <= queueBytes)
}

func (q *queue) add(record []byte) {
	if !q.hasRoom(record) {
		q.gap += countLines(record)
		q.dropped += countLines(record)
	} else {
		q.waiting = append(q.waiting, record...)
	}
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain()
	}
}

// patientWriter waits for room in a queue, so that a burst of records slows their writers down instead of losing any. After waiting in vain
// it drops records too, until the output accepts data again.
type patientWriter struct{ *queue }

// Write implements io.Writer.
func (q patientWriter) Write(record []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.hasRoom(record) && !q.stalled {
		if q.taken == nil {
			q.taken = make(chan struct{})
		}
		taken := q.taken
		q.mu.Unlock()
		select {
		case <-taken:
		case <-time.After(flushTimeout):
		}
		q.mu.Lock()
		q.stalled = q.taken == taken
	}
	q.add(record)
	return len(record), nil
}

// drain writes batches until the queue is empty.
func (q *queue) drain() {
	for batch := q.nextBatch(); batch != nil; batch = q.nextBatch() {
		if written, err := q.out.Write(batch); err != nil {
			q.mu.Lock()
			q.dropped += countLines(batch[written:])
			q.mu.Unlock()
		}
		time.Sleep(batchDelay)
	}
}

// nextBatch empties the queue. It returns nil, and marks the queue as drained, if there is nothing to write. The batch is valid until
// the next call.
func (q *queue) nextBatch() []byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch := q.waiting
	q.waiting, q.spare, q.stalled = q.spare[:0], batch, false
	if cap(q.spare) > reusedBytes {
		q.spare = nil
	}
	if q.taken != nil {
		close(q.taken)
		q.taken = nil
	}
	if q.gap > 0 {
		batch = append(batch, q.notice(q.gap)...)
		q.gap = 0
	}
	if len(batch) > 0 {
		return batch
	}
	close(q.drained)
	q.drained = nil
	return nil
}

// flush waits until the queue is empty, or for the timeout.
func (q *queue) flush(timeout time.Duration) {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(timeout):
	}
}

func (q *queue) droppedLines() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

func countLines(text []byte) uint64 { return uint64(bytes.Count(text, []byte("\n"))) }
