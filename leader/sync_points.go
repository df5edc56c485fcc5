package leader

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// A sync point stops every table until the last one has reached it. That can take hours if one table is being copied, or its
// schema change is waiting at the sink. The leader then skips the sync point, as an administrator could. A skipped sync point
// has no record at the sink, so a wrong guess costs that record and never correctness.

const (
	// skipAfter is how long a sync point waits for a copy or a stalled schema change.
	skipAfter = 2 * time.Second
	// The leader looks for sync points to skip every skipEvery, and every skipAgainEvery while it keeps finding some, so that
	// the other tables can work through a backlog.
	skipEvery      = 250 * time.Millisecond
	skipAgainEvery = 10 * time.Millisecond
	// skipScanEvery limits how often the leader reads the progress of every dispatcher that a sync point is waiting for.
	skipScanEvery = time.Second
)

func (r *leaderTerm) syncPointLoop(ctx context.Context) error {
	scannedAt := r.cfg.Clock.Now()
	skip := func(ctx context.Context) bool {
		now := r.cfg.Clock.Now()
		scan := clock.MinElapsed(scannedAt, now) >= skipScanEvery
		if scan {
			scannedAt = now
		}
		return r.skipSyncPoints(ctx, scan)
	}
	return r.every(ctx, skipEvery, func(ctx context.Context) error {
		if !skip(ctx) {
			return nil
		}
		for quiet := time.Duration(0); quiet < skipEvery && clock.Sleep(ctx, r.cfg.Timers, skipAgainEvery) == nil; {
			quiet += skipAgainEvery
			if skip(ctx) {
				quiet = 0
			}
		}
		return nil
	})
}

// skipSyncPoints skips the sync points that would hold up their changefeed for long, and reports whether there were any. If
// scan is false, it leaves out the costly search for dispatchers that are copying.
func (r *leaderTerm) skipSyncPoints(ctx context.Context, scan bool) (skipped bool) {
	view := r.fresh()
	if !r.owns(view) {
		return false
	}
	var commands []fsm.Command
	for feed := range view.Changefeeds() {
		b, waits := waitingSyncPoint(view, feed)
		if waits && (awaitsLatecomer(view, feed, b) || (scan && r.awaitsLongWork(view, feed, b))) {
			commands = append(commands, &fsm.DecideBarrier{Key: b.Key, Decision: fsm.DecideSkip})
		}
	}
	for batch := range slices.Chunk(commands, perProposal) {
		verdicts, err := r.propose(ctx, byLeader, batch...)
		if err != nil {
			r.log.Debug("sync points not skipped; will retry", "error", err)
			break
		}
		skipped = skipped || slices.ContainsFunc(verdicts, func(v fsm.Verdict) bool { return v.OK() })
		r.kick()
	}
	return skipped
}

// waitingSyncPoint returns the changefeed's sync point that some dispatchers have yet to reach. It returns false if a write
// permission has ever been granted for it, because that write may still be in flight. Apply checks that again.
func waitingSyncPoint(view *fsm.View, feed fsm.Changefeed) (fsm.Barrier, bool) {
	if feed.SyncPointEvery == 0 || feed.Status != fsm.ChangefeedRunning {
		return fsm.Barrier{}, false
	}
	for b := range view.Barriers(feed.ID) {
		if b.Key.At.Stage == fsm.StageSyncPoint && b.Status == fsm.BarrierCollecting {
			_, behind, _ := view.BarrierProgress(b.Key)
			return b, behind > 0 && b.Permission == 0
		}
	}
	return fsm.Barrier{}, false
}

// awaitsLatecomer reports whether the preceding sync point was skipped, and a dispatcher has not even reached that one. After a
// copy, a table has to replay the log since the copy began, and the other tables should not wait for that either.
func awaitsLatecomer(view *fsm.View, feed fsm.Changefeed, b fsm.Barrier) bool {
	key := b.Key
	key.At.TS -= feed.SyncPointEvery
	previous, open := view.Barrier(key)
	if !open {
		previous, _ = view.BarrierRecord(key)
	}
	if previous.Result != fsm.BarrierSkipped {
		return false
	}
	for row := range view.BarrierMissing(b) {
		if row.Position.Less(key.Before()) {
			return true
		}
	}
	return false
}

// awaitsLongWork reports whether the sync point has waited for skipAfter, and a dispatcher that it lacks is copying or is writing
// a stalled schema change. A dispatcher that is merely slow or down does not count: the user has asked for its sync points.
func (r *leaderTerm) awaitsLongWork(view *fsm.View, feed fsm.Changefeed, b fsm.Barrier) bool {
	if view.Meta().TimeMS-b.OpenedMS < uint64(skipAfter.Milliseconds()) {
		return false
	}
	now := r.cfg.Clock.Now()
	for row := range view.BarrierMissing(b) {
		p, _ := r.progressAt(row, now)
		awaitsReaders := p.StallReason == reasonSinkBusy && writesSchemaChange(view, feed, row.ID)
		if p.Copying || p.StallReason == session.ReasonBarrierStalled || awaitsReaders {
			r.log.Info("skipping sync points until a dispatcher has caught up",
				"changefeed", feed.Name, "from", b.Key.At.String(), "dispatcher", uint64(row.ID), "copying", p.Copying)
			return true
		}
	}
	return false
}

// reasonSinkBusy is the stall of a dispatcher that waits for a lock at the sink, whether for rows or for a schema change.
const reasonSinkBusy = "SINK_BUSY"

func writesSchemaChange(view *fsm.View, feed fsm.Changefeed, id fsm.DispatcherID) bool {
	for b := range view.Barriers(feed.ID) {
		if b.Status == fsm.BarrierInWriting && b.Writer == id && b.Key.At.Stage == fsm.StageDDL {
			return true
		}
	}
	return false
}
