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

// leaf, wideLeaf and inner embed the backing arrays of a node's slices, so that a node is one allocation.
type leaf[K, V any] struct {
	node[K, V]
	valBuf [capacity]V // not last: Go pads a trailing zero-size field
	keyBuf [capacity]K
}

type wideLeaf[K, V any] struct {
	node[K, V]
	valBuf [wideCapacity]V
	keyBuf [wideCapacity]K
}

type inner[K, V any] struct {
	node[K, V]
	keyBuf   [capacity]K
	childBuf [capacity]*node[K, V]
}

func (n *node[K, V]) isLeaf() bool { return n.children == nil }
func (n *node[K, V]) isFull() bool { return len(n.keys) == cap(n.keys) }

// underfull reports whether the node should be merged with a sibling.
func (n *node[K, V]) underfull() bool { return len(n.keys) < cap(n.keys)/4 || len(n.keys) == 0 }

// Map maps keys to values, in the order of a comparison. It is not safe for concurrent use, but a clone and its original
// may be used by different goroutines, and any number of goroutines may read and clone a map that is not written to.
type Map[K, V any] struct {
	compare func(a, b K) int
	wide    bool
	root    *node[K, V] // nil when empty
	owner   *owner      // nil when all nodes may be shared
	n       int
}

// New returns an empty map ordered by compare, which follows the convention of cmp.Compare.
func New[K, V any](compare func(a, b K) int) Map[K, V] { return Map[K, V]{compare: compare} }

// NewWide is New for values of hundreds of bytes.
func NewWide[K, V any](compare func(a, b K) int) Map[K, V] {
	return Map[K, V]{compare: compare, wide: true}
}

// Len returns the number of keys.
func (m *Map[K, V]) Len() int { return m.n }

// Clone returns a copy that shares every node until one of the two writes to it.
func (m *Map[K, V]) Clone() Map[K, V] {
	if m.owner != nil { // avoid the write, so that concurrent clones of a read-only map do not race
		m.owner = nil
	}
	return *m
}

