// Package tree is a persistent ordered map: a B+tree whose copy costs O(1).
//
// Leaves store keys and values in separate arrays, so a search never copies a value. Inner nodes store a lower bound for
// each child. Every node is one allocation.
//
//	inner   bounds [  1  |  40  |  77 ]        bounds[i] <= each key below children[i] < bounds[i+1]
//	                 /      |      \
//	leaf     keys [1 7 9] [40 52] [77 80 93]
//
// Cloning copies only the root pointer. Each node records the map that created it, and only that map may modify it in place.
// Clone takes that right from the original too, so after a clone both maps copy the nodes on the path to a key before they first
// write it. A node that is less than a quarter full is merged with a sibling if both fit in one node.
//
// A map must not be modified during iteration.
//
// Map has functions instead of methods, to save compile time. Go compiles every method of a generic type, and all that it calls,
// again in each package that can reach an instance of the type. The state machine has dozens of instances of Map, and most of
// Weir's packages reach them through fsm.View, which would cost each of them seconds. A function is compiled only where it is used.
package tree

import (
	"iter"
	"slices"
)

const (
	// capacity is the number of keys in a node. Leaves with large values use wideCapacity, which keeps copy-on-write and
	// insertion cheap.
	capacity     = 32
	wideCapacity = 8
	// maxHeight bounds the height after 2^64 insertions, since an inner node takes at least 16 between splits.
	maxHeight = 17
)

// owner identifies, by its address, the map that may modify a node in place.
type owner struct{ _ byte }

// node is a leaf, with a value for each key, or an inner node, with a child for each key, which is the child's lower bound.
type node[K, V any] struct {
	owner    *owner
	keys     []K
	vals     []V           // leaves
	children []*node[K, V] // inner nodes
}

func isLeaf[K, V any](n *node[K, V]) bool { return n.children == nil }

// Map maps keys to values, in the order of a comparison. It is not safe for concurrent use, but a clone and its original
// may be used by different goroutines, and any number of goroutines may read and clone a map that is not written to.
type Map[K, V any] struct {
	compare func(a, b K) int
	writers *writers[K, V]
	wide    bool
	root    *node[K, V] // nil when empty
	owner   *owner      // nil when all nodes may be shared
	n       int
}

// New returns an empty map ordered by compare, which follows the convention of cmp.Compare.
func New[K, V any](compare func(a, b K) int) Map[K, V] {
	return Map[K, V]{compare: compare, writers: &writers[K, V]{set: setKey[K, V], delete: deleteKey[K, V]}}
}

// NewWide is New for values of hundreds of bytes.
func NewWide[K, V any](compare func(a, b K) int) Map[K, V] {
	m := New[K, V](compare)
	m.wide = true
	return m
}

// Len returns the number of keys.
func Len[K, V any](m *Map[K, V]) int { return m.n }

// Clone returns a copy that shares every node until one of the two writes to it.
func Clone[K, V any](m *Map[K, V]) Map[K, V] {
	if m.owner != nil { // avoid the write, so that concurrent clones of a read-only map do not race
		m.owner = nil
	}
	return *m
}

// search returns the index of k in keys, or its insertion point.
func search[K, V any](m *Map[K, V], keys []K, k K) (at int, found bool) {
	low, high := 0, len(keys)
	for low < high {
		middle := int(uint(low+high) >> 1)
		switch c := m.compare(keys[middle], k); {
		case c == 0:
			return middle, true
		case c < 0:
			low = middle + 1
		default:
			high = middle
		}
	}
	return low, false
}

// childFor returns the index of the child whose range covers k.
func childFor[K, V any](m *Map[K, V], n *node[K, V], k K) int {
	at, found := search(m, n.keys, k)
	if !found && at > 0 {
		at--
	}
	return at
}

// Get returns the value at k.
func Get[K, V any](m *Map[K, V], k K) (v V, ok bool) {
	n := m.root
	if n == nil {
		return v, false
	}
	for !isLeaf(n) {
		n = n.children[childFor(m, n, k)]
	}
	if at, found := search(m, n.keys, k); found {
		return n.vals[at], true
	}
	return v, false
}

// first returns the lowest key below n; the bounds of inner nodes may be lower.
func first[K, V any](n *node[K, V]) K {
	for !isLeaf(n) {
		n = n.children[0]
	}
	return n.keys[0]
}

// Min returns the lowest key and its value.
func Min[K, V any](m *Map[K, V]) (k K, v V, ok bool) {
	n := m.root
	if n == nil {
		return k, v, false
	}
	for !isLeaf(n) {
		n = n.children[0]
	}
	return n.keys[0], n.vals[0], true
}

// Ceiling returns the lowest key that is not below bound, and its value.
func Ceiling[K, V any](m *Map[K, V], bound K) (k K, v V, ok bool) {
	for k, v := range From(m, bound) {
		return k, v, true
	}
	return k, v, false
}

// Floor returns the highest key that is not above bound, and its value.
func Floor[K, V any](m *Map[K, V], bound K) (k K, v V, ok bool) {
	n := m.root
	if n == nil || m.compare(first(n), bound) > 0 {
		return k, v, false
	}
	for !isLeaf(n) {
		at := childFor(m, n, bound)
		if at > 0 && m.compare(first(n.children[at]), bound) > 0 {
			at--
		}
		n = n.children[at]
	}
	at, found := search(m, n.keys, bound)
	if !found {
		at--
	}
	return n.keys[at], n.vals[at], true
}

// All yields every key and value, in order.
func All[K, V any](m *Map[K, V]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.root != nil {
			ascend(m.root, yield)
		}
	}
}

// From yields the keys that are not below bound, and their values, in order.
func From[K, V any](m *Map[K, V], bound K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.root != nil {
			ascendFrom(m, m.root, bound, yield)
		}
	}
}

// Backward yields every key and value in reverse order.
func Backward[K, V any](m *Map[K, V]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.root != nil {
			descend(m.root, yield)
		}
	}
}

func ascend[K, V any](n *node[K, V], yield func(K, V) bool) bool {
	for i, k := range n.keys {
		if isLeaf(n) && !yield(k, n.vals[i]) || !isLeaf(n) && !ascend(n.children[i], yield) {
			return false
		}
	}
	return true
}

func descend[K, V any](n *node[K, V], yield func(K, V) bool) bool {
	for i, k := range slices.Backward(n.keys) {
		if isLeaf(n) && !yield(k, n.vals[i]) || !isLeaf(n) && !descend(n.children[i], yield) {
			return false
		}
	}
	return true
}

func ascendFrom[K, V any](m *Map[K, V], n *node[K, V], bound K, yield func(K, V) bool) bool {
	if isLeaf(n) {
		at, _ := search(m, n.keys, bound)
		for ; at < len(n.keys); at++ {
			if !yield(n.keys[at], n.vals[at]) {
				return false
			}
		}
		return true
	}
	at := childFor(m, n, bound)
	if !ascendFrom(m, n.children[at], bound, yield) {
		return false
	}
	for _, child := range n.children[at+1:] {
		if !ascend(child, yield) {
			return false
		}
	}
	return true
}
