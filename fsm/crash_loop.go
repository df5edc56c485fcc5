package fsm

import "fmt"

// A dispatcher can kill the process that runs it, for example with a row that does not fit into memory. That process reports
// nothing: its incarnation is lost, which means that it expires or exits. But most losses are not the fault of the work, and a
// failure delays the next placement. So a loss counts as a failure only in a crash loop, in which all of these hold:
//
//   - The placement was lost soon after it began.
//   - The dispatcher has recently lost two other placements.
//   - The changefeed's watermark has not advanced since the later of those two began.
//
// One crash, a partition or a lost quorum does not repeat, and work on nodes that are killed again and again advances in between.

const (
	// crashSoonMS is how long after its start a placement can be blamed for the death of its node.
	crashSoonMS = 20_000
	// crashMemoryMS is how long a loss is remembered. It covers two turns of a crash loop with the longest lease and backoff.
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
	// shared means that several changefeeds have not advanced since they were placed on the node. Each of them backs off, but
	// none fails, because the others are as likely to be the cause.
	shared bool
}

// lossOf must be called before the node's status changes. A fenced node was ended on purpose.
func (s *State) lossOf(n Node, why endCause) loss {
	// The recorded level decides, not a simulated one, so that the scenario files of earlier releases keep their output.
	if s.meta.Level < Level4 || n.Status != NodeStatusLive || (why.reason != EndedByExpiry && why.reason != EndedByExit) {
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
	case feed.WatermarkAt > row.PlacedAt: // it has advanced, so an earlier crash loop is over
		row.Failures = 0
	case s.inCrashLoop(row, feed, l.node, why):
		why.failure, why.crashed, why.unproven = true, l.node.Name, l.shared
	}
	s.placementEnded(row, why, x)
}

// inCrashLoop applies the rule at the top of this file to a placement that is being lost.
func (s *State) inCrashLoop(row Dispatcher, feed Changefeed, n Node, why endCause) bool {
	soonMS := uint64(crashSoonMS)
	if why.reason == EndedByExpiry { // the node died a lease ago
		soonMS += uint64(n.LeaseMS)
	}
	if s.meta.TimeMS-row.PhaseMS >= min(soonMS, s.meta.Policy.HealthyMS) {
		return false
	}
	losses, lastPlacedAt := 0, uint64(0)
	for r := range s.History(row.ID) {
		if r.Lost() && r.EndedAt > feed.StatusAt && s.meta.TimeMS-r.EndedMS < crashMemoryMS {
			losses++
			lastPlacedAt = r.PlacedAt
		}
	}
	return losses >= freeLosses && feed.WatermarkAt <= lastPlacedAt
}
