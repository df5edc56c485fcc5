package fsm

import (
	"cmp"
	"iter"
	"strings"

	"github.com/weir-project/weir/fsm/internal/tree"
)

// The containers behind the secondary indexes. Each wraps a persistent tree, so it is cloned in O(1).

// pairs is a derived index: an ordered set of pairs of numbers.
type pairs struct{ tree tree.Map[pair, struct{}] }

type pair struct{ a, b uint64 }

func comparePairs(x, y pair) int {
	if x.a != y.a {
		return cmp.Compare(x.a, y.a)
	}
	return cmp.Compare(x.b, y.b)
}

func newPairs() pairs { return pairs{tree: tree.New[pair, struct{}](comparePairs)} }

func (p *pairs) clone() pairs { return pairs{tree: tree.Clone(&p.tree)} }

func (p *pairs) add(a, b uint64) { tree.Set(&p.tree, pair{a, b}, struct{}{}) }

func (p *pairs) del(a, b uint64) { tree.Delete(&p.tree, pair{a, b}) }

// all yields the pairs in order; the set must not change during iteration.
func (p *pairs) all() iter.Seq[pair] {
	return func(yield func(pair) bool) { tree.All(&p.tree)(func(x pair, _ struct{}) bool { return yield(x) }) }
}

// move replaces from with to. The zero pair means none.
func (p *pairs) move(from, to pair) {
	if from == to {
		return
	}
	if from != (pair{}) {
		tree.Delete(&p.tree, from)
	}
	if to != (pair{}) {
		tree.Set(&p.tree, to, struct{}{})
	}
}

// first returns the lowest pair.
func (p *pairs) first() (x pair, ok bool) {
	x, _, ok = tree.Min(&p.tree)
	return x, ok
}

// has reports whether any pair starts with a.
func (p *pairs) has(a uint64) bool {
	x, _, ok := tree.Ceiling(&p.tree, pair{a, 0})
	return ok && x.a == a
}

// of yields b for each pair (a, b), ascending. The set must not change during iteration.
func (p *pairs) of(a uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		tree.From(&p.tree, pair{a, 0})(func(x pair, _ struct{}) bool { return x.a == a && yield(x.b) })
	}
}

// rangeIndex orders key ranges of downstream tables by table and start. Ranges of one table do not overlap.
type rangeIndex struct{ tree tree.Map[rangeKey, heldRange] }

type rangeKey struct {
	target target
	start  string
}

type heldRange struct {
	target target
	span   Span
	id     DispatcherID
}

func (h *heldRange) key() rangeKey { return rangeKey{h.target, h.span.Start} }

func compareRanges(x, y rangeKey) int {
	return cmp.Or(compareTargets(x.target, y.target), cmp.Compare(x.start, y.start))
}

func newRangeIndex() rangeIndex {
	return rangeIndex{tree: tree.New[rangeKey, heldRange](compareRanges)}
}

func (r *rangeIndex) clone() rangeIndex { return rangeIndex{tree: tree.Clone(&r.tree)} }

func (r *rangeIndex) add(h heldRange) { tree.Set(&r.tree, h.key(), h) }

// del removes the range if h's dispatcher holds it.
func (r *rangeIndex) del(h heldRange) {
	if found, ok := tree.Get(&r.tree, h.key()); ok && found.id == h.id {
		tree.Delete(&r.tree, h.key())
	}
}

// overlapping returns a range of target that shares a key with span.
func (r *rangeIndex) overlapping(target target, span Span) (id DispatcherID, ok bool) {
	start := rangeKey{target, span.Start}
	if _, h, found := tree.Floor(&r.tree, start); found && h.target == target && h.span.Overlaps(span) {
		return h.id, true
	}
	_, h, found := tree.Ceiling(&r.tree, start)
	return h.id, found && h.target == target && h.span.Overlaps(span)
}

// spanIndex orders the dispatchers of a table by the start of their spans.
type spanIndex struct{ tree tree.Map[spanKey, struct{}] }

type spanKey struct {
	table TableID
	start string
	id    DispatcherID
}

func compareSpans(x, y spanKey) int {
	if x.table != y.table {
		return cmp.Compare(x.table, y.table)
	}
	return cmp.Or(strings.Compare(x.start, y.start), cmp.Compare(x.id, y.id))
}

func newSpanIndex() spanIndex { return spanIndex{tree: tree.New[spanKey, struct{}](compareSpans)} }

func (s *spanIndex) clone() spanIndex { return spanIndex{tree: tree.Clone(&s.tree)} }

func (s *spanIndex) add(d Dispatcher) {
	tree.Set(&s.tree, spanKey{d.Table, d.Span.Start, d.ID}, struct{}{})
}

func (s *spanIndex) del(d Dispatcher) { tree.Delete(&s.tree, spanKey{d.Table, d.Span.Start, d.ID}) }

// of yields the table's dispatchers in key order; the index must not change during iteration.
func (s *spanIndex) of(t TableID) iter.Seq[DispatcherID] {
	return func(yield func(DispatcherID) bool) {
		tree.From(&s.tree, spanKey{table: t})(func(k spanKey, _ struct{}) bool { return k.table == t && yield(k.id) })
	}
}

