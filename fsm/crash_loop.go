package fsm

import "fmt"

// A dispatcher can kill the process that runs it, for example with a row that does not fit into memory. A dead process reports no
// failure. The state machine sees only that the incarnation is lost: it expires, or its exit is reported. Without a rule for this
// case, the scheduler would place the dispatcher on one node after another and kill each of them.
//
// Most lost nodes are not killed by their work, though, and counting a failure delays the dispatcher's next placement. A loss
// therefore counts as a failure only in a crash loop, in which all of these hold:
//
//   - The placement was lost soon after it began.
//   - The dispatcher has recently lost two other placements.
//   - The changefeed's watermark has not advanced since the later of those two began.
//
// A single crash, a network partition or a lost quorum does not meet the second condition. Nodes that are killed repeatedly for
// another reason do not meet the third, because the changefeed advances between the kills.
//
// Shards have no watermark, and can be told apart from each other. Their losses are recorded instead (worker_losses.go).

const (
	// crashSoonMS is how long after its start a placement can be blamed for the death of its node.
	crashSoonMS = 20_000
	// crashMemoryMS is how long a loss is remembered. It is long enough for two rounds of a crash loop, with the longest lease
	// and the longest backoff.
	crashMemoryMS = 180_000
	// freeLosses is the number of recent losses that precede the first one that counts.
	freeLosses = 2
)

// FailedByCrashLoop is the reason code of a changefeed whose dispatcher has lost its node too often.
const FailedByCrashLoop = "CRASH_LOOP"

// Lost reports whether the placement ended because its node expired or exited.
func (r *PlacementRecord) Lost() bool { return r.Reason == EndedByExpiry || r.Reason == EndedByExit }

// CrashLoopDetail describes a crash loop, given the node that was lost last and the dispatcher's failure count.
func CrashLoopDetail(node NodeName, failures uint32) string {
	return fmt.Sprintf("%d nodes in a row were lost soon after starting it, most recently %s, and the changefeed has not advanced; "+
		"it may be crashing them, so check that node's log and memory limit", uint64(failures)+freeLosses, node)
}

// loss is the end of an incarnation that its work may have caused. The zero value blames no work.
type loss struct {
	node Node
	// shared means that the node ran dispatchers of several changefeeds that have not advanced since those dispatchers were
	// placed. Any of them may have caused the crash, so the scheduler backs off for each, but no changefeed is failed.
	shared bool
}

// crashed reports whether an incarnation is ending unexpectedly. A fenced node was ended on purpose.
func crashed(n *Node, why endCause) bool {
	return n.Status == NodeStatusLive && (why.reason == EndedByExpiry || why.reason == EndedByExit)
}

// lossOf decides whether the end of an incarnation can be blamed on its work. The caller must not have changed the node's
// status yet.
func (s *State) lossOf(n Node, why endCause) loss {
	blamesWork := crashed(&n, why) && !s.recordsShardRuns(&n)
	if !blamesWork || !s.detectsCrashLoops() {
		return loss{}
	}
	var stalled ChangefeedID
	for row := range s.DispatchersOn(n.Incarnation) {
		feed, _ := s.ChangefeedByID(ChangefeedID(s.feedOf(row)))
		if feed.WatermarkAt > row.PlacedAt {
			continue
		}
		if stalled != 0 && stalled != feed.ID {
			return loss{node: n, shared: true}
		}
		stalled = feed.ID
	}
	return loss{node: n}
}

// endWithNode ends a placement whose incarnation has ended.
func (s *State) endWithNode(row Dispatcher, l loss, why endCause, x entryContext) {
	if l.node.Incarnation == 0 || row.Phase == Stopping {
		s.placementEnded(row, why, x)
		return
	}
	feed, _ := s.ChangefeedByID(ChangefeedID(s.feedOf(row)))
	switch {
	case feed.WatermarkAt > row.PlacedAt: // the changefeed has advanced, so an earlier crash loop is over
		row.Failures = 0
	case s.inCrashLoop(row, feed, l.node, why):
		why.failure, why.crashed, why.unproven = true, l.node.Name, l.shared
	}
	s.placementEnded(row, why, x)
}

// inCrashLoop applies the rule at the top of this file to a placement that is being lost.
func (s *State) inCrashLoop(row Dispatcher, feed Changefeed, n Node, why endCause) bool {
	soonMS := uint64(crashSoonMS)
	if why.reason == EndedByExpiry { // an expiry comes about one lease after the crash
		soonMS += uint64(n.LeaseMS)
	}
	if s.meta.TimeMS-row.PhaseMS >= min(soonMS, s.meta.Policy.HealthyMS) {
		return false
	}
	losses, lastPlacedAt := 0, uint64(0)
	for r := range s.History(row.ID) {
		recent := r.EndedAt > feed.StatusAt && s.meta.TimeMS-r.EndedMS < crashMemoryMS
		if r.Lost() && recent {
			losses++
			lastPlacedAt = r.PlacedAt
		}
	}
	return losses >= freeLosses && feed.WatermarkAt <= lastPlacedAt
}