// search returns the index of k in keys, or its insertion point.
func (m *Map[K, V]) search(keys []K, k K) (at int, found bool) {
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
func (m *Map[K, V]) childFor(n *node[K, V], k K) int {
	at, found := m.search(n.keys, k)
	if !found && at > 0 {
		at--
	}
	return at
}

// Get returns the value at k.
func (m *Map[K, V]) Get(k K) (v V, ok bool) {
	n := m.root
	if n == nil {
		return v, false
	}
	for !n.isLeaf() {
		n = n.children[m.childFor(n, k)]
	}
	if at, found := m.search(n.keys, k); found {
		return n.vals[at], true
	}
	return v, false
}

// Has reports whether there is a value at k.
func (m *Map[K, V]) Has(k K) bool {
	n := m.root
	if n == nil {
		return false
	}
	for !n.isLeaf() {
		n = n.children[m.childFor(n, k)]
	}
	_, found := m.search(n.keys, k)
	return found
}

// step is one element of a path from the root to a leaf.
type step[K, V any] struct {
	node *node[K, V]
	at   int
}

// Set stores v at k and returns the previous value.
func (m *Map[K, V]) Set(k K, v V) (old V, had bool) {
	m.ownRoot()
	var path [maxHeight]step[K, V]
	depth, n := 0, m.root
	// Keys mostly ascend when a snapshot is restored or ids are issued, and then one comparison replaces all searches.
	appending := m.n == 0 || m.compare(n.last(), k) < 0
	for ; !n.isLeaf(); depth++ {
		at := len(n.keys) - 1
		if !appending {
			at = m.childFor(n, k)
			if at == 0 && m.compare(k, n.keys[0]) < 0 {
				n.keys[0] = k
			}
		}
		n.children[at] = m.own(n.children[at])
		path[depth] = step[K, V]{n, at}
		n = n.children[at]
	}
	at, found := len(n.keys), false
	if !appending {
		at, found = m.search(n.keys, k)
	}
	if found {
		old, n.vals[at] = n.vals[at], v
		return old, true
	}
	m.n++
	right := m.insert(n, at, k, v)
	for right != nil && depth > 0 {
		depth--
		right = m.insertChild(path[depth].node, path[depth].at+1, right)
	}
	if right != nil {
		top := m.newInner()
		top.keys = append(top.keys, m.root.keys[0], right.keys[0])
		top.children = append(top.children, m.root, right)
		m.root = top
	}
	return old, false
}

// ownRoot ensures that the root exists and is owned by m.
func (m *Map[K, V]) ownRoot() {
	if m.owner == nil {
		m.owner = &owner{}
	}
	if m.root == nil {
		m.root = m.newLeaf()
	}
	m.root = m.own(m.root)
}

func (m *Map[K, V]) newLeaf() *node[K, V] {
	if m.wide {
		l := &wideLeaf[K, V]{}
		l.owner, l.keys, l.vals = m.owner, l.keyBuf[:0], l.valBuf[:0]
		return &l.node
	}
	l := &leaf[K, V]{}
	l.owner, l.keys, l.vals = m.owner, l.keyBuf[:0], l.valBuf[:0]
	return &l.node
}

func (m *Map[K, V]) newInner() *node[K, V] {
	i := &inner[K, V]{}
	i.owner, i.keys, i.children = m.owner, i.keyBuf[:0], i.childBuf[:0]
	return &i.node
}

// own returns n, or a copy of it that m may write to.
func (m *Map[K, V]) own(n *node[K, V]) *node[K, V] {
	if n.owner == m.owner {
		return n
	}
	c := m.newSibling(n)
	c.appendFrom(n, 0)
	return c
}

func (m *Map[K, V]) newSibling(n *node[K, V]) *node[K, V] {
	if n.isLeaf() {
		return m.newLeaf()
	}
	return m.newInner()
}

// appendFrom appends the entries of from, starting at index at.
func (n *node[K, V]) appendFrom(from *node[K, V], at int) {
	n.keys = append(n.keys, from.keys[at:]...)
	if n.isLeaf() {
		n.vals = append(n.vals, from.vals[at:]...)
	} else {
		n.children = append(n.children, from.children[at:]...)
	}
}

// truncate keeps the first at entries.
func (n *node[K, V]) truncate(at int) {
	clear(n.keys[at:])
	n.keys = n.keys[:at]
	if n.isLeaf() {
		clear(n.vals[at:])
		n.vals = n.vals[:at]
	} else {
		clear(n.children[at:])
		n.children = n.children[:at]
	}
}

// split moves the upper half of a full node to a new right sibling. For an insertion at the end it moves nothing, since
// ascending keys would otherwise leave every node half empty.
func (m *Map[K, V]) split(n *node[K, V], at int) (right *node[K, V]) {
	right = m.newSibling(n)
	if half := cap(n.keys) / 2; at < cap(n.keys) {
		right.appendFrom(n, half)
		n.truncate(half)
	}
	return right
}

// insert puts a value into a leaf and returns the new right sibling if the leaf had to be split.
func (m *Map[K, V]) insert(n *node[K, V], at int, k K, v V) (right *node[K, V]) {
	if n.isFull() {
		right = m.split(n, at)
		if at > len(n.keys) || len(right.keys) == 0 {
			n, at = right, at-len(n.keys)
		}
	}
	n.keys, n.vals = insertAt(n.keys, at, k), insertAt(n.vals, at, v)
	return right
}

// insertChild puts a child into an inner node and returns the new right sibling if the node had to be split.
func (m *Map[K, V]) insertChild(n *node[K, V], at int, child *node[K, V]) (right *node[K, V]) {
	if n.isFull() {
		right = m.split(n, at)
		if at > len(n.keys) || len(right.keys) == 0 {
			n, at = right, at-len(n.keys)
		}
	}
	n.keys, n.children = insertAt(n.keys, at, child.keys[0]), insertAt(n.children, at, child)
	return right
}

// insertAt inserts in place. s must have spare capacity.
func insertAt[T any](s []T, at int, v T) []T {
	s = s[:len(s)+1]
	copy(s[at+1:], s[at:])
	s[at] = v
	return s
}

// Delete removes the value at k and returns it.
func (m *Map[K, V]) Delete(k K) (old V, had bool) {
	if m.root == nil {
		return old, false
	}
	var path [maxHeight]step[K, V]
	depth, n := 0, m.root
	for ; !n.isLeaf(); depth++ {
		path[depth].at = m.childFor(n, k)
		n = n.children[path[depth].at]
	}
	at, found := m.search(n.keys, k)
	if !found { // before any shared node is copied
		return old, false
	}
	m.ownRoot()
	n = m.root
	for i, s := range path[:depth] {
		n.children[s.at] = m.own(n.children[s.at])
		path[i].node, n = n, n.children[s.at]
	}
	old = n.vals[at]
	n.remove(at)
	m.n--
	for depth--; depth >= 0 && n.underfull(); depth-- {
		n = path[depth].node
		m.mergeChild(n, path[depth].at)
	}
	m.shrinkRoot()
	return old, true
}

// remove takes one key out of a node.
func (n *node[K, V]) remove(at int) {
	copy(n.keys[at:], n.keys[at+1:])
	if n.isLeaf() {
		copy(n.vals[at:], n.vals[at+1:])
	} else {
		copy(n.children[at:], n.children[at+1:])
	}
	n.truncate(len(n.keys) - 1)
}

// mergeChild removes an empty child, or merges an underfull one with a sibling if both fit in one node.
func (m *Map[K, V]) mergeChild(n *node[K, V], at int) {
	child := n.children[at]
	fits := func(other int) bool {
		return other >= 0 && other < len(n.children) && len(n.children[other].keys)+len(child.keys) <= cap(child.keys)
	}
	switch {
	case len(child.keys) == 0:
		n.remove(at)
	case fits(at - 1):
		left := m.own(n.children[at-1])
		left.appendFrom(child, 0)
		n.children[at-1] = left
		n.remove(at)
	case fits(at + 1):
		child.appendFrom(n.children[at+1], 0)
		n.remove(at + 1)
	}
}

// shrinkRoot removes root levels that have at most one child.
func (m *Map[K, V]) shrinkRoot() {
	for !m.root.isLeaf() && len(m.root.children) == 1 {
		m.root = m.root.children[0]
	}
	if len(m.root.keys) == 0 {
		m.root = nil
	}
}

// first returns the lowest key below n; the bounds of inner nodes may be lower.
func (n *node[K, V]) first() K {
	for !n.isLeaf() {
		n = n.children[0]
	}
	return n.keys[0]
}

// last returns the highest key below n.
func (n *node[K, V]) last() K {
	for !n.isLeaf() {
		n = n.children[len(n.children)-1]
	}
	return n.keys[len(n.keys)-1]
}

// Min returns the lowest key and its value.
func (m *Map[K, V]) Min() (k K, v V, ok bool) {
	n := m.root
	if n == nil {
		return k, v, false
	}
	for !n.isLeaf() {
		n = n.children[0]
	}
	return n.keys[0], n.vals[0], true
}

// Ceiling returns the lowest key that is not below bound, and its value.
func (m *Map[K, V]) Ceiling(bound K) (k K, v V, ok bool) {
	for k, v := range m.From(bound) {
		return k, v, true
	}
	return k, v, false
}

// Floor returns the highest key that is not above bound, and its value.
func (m *Map[K, V]) Floor(bound K) (k K, v V, ok bool) {
	n := m.root
	if n == nil || m.compare(n.first(), bound) > 0 {
		return k, v, false
	}
	for !n.isLeaf() {
		at := m.childFor(n, bound)
		if at > 0 && m.compare(n.children[at].first(), bound) > 0 {
			at--
		}
		n = n.children[at]
	}
	at, found := m.search(n.keys, bound)
	if !found {
		at--
	}
	return n.keys[at], n.vals[at], true
}

// All yields every key and value, in order.
func (m *Map[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.root != nil {
			m.root.ascend(yield)
		}
	}
}

// From yields the keys that are not below bound, and their values, in order.
func (m *Map[K, V]) From(bound K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.root != nil {
			m.ascendFrom(m.root, bound, yield)
		}
	}
}

