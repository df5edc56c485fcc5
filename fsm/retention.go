package fsm

import (
	"github.com/weir-project/weir/fsm/internal/tree"
)

// Finished operators, past placements and ended barriers are retained up to the limits of the policy. For the retention
// of verdicts, see request.go.

// maxEvictions bounds the rows evicted in one pass, and so the latency of a command.
const maxEvictions = 4

// evictions returns the number of rows to evict after one was added.
func (d *data) evictions(have int, keep uint32) int {
	if !d.evictsDownToLimits() {
		return min(have-int(keep), 1)
	}
	return min(have-int(keep), maxEvictions)
}

// setFinished moves an operator to the finished set and evicts the oldest beyond the retention limit.
func (s *State) setFinished(op Operator) {
	if running, had := s.operators.drop(&s.hash, op.ID); had {
		s.unindexOperator(running)
	}
	s.finishedOps.put(&s.hash, op)
	s.operatorsByEnd.add(op.Ended, uint64(op.ID))
	for range s.evictions(s.finishedOps.len(), s.meta.Policy.KeepOperators) {
		oldest, _ := s.operatorsByEnd.first()
		s.operatorsByEnd.del(oldest.a, oldest.b)
		s.finishedOps.drop(&s.hash, OpID(oldest.b))
	}
}

// addRecord appends to the placement history and enforces the per-dispatcher and total retention limits.
func (s *State) addRecord(r PlacementRecord) {
	s.meta.LastRecord++
	r.Seq = s.meta.LastRecord
	s.history.put(&s.hash, r)
	s.indexRecord(r)
	n, own := 0, recordKey{dispatcher: r.Dispatcher}
	for old := range s.history.from(own) {
		if old.Dispatcher != r.Dispatcher {
			break
		}
		n++
	}
	for range s.evictions(n, s.meta.Policy.KeepHistoryEach) {
		var first PlacementRecord
		for first = range s.history.from(own) {
			break
		}
		s.dropRecord(first)
	}
	for range s.evictions(s.history.len(), s.meta.Policy.KeepHistory) {
		_, k, _ := tree.Min(&s.historyByEnd)
		oldest, _ := s.history.get(k)
		s.dropRecord(oldest)
	}
}

func (s *State) dropRecord(r PlacementRecord) {
	s.history.drop(&s.hash, recordKey{r.Dispatcher, r.Epoch})
	tree.Delete(&s.historyByEnd, r.Seq)
	tree.Delete(&s.historyByGroup, r.groupKey())
}

func (d *derived) indexRecord(r PlacementRecord) {
	tree.Set(&d.historyByEnd, r.Seq, recordKey{r.Dispatcher, r.Epoch})
	tree.Set(&d.historyByGroup, r.groupKey(), recordKey{r.Dispatcher, r.Epoch})
}

// groupKey orders the records of each group from the newest to the oldest.
func (r *PlacementRecord) groupKey() pair { return pair{uint64(r.Group), ^r.Seq} }

// setBarrierRecord moves a barrier from the open set to the ended set.
func (s *State) setBarrierRecord(b Barrier) {
	s.barriers.drop(&s.hash, b.Key)
	s.unindexBarrier(b)
	s.meta.LastRecord++
	b.Seq = s.meta.LastRecord
	s.closeRecord(&b)
	s.endedBarriers.put(&s.hash, b)
	s.indexBarrierRecord(b)
	s.trimRecords(b.Key.Changefeed)
	s.evictBarriers()
}

// indexBarrierRecord leaves out the records of groups, which have their own retention; see endGroupBarrier.
func (d *derived) indexBarrierRecord(b Barrier) {
	if !b.OfGroup() {
		tree.Set(&d.barriersByEnd, b.Seq, b.Key)
	}
}

// evictBarriers evicts the oldest records beyond the retention limit. It keeps those above the watermark of a current run,
// which a dispatcher may still report.
func (s *State) evictBarriers() {
	for range maxEvictions {
		if tree.Len(&s.barriersByEnd) <= int(s.meta.Policy.KeepBarriers) {
			return
		}
		seq, key, ok := s.oldestEvictable()
		if !ok {
			return
		}
		s.raiseRewindFloor(key)
		s.dropBarrierRecord(key, seq)
	}
}

// oldestEvictable finds the next barrier record to evict, skipping those that a dispatcher may still report.
func (s *State) oldestEvictable() (uint64, BarrierKey, bool) {
	for seq, key := range tree.From(&s.barriersByEnd, s.neededBelow) {
		feed, found := s.ChangefeedByID(key.Changefeed)
		needed := found && feed.Run == key.Run && feed.Watermark.Less(key.At)
		if !needed || !s.evictsDownToLimits() {
			return seq, key, !needed
		}
		s.neededBelow = seq + 1 // the next search starts here, instead of skipping the same records again
	}
	return 0, BarrierKey{}, false
}

func (s *State) dropBarrierRecord(key BarrierKey, seq uint64) {
	s.endedBarriers.drop(&s.hash, key)
	s.deleteRecord(key)
	tree.Delete(&s.barriersByEnd, seq)
}
