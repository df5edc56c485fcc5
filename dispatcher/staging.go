package dispatcher

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// A table that is copied again still has readers. If the source and the sink both support it, the copy therefore goes to a
// staging table, and the replica keeps its old rows. The worker's part is small:
//
//  1. It copies its gaps and then streams as usual. The sink decides where the rows go, and keeps each gap as filled.
//  2. After its last page, it asks the sink whether all spans of the table are filled. Each worker asks after its own commit,
//     so the last one to finish learns that they are.
//  3. That worker has the source append a barrier to its log. When the barrier is written, the sink swaps the new rows in.
//
// A worker can crash before step 3, so it also asks whenever it opens the source, and periodically. A second barrier does no harm.

// Staging is the state of a [Gap] whose rows go to a staging table. The sink maintains it.
type Staging struct {
	Active bool
	// Alters is set if the swap has to change the replica's columns or key.
	Alters bool
	// Joint is set if one transaction has reloaded the table and others of its tree, so that they must be swapped together.
	Joint bool
	// Filled is set once the range has been copied, and ReadUpTo is then that of its [CopyProgress]. The range is streamed from
	// then on, so the gap is not passed to the source.
	Filled   bool
	ReadUpTo uint64
}

// stagedCopy is what a worker knows about a staged copy of its table.
type stagedCopy struct {
	sink   ReplicaWriter // nil if copies are not staged
	source CopySource

	active    bool        // the span's rows go to a staging table
	due       bool        // the sink is to be asked before the next batch
	requested bool        // since the last schema change
	timer     clock.Timer // see recheck
}

const swapCheckPeriod = 15 * time.Second

// recheck returns a channel that fires when the sink should be asked again. It is nil unless a staged copy is under way.
func (s *stagedCopy) recheck(timers clock.Timers) <-chan time.Time {
	if !s.active {
		return nil
	}
	if s.timer == nil {
		s.timer = timers.NewTimer(swapCheckPeriod)
	}
	return s.timer.C()
}

// negotiateStaging enables staged copies if the sink stores gaps.
func (c *spanCopy) negotiateStaging(source Source) {
	if from, ok := source.(CopySource); ok && c.tracker != nil {
		c.tracker.StageCopies()
		c.staging = stagedCopy{sink: c.tracker, source: from, timer: c.staging.timer}
	}
}

// noteStaging publishes what the span's gaps say about a staged copy, and returns those that are not filled.
func (c *spanCopy) noteStaging(gaps []Gap) []Gap {
	active := SkipOf(gaps) == nil && slices.ContainsFunc(gaps, func(g Gap) bool { return g.Staging.Active })
	c.staging.active = active
	c.updateStatus(func(s *WorkerStatus) { s.Staged, s.StaleSinceMS = active, StaleSince(gaps) })
	return slices.DeleteFunc(slices.Clone(gaps), func(g Gap) bool { return g.Staging.Filled })
}

// StaleSince returns the earliest [Gap.StaleSinceMS], or 0 if no gap has one.
func StaleSince(gaps []Gap) (unixMS int64) {
	for i := range gaps {
		if since := gaps[i].StaleSinceMS; since != 0 && (unixMS == 0 || since < unixMS) {
			unixMS = since
		}
	}
	return unixMS
}

// requestSwap does steps 2 and 3 if they are due.
func (r *replicator) requestSwap(hard, soft context.Context) *exitStatus {
	s := &r.copy.staging
	if s.sink == nil || !s.active || !s.due || s.requested {
		return nil
	}
	tables, err := s.sink.ReadyToSwap(soft)
	if soft.Err() != nil {
		return stopped()
	}
	if err != nil {
		return r.sink.backOff(soft, CallClaim, fmt.Errorf("read the sink's gaps: %w", err))
	}
	s.due = false
	if len(tables) == 0 {
		return nil
	}
	if err := s.source.RequestSwap(soft, r.source.spec(), tables); err != nil {
		return r.sourceEnded(hard, soft, err)
	}
	s.requested = true
	r.copy.logCopy("the new copy is complete, and replaces the replica's rows once it has caught up")
	return nil
}
