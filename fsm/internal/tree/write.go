package tree

// writers holds the implementations of Set and Delete. The methods of fsm's generic row sets call those two, and are compiled in
// every package that imports fsm. Behind function values, the large write path is compiled only where a map is created.
type writers[K, V any] struct {
	set    func(m *Map[K, V], k K, v V) (old V, had bool)
	delete func(m *Map[K, V], k K) (old V, had bool)
}

// Set stores v at k and returns the previous value.
func Set[K, V any](m *Map[K, V], k K, v V) (old V, had bool) { return m.writers.set(m, k, v) }

// Delete removes the value at k and returns it.
func Delete[K, V any](m *Map[K, V], k K) (old V, had bool) { return m.writers.delete(m, k) }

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

func isFull[K, V any](n *node[K, V]) bool { return len(n.keys) == cap(n.keys) }

// underfull reports whether the node should be merged with a sibling.
func underfull[K, V any](n *node[K, V]) bool { return len(n.keys) < cap(n.keys)/4 || len(n.keys) == 0 }

// step is one element of a path from the root to a leaf.
type step[K, V any] struct {
	node *node[K, V]
	at   int
}

func setKey[K, V any](m *Map[K, V], k K, v V) (old V, had bool) {
	ownRoot(m)
	var path [maxHeight]step[K, V]
	depth, n := 0, m.root
	// Keys mostly ascend when a snapshot is restored or ids are issued, and then one comparison replaces all searches.
	appending := m.n == 0 || m.compare(last(n), k) < 0
	for ; !isLeaf(n); depth++ {
		at := len(n.keys) - 1
		if !appending {
			at = childFor(m, n, k)
			if at == 0 && m.compare(k, n.keys[0]) < 0 {
				n.keys[0] = k
			}
		}
		n.children[at] = own(m, n.children[at])
		path[depth] = step[K, V]{n, at}
		n = n.children[at]
	}
	at, found := len(n.keys), false
	if !appending {
		at, found = search(m, n.keys, k)
	}
	if found {
		old, n.vals[at] = n.vals[at], v
		return old, true
	}
	m.n++
	right := insert(m, n, at, k, v)
	for right != nil && depth > 0 {
		depth--
		right = insertChild(m, path[depth].node, path[depth].at+1, right)
	}
	if right != nil {
		top := newInner(m)
		top.keys = append(top.keys, m.root.keys[0], right.keys[0])
		top.children = append(top.children, m.root, right)
		m.root = top
	}
	return old, false
}

// ownRoot ensures that the root exists and is owned by m.
func ownRoot[K, V any](m *Map[K, V]) {
	if m.owner == nil {
		m.owner = &owner{}
	}
	if m.root == nil {
		m.root = newLeaf(m)
	}
	m.root = own(m, m.root)
}

func newLeaf[K, V any](m *Map[K, V]) *node[K, V] {
	if m.wide {
		l := &wideLeaf[K, V]{}
		l.owner, l.keys, l.vals = m.owner, l.keyBuf[:0], l.valBuf[:0]
		return &l.node
	}
	l := &leaf[K, V]{}
	l.owner, l.keys, l.vals = m.owner, l.keyBuf[:0], l.valBuf[:0]
	return &l.node
}

func newInner[K, V any](m *Map[K, V]) *node[K, V] {
	i := &inner[K, V]{}
	i.owner, i.keys, i.children = m.owner, i.keyBuf[:0], i.childBuf[:0]
	return &i.node
}

// own returns n, or a copy of it that m may write to.
func own[K, V any](m *Map[K, V], n *node[K, V]) *node[K, V] {
	if n.owner == m.owner {
		return n
	}
	c := newSibling(m, n)
	appendFrom(c, n, 0)
	return c
}

func newSibling[K, V any](m *Map[K, V], n *node[K, V]) *node[K, V] {
	if isLeaf(n) {
		return newLeaf(m)
	}
	return newInner(m)
}

// appendFrom appends the entries of from, starting at index at.
func appendFrom[K, V any](n *node[K, V], from *node[K, V], at int) {
	n.keys = append(n.keys, from.keys[at:]...)
	if isLeaf(n) {
		n.vals = append(n.vals, from.vals[at:]...)
	} else {
		n.children = append(n.children, from.children[at:]...)
	}
}

