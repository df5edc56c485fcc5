package fsm

import (
	"iter"

	"github.com/weir-project/weir/fsm/internal/tree"
	"github.com/weir-project/weir/fsm/internal/trie"
	"github.com/weir-project/weir/fsm/internal/wire"
)

// rowset holds the rows of one kind in key order. Writes update the state hash.
type rowset[K, R any] struct {
	section Section
	tree    tree.Map[K, R]
	key     func(R) K
	code    func(*R, *wire.Coder)
	scratch *R // keeps rows off the heap while they are encoded
}

func newRowset[K, R any](section Section, compare func(a, b K) int, key func(R) K, code func(*R, *wire.Coder)) rowset[K, R] {
	return rowset[K, R]{section: section, tree: tree.NewWide[K, R](compare), key: key, code: code, scratch: new(R)}
}

func (t *rowset[K, R]) clone() rowset[K, R] {
	c := *t
	c.tree = tree.Clone(&t.tree)
	return c
}

func (t *rowset[K, R]) get(key K) (R, bool) { return tree.Get(&t.tree, key) }
func (t *rowset[K, R]) len() int            { return tree.Len(&t.tree) }

// all yields the rows in key order; the set must not change during iteration.
func (t *rowset[K, R]) all() iter.Seq[R] {
	return func(yield func(R) bool) { tree.All(&t.tree)(func(_ K, r R) bool { return yield(r) }) }
}

// from yields the rows at or after key, in order; the set must not change during iteration.
func (t *rowset[K, R]) from(key K) iter.Seq[R] {
	return func(yield func(R) bool) { tree.From(&t.tree, key)(func(_ K, r R) bool { return yield(r) }) }
}

func (t *rowset[K, R]) digest(h *hasher, r R) Digest {
	*t.scratch = r
	h.coder.Reset()
	t.code(t.scratch, &h.coder)
	return digestOf(uint8(t.section), h.coder.Bytes())
}

// put stores r and returns the row that it replaced.
func (t *rowset[K, R]) put(h *hasher, r R) (old R, had bool) {
	old, had = tree.Set(&t.tree, t.key(r), r)
	if had {
		h.sum.sub(t.digest(h, old))
	}
	h.sum.add(t.digest(h, r))
	return old, had
}

// drop removes the row with the key and returns it.
func (t *rowset[K, R]) drop(h *hasher, key K) (old R, had bool) {
	old, had = tree.Delete(&t.tree, key)
	if had {
		h.sum.sub(t.digest(h, old))
	}
	return old, had
}

// hasher holds the state hash and a reusable buffer for encoding rows.
type hasher struct {
	sum   Digest
	coder wire.Coder
}

// dispatcherSet is the rowset for dispatchers. There may be millions, with dense ids, so it uses a trie.
type dispatcherSet struct {
	trie    trie.Trie[Dispatcher]
	scratch *Dispatcher
}

func (t *dispatcherSet) clone() dispatcherSet {
	return dispatcherSet{trie: t.trie.Clone(), scratch: t.scratch}
}

func (t *dispatcherSet) get(id DispatcherID) (Dispatcher, bool) { return t.trie.Get(uint64(id)) }
func (t *dispatcherSet) len() int                               { return t.trie.Len() }

func (t *dispatcherSet) digest(h *hasher, d Dispatcher) Digest {
	*t.scratch = d
	h.coder.Reset()
	t.scratch.code(&h.coder)
	return digestOf(uint8(SectionDispatchers), h.coder.Bytes())
}

func (t *dispatcherSet) put(h *hasher, d Dispatcher) (old Dispatcher, had bool) {
	old, had = t.trie.Set(uint64(d.ID), d)
	if had {
		h.sum.sub(t.digest(h, old))
	}
	h.sum.add(t.digest(h, d))
	return old, had
}

func (t *dispatcherSet) drop(h *hasher, id DispatcherID) (old Dispatcher, had bool) {
	old, had = t.trie.Delete(uint64(id))
	if had {
		h.sum.sub(t.digest(h, old))
	}
	return old, had
}
