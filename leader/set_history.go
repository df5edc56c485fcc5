package leader

import (
	"slices"
	"sync"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// setHistory converts a minimum position that a node has reported for an earlier running set into a lower bound for the current
// set. While dispatchers are moving, the state's set changes faster than heartbeats arrive. No heartbeat's hash would match it,
// and without the conversion the watermark would stall.
//
// The history has the recent versions of each set, and the placements that were added to it. A heartbeat's hash selects a
// version. A placement that has been removed since then can only have made the reported minimum lower, which is safe. A
// placement that has been added since then is at or above its start position. The bound is therefore the lowest of the reported
// minimum and those start positions.
//
// This is correct only if no addition is missed. A placement joins a set through a "running" report that this term proposes,
// and the addition is recorded before the proposal, so even one with an unknown outcome is included.
type setHistory struct {
	mu       sync.Mutex
	versions map[fsm.ChangefeedID][]setVersion // oldest first
	added    []addition
	floor    uint64 // no version is recorded below this index, because later additions may have been pruned
}

// setVersion is the hash of a running set at a log index.
type setVersion struct{ hash, index uint64 }

// addition is a placement that has joined a running set, or has been proposed to.
type addition struct {
	feed fsm.ChangefeedID
	pair session.Pair
	// from is the start position, and zero for a shard.
	from fsm.Position
	// index is a log index at which the placement was in the set, or inFlight if none is known yet.
	index uint64
}

const inFlight = ^uint64(0)

func newSetHistory() *setHistory {
	return &setHistory{versions: make(map[fsm.ChangefeedID][]setVersion)}
}

// proposing records the additions of reports that are about to be proposed.
func (s *setHistory) proposing(view *fsm.View, reports []fsm.PlacementReport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range reports {
		row, ok := view.Dispatcher(reports[i].Dispatcher)
		if !ok || reports[i].What != fsm.ReportRunning {
			continue
		}
		if _, isShard := view.ShardOf(row.ID); isShard {
			row.Position = fsm.Position{} // its handler has not reported a number
		}
		s.added = append(s.added, addition{
			feed: feedOf(view, row), pair: session.Pair{Dispatcher: row.ID, Epoch: row.Epoch}, from: row.Position, index: inFlight,
		})
	}
}

func feedOf(view *fsm.View, row fsm.Dispatcher) fsm.ChangefeedID {
	t, _ := view.Table(row.Table)
	return t.Changefeed
}

// proposed records that the reports were applied at index, and adds a version for each set that they changed.
func (s *setHistory) proposed(before, after *fsm.View, inc fsm.Incarnation, reports []fsm.PlacementReport, index uint64) {
	touched := make(map[fsm.ChangefeedID]bool)
	arrived := make(map[session.Pair]bool, len(reports))
	for i := range reports {
		arrived[session.Pair{Dispatcher: reports[i].Dispatcher, Epoch: reports[i].Epoch}] = true
		if row, ok := before.Dispatcher(reports[i].Dispatcher); ok {
			touched[feedOf(before, row)] = true
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.added {
		if s.added[i].index == inFlight && arrived[s.added[i].pair] {
			s.added[i].index = index
		}
	}
	for feed := range touched {
		s.recordLocked(after, feed, inc)
	}
	s.prune(after, inc)
}

// confirmApplied resolves an addition whose proposal had an unknown outcome. The caller has found that rep has no effect on the
// state at index. The placement is then no longer starting, so it has either joined the set by that index or never will.
func (s *setHistory) confirmApplied(rep *fsm.PlacementReport, index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.added {
		a := &s.added[i]
		if a.index == inFlight && a.pair.Dispatcher == rep.Dispatcher && a.pair.Epoch == rep.Epoch {
			a.index = index
		}
	}
}

// record adds the view's version of a running set.
func (s *setHistory) record(view *fsm.View, feed fsm.ChangefeedID, inc fsm.Incarnation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recordLocked(view, feed, inc)
}

func (s *setHistory) recordLocked(view *fsm.View, feed fsm.ChangefeedID, inc fsm.Incarnation) {
	_, hash := view.RunningSet(feed, inc)
	index, versions := view.Meta().Index, s.versions[feed]
	if index < s.floor {
		return
	}
	if n := len(versions); n > 0 {
		if versions[n-1].index >= index {
			return
		}
		if versions[n-1].hash == hash {
			versions[n-1].index = index
			return
		}
	}
	versions = append(versions, setVersion{hash, index})
	if len(versions) > maxSetVersions {
		versions = append(versions[:0], versions[1:]...)
	}
	s.versions[feed] = versions
}

// currentMinimum converts a reported minimum into a lower bound for the current set. It returns false if the reported hash
// is not in the history.
func (s *setHistory) currentMinimum(set session.RunningSet) (fsm.Position, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	versions := s.versions[set.Changefeed]
	for _, m := range slices.Backward(versions) {
		if m.hash != set.SetHash {
			continue
		}
		least := set.Minimum
		for j := range s.added {
			a := &s.added[j]
			if a.feed == set.Changefeed && a.index > m.index && a.from.Less(least) {
				least = a.from
			}
		}
		return least, true
	}
	return fsm.Position{}, false
}

// prune shrinks a large history by evicting additions that precede every version or are no longer current. In-flight
// additions are always kept. If that is not enough, it drops all versions, and the watermark waits until a heartbeat matches
// the state again.
func (s *setHistory) prune(view *fsm.View, inc fsm.Incarnation) {
	if len(s.added) <= maxAdditions && len(s.versions) <= maxAdditions {
		return
	}
	s.floor = view.Meta().Index
	kept := s.added[:0]
	for _, a := range s.added {
		versions := s.versions[a.feed]
		after := len(versions) > 0 && a.index > versions[0].index
		if a.index == inFlight || (after && view.IsCurrent(inc, a.pair)) {
			kept = append(kept, a)
		}
	}
	s.added = kept
	for feed := range s.versions {
		if set, _ := view.RunningSet(feed, inc); set == 0 {
			delete(s.versions, feed)
		}
	}
	if len(s.added) > maxAdditions || len(s.versions) > maxAdditions {
		clear(s.versions)
	}
}
