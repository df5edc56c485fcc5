package fsm

import (
	"bytes"
	"iter"

	"github.com/weir-project/weir/fsm/internal/tree"
	"github.com/weir-project/weir/fsm/internal/trie"
	"github.com/weir-project/weir/fsm/internal/wire"
)

// Diff compares two views. Its methods yield the rows that differ, in key order. They skip the storage that the views share,
// so comparing two views of one State costs as much as the writes between them.
type Diff struct{ Before, After *View }

// Delta is a row that differs between two views. The row is zero on a side where it does not exist.
type Delta[R any] struct {
	Before, After   R
	Existed, Exists bool
}

// Servers yields the changed servers, including tombstones.
func (d Diff) Servers() iter.Seq[Delta[Server]] { return diffRows(&d.Before.servers, &d.After.servers) }

// Nodes yields the changed nodes.
func (d Diff) Nodes() iter.Seq[Delta[Node]] { return diffRows(&d.Before.nodes, &d.After.nodes) }

// Changefeeds yields the changed changefeeds. It omits shard groups.
func (d Diff) Changefeeds() iter.Seq[Delta[Changefeed]] { return d.changefeedRows(false) }

// Groups yields the changed shard groups.
func (d Diff) Groups() iter.Seq[Delta[Changefeed]] { return d.changefeedRows(true) }

func (d Diff) changefeedRows(groups bool) iter.Seq[Delta[Changefeed]] {
	return func(yield func(Delta[Changefeed]) bool) {
		for delta := range diffRows(&d.Before.changefeeds, &d.After.changefeeds) {
			isGroup := delta.Before.IsGroup() || delta.After.IsGroup()
			if isGroup == groups && !yield(delta) {
				return
			}
		}
	}
}

// Dispatchers yields the changed dispatchers.
func (d Diff) Dispatchers() iter.Seq[Delta[Dispatcher]] {
	pairs := trie.Unshared(&d.Before.dispatchers.trie, &d.After.dispatchers.trie)
	return deltas(pairs, func(a, b *Dispatcher) bool { return *a == *b })
}

// Pins yields the dispatchers whose pins were set, changed or ended.
func (d Diff) Pins() iter.Seq[DispatcherID] {
	return func(yield func(DispatcherID) bool) {
		diffRows(&d.Before.pins, &d.After.pins)(func(p Delta[pin]) bool { return yield(max(p.Before.Dispatcher, p.After.Dispatcher)) })
	}
}

// Operators yields the changes to the running operators.
func (d Diff) Operators() iter.Seq[Delta[Operator]] {
	return diffRows(&d.Before.operators, &d.After.operators)
}

// FinishedOperators yields the changes to the retained finished operators.
func (d Diff) FinishedOperators() iter.Seq[Delta[Operator]] {
	return diffRows(&d.Before.finishedOps, &d.After.finishedOps)
}

// Barriers yields the changes to the open barriers of changefeeds.
func (d Diff) Barriers() iter.Seq[Delta[Barrier]] {
	return ofChangefeeds(diffRows(&d.Before.barriers, &d.After.barriers))
}

// BarrierRecords yields the changes to the retained ended barriers of changefeeds.
func (d Diff) BarrierRecords() iter.Seq[Delta[Barrier]] {
	return ofChangefeeds(diffRows(&d.Before.endedBarriers, &d.After.endedBarriers))
}

func ofChangefeeds(all iter.Seq[Delta[Barrier]]) iter.Seq[Delta[Barrier]] {
	return func(yield func(Delta[Barrier]) bool) {
		all(func(b Delta[Barrier]) bool { return b.Before.OfGroup() || b.After.OfGroup() || yield(b) })
	}
}

// diffRows compares rows by their encoding, since some contain slices.
func diffRows[K, R any](before, after *rowset[K, R]) iter.Seq[Delta[R]] {
	return func(yield func(Delta[R]) bool) {
		var x, y wire.Coder
		var scratch R // the rowset's own scratch row is used by the goroutine that applies entries
		encode := func(c *wire.Coder, row *R) []byte {
			scratch = *row
			c.Reset()
			after.code(&scratch, c)
			return c.Bytes()
		}
		equal := func(a, b *R) bool { return bytes.Equal(encode(&x, a), encode(&y, b)) }
		deltas(tree.Unshared(&before.tree, &after.tree), equal)(yield)
	}
}

func deltas[R any](pairs iter.Seq2[*R, *R], equal func(a, b *R) bool) iter.Seq[Delta[R]] {
	return func(yield func(Delta[R]) bool) {
		for before, after := range pairs {
			if before != nil && after != nil && equal(before, after) {
				continue
			}
			d := Delta[R]{Existed: before != nil, Exists: after != nil}
			if d.Existed {
				d.Before = *before
			}
			if d.Exists {
				d.After = *after
			}
			if !yield(d) {
				return
			}
		}
	}
}
