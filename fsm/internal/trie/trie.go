// Package trie is a persistent array for dense ids: a radix tree that is cloned in O(1). Leaves hold 16 values inline, so a
// million rows take about 65,000 allocations.
//
// A trie owns the nodes it creates, and copies any other node before modifying it.
package trie

import "iter"

const (
	leafWidth = 16 // values per leaf, the unit of copy-on-write
	leafShift = 4
	width     = 32 // of inner nodes
	shift     = 5
)

// owner identifies, by its address, the trie that may modify a node in place.
type owner struct{ _ byte }

type node[T any] struct {
	owner    *owner
	present  uint32
	children []*node[T] // inner nodes
	vals     []T        // leaves
}

// leaf and inner embed the backing array of a node's slice, so that a node is one allocation.
type leaf[T any] struct {
	node[T]
	buf [leafWidth]T
}

type inner[T any] struct {
	node[T]
	buf [width]*node[T]
}

// slot returns key's index in a node at the given level. Leaves are level 0.
func slot(key uint64, level uint) uint64 {
	if level == 0 {
		return key % leafWidth
	}
	return key >> bitsBelow(level) % width
}

// bitsBelow returns the number of key bits consumed by the lower levels.
func bitsBelow(level uint) uint {
	if level == 0 {
		return 0
	}
	return leafShift + (level-1)*shift
}

// Trie maps keys to values. The zero Trie is empty and ready. It is not safe for concurrent use, but a clone and its
// original may be used by different goroutines, and any number of goroutines may read and clone a trie that is not
// written to.
type Trie[T any] struct {
	root   *node[T]
	height uint   // inner levels above the leaves
	owner  *owner // nil when all nodes may be shared
	n      int
}

// Len returns the number of values.
func (t *Trie[T]) Len() int { return t.n }

// Clone returns a copy that shares every node until one of the two writes to it.
func (t *Trie[T]) Clone() Trie[T] {
	if t.owner != nil { // avoid the write, so that concurrent clones of a read-only trie do not race
		t.owner = nil
	}
	return *t
}

func (t *Trie[T]) covers(key uint64) bool {
	bits := bitsBelow(t.height + 1)
	return bits >= 64 || key>>bits == 0
}

// Get returns the value at key.
func (t *Trie[T]) Get(key uint64) (v T, ok bool) {
	if t.root == nil || !t.covers(key) {
		return v, false
	}
	n := t.root
	for level := t.height; level > 0; level-- {
		n = n.children[slot(key, level)]
		if n == nil {
			return v, false
		}
	}
	i := slot(key, 0)
	if n.present>>i&1 == 0 {
		return v, false
	}
	return n.vals[i], true
}

func (t *Trie[T]) newNode(isLeaf bool) *node[T] {
	if isLeaf {
		l := &leaf[T]{}
		l.owner, l.vals = t.owner, l.buf[:]
		return &l.node
	}
	i := &inner[T]{}
	i.owner, i.children = t.owner, i.buf[:]
	return &i.node
}

// own returns n, or a copy of it that t may write to.
func (t *Trie[T]) own(n *node[T]) *node[T] {
	if n.owner == t.owner {
		return n
	}
	c := t.newNode(n.vals != nil)
	c.present = n.present
	copy(c.vals, n.vals)
	copy(c.children, n.children)
	return c
}

func (t *Trie[T]) grow(key uint64) {
	t.ensureOwner()
	if t.root == nil {
		t.height = 0
		t.root = t.newNode(true)
	}
	for !t.covers(key) {
		up := t.newNode(false)
		up.children[0], up.present = t.root, 1
		t.root = up
		t.height++
	}
	t.root = t.own(t.root)
}

// ensureOwner gives t an owner identity if it has none.
func (t *Trie[T]) ensureOwner() {
	if t.owner == nil {
		t.owner = &owner{}
	}
}

// Set stores v at key and returns the previous value.
func (t *Trie[T]) Set(key uint64, v T) (old T, had bool) {
	t.grow(key)
	n := t.root
	for level := t.height; level > 0; level-- {
		i := slot(key, level)
		if n.children[i] == nil {
			n.children[i] = t.newNode(level == 1)
			n.present |= 1 << i
		} else {
			n.children[i] = t.own(n.children[i])
		}
		n = n.children[i]
	}
	i := slot(key, 0)
	old, had = n.vals[i], n.present>>i&1 == 1
	n.vals[i] = v
	n.present |= 1 << i
	if !had {
		t.n++
	}
	return old, had
}

// Delete removes the value at key and returns it.
func (t *Trie[T]) Delete(key uint64) (old T, had bool) {
	old, had = t.Get(key)
	if !had {
		return old, false
	}
	t.ensureOwner()
	t.root = t.own(t.root)
	if t.remove(t.root, t.height, key) {
		t.root = nil
	}
	t.n--
	return old, true
}

// remove deletes key below n, which t must own, and reports whether n is now empty.
func (t *Trie[T]) remove(n *node[T], level uint, key uint64) bool {
	i := slot(key, level)
	if level == 0 {
		var zero T
		n.vals[i] = zero
		n.present &^= 1 << i
		return n.present == 0
	}
	n.children[i] = t.own(n.children[i])
	if t.remove(n.children[i], level-1, key) {
		n.children[i] = nil
		n.present &^= 1 << i
	}
	return n.present == 0
}

// All yields the values in key order. The trie must not change during iteration; iterate over a clone to change it.
func (t *Trie[T]) All() iter.Seq2[uint64, T] {
	return func(yield func(uint64, T) bool) {
		if t.root != nil {
			t.root.walk(t.height, 0, yield)
		}
	}
}

func (n *node[T]) walk(level uint, base uint64, yield func(uint64, T) bool) bool {
	for i := range uint64(width) {
		if n.present>>i&1 == 0 {
			continue
		}
		key := base | i<<bitsBelow(level)
		if level == 0 {
			if !yield(key, n.vals[i]) {
				return false
			}
		} else if !n.children[i].walk(level-1, key, yield) {
			return false
		}
	}
	return true
}
