package postgres

import (
	"context"
	"time"

	"github.com/weir-project/weir/fsm"
)

// If every commit woke every reader, an agent's work would grow with the number of its tables times the source's
// transaction rate. A reader that has seen only other tables' commits therefore sleeps for a while, and then passes all
// commits that have arrived meanwhile in one step. The stream wakes it early for a row of its own table or for a schema
// change, so sleeping delays only the position of an idle table. The sleep grows with the number of readers, which keeps
// their total rate of wake-ups about constant.
const (
	sleepPerReader = 100 * time.Microsecond
	// A shorter sleep saves too little to be worth delaying a sync point.
	minSleep = 2 * time.Millisecond
	maxSleep = 100 * time.Millisecond
)

// idleReaders holds the channels that wake sleeping readers. It is guarded by stream.mu.
type idleReaders struct {
	byTable map[fsm.TableRef]chan struct{}
	since   uint64 // stream.total when all were last woken
}

// interrupt is called for each line that the stream appends. A row wakes the readers of its table, and a schema change
// wakes all readers. All are also woken whenever a sixteenth of the buffer has been appended, long before the stream would
// have to wait for them. keep is the buffer's capacity.
func (n *idleReaders) interrupt(t *bufferedLine, keep uint64) {
	switch m := t.message; {
	case m == nil:
	case len(m.changes) > 0 || t.before-n.since > keep/readAheadDivisor/2:
		for _, wake := range n.byTable {
			close(wake)
		}
		n.byTable, n.since = nil, t.before
	case m.relation != nil:
		if wake := n.byTable[relationName(m.relation)]; wake != nil {
			close(wake)
			delete(n.byTable, relationName(m.relation))
		}
	}
}

// beginSleep returns how long the cursor's reader may sleep, which may be 0, and a channel that is closed to wake it.
func (c *cursor) beginSleep(table fsm.TableRef) (time.Duration, <-chan struct{}) {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	length := min(time.Duration(len(s.cursors))*sleepPerReader, maxSleep)
	if length < minSleep || c.next != s.first+uint64(len(s.lines)) {
		return 0, nil
	}
	if s.idleReaders.byTable == nil {
		s.idleReaders.byTable = make(map[fsm.TableRef]chan struct{})
	}
	if s.idleReaders.byTable[table] == nil {
		s.idleReaders.byTable[table] = make(chan struct{})
	}
	return length, s.idleReaders.byTable[table]
}

// wait blocks until notify is closed. If the reader has seen only other tables' commits since its last wait, it ignores
// notify and sleeps instead.
func (r *trackedReader) wait(ctx context.Context, notify <-chan struct{}) error {
	var over <-chan time.Time
	if r.sawCommit && !r.sawOwn {
		if length, wake := r.cursor.beginSleep(r.access.name); length > 0 {
			timer := r.cursor.stream.session.timers.NewTimer(length)
			defer timer.Stop()
			notify, over = wake, timer.C()
		}
	}
	r.sawCommit, r.sawOwn = false, false
	select {
	case <-notify:
	case <-over:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}