// has reports whether the table has a dispatcher.
func (s *spanIndex) has(t TableID) bool {
	k, _, ok := tree.Ceiling(&s.tree, spanKey{table: t})
	return ok && k.table == t
}

// runningSetIndex summarizes, per changefeed and incarnation, the placements that were reported running and have not ended.
type runningSetIndex struct {
	tree tree.Map[runningSetKey, runningSet]
}

type runningSetKey struct {
	feed ChangefeedID
	inc  Incarnation
}

type runningSet struct {
	feed ChangefeedID
	inc  Incarnation
	// size counts the placements, and hash is the sum of their PairHash.
	size uint32
	hash uint64
}

func compareRunningSetKeys(x, y runningSetKey) int {
	return cmp.Or(cmp.Compare(x.feed, y.feed), cmp.Compare(x.inc, y.inc))
}

func newRunningSetIndex() runningSetIndex {
	return runningSetIndex{tree: tree.New[runningSetKey, runningSet](compareRunningSetKeys)}
}

func (c *runningSetIndex) clone() runningSetIndex { return runningSetIndex{tree: tree.Clone(&c.tree)} }

func (c *runningSetIndex) get(feed ChangefeedID, inc Incarnation) runningSet {
	found, _ := tree.Get(&c.tree, runningSetKey{feed, inc})
	found.feed, found.inc = feed, inc
	return found
}

func (c *runningSetIndex) set(x runningSet) {
	if x.size == 0 {
		tree.Delete(&c.tree, runningSetKey{x.feed, x.inc})
		return
	}
	tree.Set(&c.tree, runningSetKey{x.feed, x.inc}, x)
}

// of yields a changefeed's running sets by incarnation. The index must not change during iteration.
func (c *runningSetIndex) of(feed ChangefeedID) iter.Seq[runningSet] {
	return func(yield func(runningSet) bool) {
		tree.From(&c.tree, runningSetKey{feed: feed})(func(k runningSetKey, x runningSet) bool { return k.feed == feed && yield(x) })
	}
}

// positionIndex orders dispatchers by changefeed and stored position.
type positionIndex struct {
	tree tree.Map[positionKey, struct{}]
}

type positionKey struct {
	feed uint64
	at   Position
	id   DispatcherID
}

func comparePositionKeys(x, y positionKey) int {
	if x.feed == y.feed && x.at == y.at { // the common case; cmp.Or would evaluate every argument
		return cmp.Compare(x.id, y.id)
	}
	return cmp.Or(cmp.Compare(x.feed, y.feed), x.at.Compare(y.at))
}

func newPositionIndex() positionIndex {
	return positionIndex{tree: tree.New[positionKey, struct{}](comparePositionKeys)}
}

func (q *positionIndex) clone() positionIndex { return positionIndex{tree: tree.Clone(&q.tree)} }

// move replaces from with to. The zero key means none.
func (q *positionIndex) move(from, to positionKey) {
	if from == to {
		return
	}
	if from != (positionKey{}) {
		tree.Delete(&q.tree, from)
	}
	if to != (positionKey{}) {
		tree.Set(&q.tree, to, struct{}{})
	}
}

// of yields the changefeed's dispatchers, lowest stored position first.
func (q *positionIndex) of(feed ChangefeedID) iter.Seq[positionKey] {
	return func(yield func(positionKey) bool) {
		tree.From(&q.tree, positionKey{feed: uint64(feed)})(func(k positionKey, _ struct{}) bool { return k.feed == uint64(feed) && yield(k) })
	}
}

// tallies tracks the progress of each open barrier's participants.
type tallies struct{ tree tree.Map[BarrierKey, tally] }

type tally struct {
	key     BarrierKey
	ofGroup bool
	// isCheckpoint and latecomersAfter decide which shards are exempt. The latter is a log index, or zero if none is.
	isCheckpoint    bool
	latecomersAfter uint64
	// members counts the participants, behind the dispatchers that have not reached the key, and unpassed the members that
	// have not passed it.
	members, behind, unpassed uint32
	// blocked counts the members that have reached the key and not passed it.
	blocked uint32
}

func compareBarrierKeys(x, y BarrierKey) int {
	return cmp.Or(cmp.Compare(x.Changefeed, y.Changefeed), cmp.Compare(x.Run, y.Run), x.At.Compare(y.At))
}

func newTallies() tallies { return tallies{tree: tree.New[BarrierKey, tally](compareBarrierKeys)} }

func (t *tallies) clone() tallies { return tallies{tree: tree.Clone(&t.tree)} }

func (t *tallies) set(x tally) { tree.Set(&t.tree, x.key, x) }

func (t *tallies) del(k BarrierKey) { tree.Delete(&t.tree, k) }

func (t *tallies) get(k BarrierKey) tally {
	found, _ := tree.Get(&t.tree, k)
	found.key = k
	return found
}
