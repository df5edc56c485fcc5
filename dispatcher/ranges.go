package dispatcher

import (
	"slices"
	"strings"
	"sync"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// sinkTable identifies a downstream table across all sinks of the process.
type sinkTable struct {
	sink  string
	table TableName
}

// sinkTableOf returns the table that a placement writes. A trigger gets one pseudo-table per changefeed.
func sinkTableOf(work *fsm.Work) sinkTable {
	if work.Trigger {
		return sinkTable{work.Sink, TableName{Name: "events of " + work.Changefeed}}
	}
	return sinkTable{work.Sink, TableName{work.Schema, work.Table}}
}

// ranges is a lock table of the key ranges that this process may still write, across incarnations. A range is held from the
// start order until its writer is closed, so no dispatcher starts while an overlapping predecessor is still closing.
type ranges struct {
	mu    sync.Mutex
	held  map[sinkTable][]heldRange // sorted by span start
	count int
}

type heldRange struct {
	span fsm.Span
	pair session.Pair
}

func newRanges() *ranges { return &ranges{held: make(map[sinkTable][]heldRange)} }

// acquire locks the range for p, or returns the holder of an overlapping range.
func (r *ranges) acquire(t sinkTable, span fsm.Span, p session.Pair) (holder session.Pair, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := r.held[t]
	i, _ := slices.BinarySearchFunc(list, span.Start, byStart)
	for _, near := range []int{i - 1, i} {
		if near >= 0 && near < len(list) && list[near].span.Overlaps(span) {
			return list[near].pair, false
		}
	}
	r.held[t] = slices.Insert(list, i, heldRange{span, p})
	r.count++
	return session.Pair{}, true
}

// release unlocks the range if p holds it.
func (r *ranges) release(t sinkTable, span fsm.Span, p session.Pair) {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := r.held[t]
	i, found := slices.BinarySearchFunc(list, span.Start, byStart)
	if !found || list[i].pair != p {
		return
	}
	r.count--
	list = slices.Delete(list, i, i+1)
	if len(list) == 0 {
		delete(r.held, t)
		return
	}
	r.held[t] = list
}

// len counts the ranges that are held.
func (r *ranges) len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.count
}

func byStart(h heldRange, start string) int {
	return strings.Compare(h.span.Start, start)
}