// Backward yields every key and value in reverse order.
func (m *Map[K, V]) Backward() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.root != nil {
			m.root.descend(yield)
		}
	}
}

func (n *node[K, V]) ascend(yield func(K, V) bool) bool {
	for i, k := range n.keys {
		if n.isLeaf() && !yield(k, n.vals[i]) || !n.isLeaf() && !n.children[i].ascend(yield) {
			return false
		}
	}
	return true
}

func (n *node[K, V]) descend(yield func(K, V) bool) bool {
	for i, k := range slices.Backward(n.keys) {
		if n.isLeaf() && !yield(k, n.vals[i]) || !n.isLeaf() && !n.children[i].descend(yield) {
			return false
		}
	}
	return true
}

func (m *Map[K, V]) ascendFrom(n *node[K, V], bound K, yield func(K, V) bool) bool {
	if n.isLeaf() {
		at, _ := m.search(n.keys, bound)
		for ; at < len(n.keys); at++ {
			if !yield(n.keys[at], n.vals[at]) {
				return false
			}
		}
		return true
	}
	at := m.childFor(n, bound)
	if !m.ascendFrom(n.children[at], bound, yield) {
		return false
	}
	for _, child := range n.children[at+1:] {
		if !child.ascend(yield) {
			return false
		}
	}
	return true
}