// truncate keeps the first at entries.
func truncate[K, V any](n *node[K, V], at int) {
	clear(n.keys[at:])
	n.keys = n.keys[:at]
	if isLeaf(n) {
		clear(n.vals[at:])
		n.vals = n.vals[:at]
	} else {
		clear(n.children[at:])
		n.children = n.children[:at]
	}
}

// split moves the upper half of a full node to a new right sibling. For an insertion at the end it moves nothing, since
// ascending keys would otherwise leave every node half empty.
func split[K, V any](m *Map[K, V], n *node[K, V], at int) (right *node[K, V]) {
	right = newSibling(m, n)
	if half := cap(n.keys) / 2; at < cap(n.keys) {
		appendFrom(right, n, half)
		truncate(n, half)
	}
	return right
}

// insert puts a value into a leaf and returns the new right sibling if the leaf had to be split.
func insert[K, V any](m *Map[K, V], n *node[K, V], at int, k K, v V) (right *node[K, V]) {
	if isFull(n) {
		right = split(m, n, at)
		if at > len(n.keys) || len(right.keys) == 0 {
			n, at = right, at-len(n.keys)
		}
	}
	n.keys, n.vals = insertAt(n.keys, at, k), insertAt(n.vals, at, v)
	return right
}

// insertChild puts a child into an inner node and returns the new right sibling if the node had to be split.
func insertChild[K, V any](m *Map[K, V], n *node[K, V], at int, child *node[K, V]) (right *node[K, V]) {
	if isFull(n) {
		right = split(m, n, at)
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

func deleteKey[K, V any](m *Map[K, V], k K) (old V, had bool) {
	if m.root == nil {
		return old, false
	}
	var path [maxHeight]step[K, V]
	depth, n := 0, m.root
	for ; !isLeaf(n); depth++ {
		path[depth].at = childFor(m, n, k)
		n = n.children[path[depth].at]
	}
	at, found := search(m, n.keys, k)
	if !found { // before any shared node is copied
		return old, false
	}
	ownRoot(m)
	n = m.root
	for i, s := range path[:depth] {
		n.children[s.at] = own(m, n.children[s.at])
		path[i].node, n = n, n.children[s.at]
	}
	old = n.vals[at]
	remove(n, at)
	m.n--
	for depth--; depth >= 0 && underfull(n); depth-- {
		n = path[depth].node
		mergeChild(m, n, path[depth].at)
	}
	shrinkRoot(m)
	return old, true
}

// remove takes one key out of a node.
func remove[K, V any](n *node[K, V], at int) {
	copy(n.keys[at:], n.keys[at+1:])
	if isLeaf(n) {
		copy(n.vals[at:], n.vals[at+1:])
	} else {
		copy(n.children[at:], n.children[at+1:])
	}
	truncate(n, len(n.keys)-1)
}

// mergeChild removes an empty child, or merges an underfull one with a sibling if both fit in one node.
func mergeChild[K, V any](m *Map[K, V], n *node[K, V], at int) {
	child := n.children[at]
	fits := func(other int) bool {
		return other >= 0 && other < len(n.children) && len(n.children[other].keys)+len(child.keys) <= cap(child.keys)
	}
	switch {
	case len(child.keys) == 0:
		remove(n, at)
	case fits(at - 1):
		left := own(m, n.children[at-1])
		appendFrom(left, child, 0)
		n.children[at-1] = left
		remove(n, at)
	case fits(at + 1):
		appendFrom(child, n.children[at+1], 0)
		remove(n, at+1)
	}
}

// shrinkRoot removes root levels that have at most one child.
func shrinkRoot[K, V any](m *Map[K, V]) {
	for !isLeaf(m.root) && len(m.root.children) == 1 {
		m.root = m.root.children[0]
	}
	if len(m.root.keys) == 0 {
		m.root = nil
	}
}

// last returns the highest key below n.
func last[K, V any](n *node[K, V]) K {
	for !isLeaf(n) {
		n = n.children[len(n.children)-1]
	}
	return n.keys[len(n.keys)-1]
}
