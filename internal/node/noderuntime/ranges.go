package noderuntime

import (
	"slices"
	"strings"
	"sync"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// ranges is a lock table of the key ranges on which this process may still have an effect, across all incarnations.
//
// When an incarnation has ended, the cluster may assign its ranges to the next incarnation of the same process, while an old
// runner is still hung. A placement therefore holds its range from the start order until its runner returns, and the start of
// an overlapping placement fails meanwhile.
type ranges struct {
	mu    sync.Mutex
	held  map[Resource][]heldRange // sorted by span start
	count int
}

type heldRange struct {
	span fsm.Span
	pair session.Pair
}

func newRanges() *ranges { return &ranges{held: make(map[Resource][]heldRange)} }

// acquire locks the range for p, or returns the holder of an overlapping range. The held ranges are sorted and disjoint, so it
// is enough to check the two neighbors of the new one.
func (r *ranges) acquire(resource Resource, span fsm.Span, p session.Pair) (holder session.Pair, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := r.held[resource]
	i, _ := slices.BinarySearchFunc(list, span.Start, byStart)
	for _, near := range []int{i - 1, i} {
		if near >= 0 && near < len(list) && list[near].span.Overlaps(span) {
			return list[near].pair, false
		}
	}
	r.held[resource] = slices.Insert(list, i, heldRange{span, p})
	r.count++
	return session.Pair{}, true
}

// release unlocks the range if p holds it.
func (r *ranges) release(resource Resource, span fsm.Span, p session.Pair) {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := r.held[resource]
	i, found := slices.BinarySearchFunc(list, span.Start, byStart)
	if !found || list[i].pair != p {
		return
	}
	r.count--
	list = slices.Delete(list, i, i+1)
	if len(list) == 0 {
		delete(r.held, resource)
		return
	}
	r.held[resource] = list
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
