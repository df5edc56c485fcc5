package tree

import "iter"

// Unshared yields, in key order, the values of the leaves that two maps do not share, paired by key. A value is nil if its
// map lacks the key. The pairs include every difference, but also equal neighbors. If one map descends from a clone of the
// other, the cost is proportional to the writes since. The values must not be modified.
func Unshared[K, V any](before, after *Map[K, V]) iter.Seq2[*V, *V] {
	return func(yield func(before, after *V) bool) {
		if before.root == after.root {
			return
		}
		x, y := unsharedLeaves(before.root, after.root)
		for a, b := (cursor[K, V]{leaves: x}), (cursor[K, V]{leaves: y}); !a.done() || !b.done(); {
			order := 0
			switch {
			case a.done():
				order = 1
			case b.done():
				order = -1
			default:
				order = before.compare(a.key(), b.key())
			}
			if !yield(a.takeIf(order <= 0), b.takeIf(order >= 0)) {
				return
			}
		}
	}
}

// unsharedLeaves descends both trees level by level. A shared node has the same height in both.
func unsharedLeaves[K, V any](a, b *node[K, V]) (x, y []*node[K, V]) {
	x, heightX := rootLevel(a)
	y, heightY := rootLevel(b)
	for height := max(heightX, heightY); ; height-- {
		if height <= min(heightX, heightY) {
			x, y = without(x, y), without(y, x)
		}
		if height == 0 {
			return x, y
		}
		if height <= heightX {
			x = childrenOf(x)
		}
		if height <= heightY {
			y = childrenOf(y)
		}
	}
}

func rootLevel[K, V any](root *node[K, V]) (level []*node[K, V], height int) {
	if root == nil {
		return nil, 0
	}
	for n := root; !isLeaf(n); n = n.children[0] {
		height++
	}
	return []*node[K, V]{root}, height
}

func childrenOf[K, V any](level []*node[K, V]) (below []*node[K, V]) {
	for _, n := range level {
		below = append(below, n.children...)
	}
	return below
}

func without[K, V any](level, others []*node[K, V]) (rest []*node[K, V]) {
	shared := make(map[*node[K, V]]bool, len(others))
	for _, n := range others {
		shared[n] = true
	}
	for _, n := range level {
		if !shared[n] {
			rest = append(rest, n)
		}
	}
	return rest
}

// cursor walks the entries of a list of leaves, none of which is empty.
type cursor[K, V any] struct {
	leaves []*node[K, V]
	at     int
}

func (c *cursor[K, V]) done() bool { return len(c.leaves) == 0 }
func (c *cursor[K, V]) key() K     { return c.leaves[0].keys[c.at] }

func (c *cursor[K, V]) takeIf(take bool) *V {
	if !take {
		return nil
	}
	v := &c.leaves[0].vals[c.at]
	c.at++
	if c.at == len(c.leaves[0].keys) {
		c.leaves, c.at = c.leaves[1:], 0
	}
	return v
}
