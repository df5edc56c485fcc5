package dispatcher

import (
	"context"
	"errors"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// A schema change must reach the sink after every row that precedes it in the source's log, and before every row that follows
// it. A sync point needs the same order. Those rows are written by dispatchers on many nodes, so the state machine coordinates
// them with a barrier. This file has one worker's part:
//
//  1. The worker reads up to the barrier, and writes everything before it (detectBarrier).
//  2. It reports "waiting", and blocks (waitAtBarrier).
//  3. When all participants are waiting, the leader gives one of them a write permission. That worker applies the change at the
//     sink and reports "written" (writeBarrier). The others get an order to pass, and report "passed".
//  4. Each worker continues only when the leader has acknowledged its report. If it continued earlier, its position could
//     advance the watermark past a barrier that the state machine still considers open.
//
// The sink records each barrier that it applies, so repeating a write is harmless. barrier_tracker.go keeps the state of each
// wait, and barrier_reports.go sends the reports.

// barrier is a schema change or sync point that the worker has read up to. Nothing beyond it is written until it is passed.
type barrier struct {
	key   fsm.BarrierKey
	event *Event // nil for a sync point
	// midTransaction marks a sync point between two parts of one source transaction.
	midTransaction bool
	commitTimeMS   int64
}

func (s *barrier) spec() fsm.BarrierSpec {
	if s.event == nil {
		return fsm.SyncPointSpec()
	}
	return s.event.Spec
}

// barrierPassage takes a worker through steps 2 to 4.
type barrierPassage struct {
	*assignment
	sink   *sinkConn
	copy   *spanCopy
	batch  *batcher
	source *sourceConn
	claims *claimer
}

func (a *assignment) barrierKey(at fsm.Position) fsm.BarrierKey {
	return fsm.BarrierKey{Changefeed: a.work.ChangefeedID, Run: a.work.Run, At: at}
}

// waitAtBarrier blocks until the barrier is written and the leader has acknowledged this dispatcher's report. It writes the
// barrier if it is granted the permission.
func (bp *barrierPassage) waitAtBarrier(hard, soft context.Context) *exitStatus {
	bp.advancePosition(bp.batch.barrier.key.Before())
	bw := bp.inc.enterBarrier(bp.assignment, bp.batch.barrier, bp.batch.lastBarrier)
	bp.recordBarrier(BarrierStepWaiting, bw.key, 0, false)
	for {
		select {
		case <-soft.Done():
			return stopped()
		case <-bw.changed:
		}
		state, p, ordered := bp.inc.pollBarrier(bw)
		switch {
		case ordered:
			if end := bp.writeBarrier(hard, soft, bw, p); end != nil {
				return end
			}
			if bp.batch.barrier == nil { // the source was reopened
				bp.inc.leaveBarrier(bw)
				return nil
			}
		case state == WaitStatePast:
			bp.inc.leaveBarrier(bw)
			event := bp.batch.barrier.event
			bp.batch.passBarrier(bw.key)
			if event != nil {
				bp.source.followName(&event.Spec)
				bp.batch.lastChange = bw.key.At
				return bp.source.refreshGaps(soft)
			}
			return nil
		case state == WaitStateForgotten:
			return failed(ReasonForgotten, advice.Sayf("the state machine has no barrier at %v of changefeed %s in this run; "+
				"the dispatcher will restart from its current position", bw.key.At, bp.work.Changefeed))
		}
	}
}

// writeBarrier writes the current barrier and reports the outcome.
func (bp *barrierPassage) writeBarrier(hard, soft context.Context, bw *barrierWait, p permission) *exitStatus {
	if bp.batch.barrier.midTransaction {
		// The sink now holds a state that the source never exposed, so it must not be recorded as consistent.
		bp.log.Info("sync point falls inside a source transaction and is not recorded", "position", bw.key.At.String())
		bp.inc.reportWrite(bw, fsm.BarrierReportWritten)
		return nil
	}
	if bp.batch.barrier.event == nil && bw.key.At.Less(bp.batch.sinkPos) {
		// The sink is already past this sync point, as after a restore of the cluster. If the sync point has no record yet, it
		// must not get one now, because the sink no longer holds the state that the record would describe.
		bp.inc.reportWrite(bw, fsm.BarrierReportWritten)
		return nil
	}
	outcome, end := bp.tryWriteBarrier(hard, soft, p)
	if outcome != noOutcome {
		bp.inc.reportWrite(bw, outcome)
	}
	return end
}

// noOutcome stands for an interrupted write at a sink that can resume it. The worker then reports no outcome. The permission
// ends with the placement, as it would after a crash, and the state machine grants it again. Reporting "not begun" would be
// wrong, because the state machine would conclude that the sink is unchanged.
const noOutcome fsm.BarrierReportKind = 0

// outcomeAfter returns the outcome of a barrier's write after a failed call, given the outcome before it.
func (bp *barrierPassage) outcomeAfter(before fsm.BarrierReportKind, c callResult) fsm.BarrierReportKind {
	_, rejected := errors.AsType[*StopError](c.err)
	switch {
	case rejected:
		return fsm.BarrierReportNotBegun
	case errors.Is(c.err, ErrBarrierUndecided):
		return fsm.BarrierReportUnknown
	case c.outcome != CallUnknown:
		return before
	case bp.sink.resumesBarriers:
		return noOutcome
	default:
		return fsm.BarrierReportUnknown
	}
}

// tryWriteBarrier retries WriteDDL until the outcome is known or the placement ends. Retrying after an unknown outcome is
// safe, because the sink's record deduplicates the write.
func (bp *barrierPassage) tryWriteBarrier(hard, soft context.Context, p permission) (fsm.BarrierReportKind, *exitStatus) {
	outcome := fsm.BarrierReportNotBegun
	for {
		if end := bp.claims.ensureClaim(hard, soft); end != nil || bp.batch.barrier == nil {
			return outcome, end
		}
		ddl, recorded := bp.ddl(p), false
		call := SinkCall{Kind: CallBarrier, Event: bp.batch.barrier.key, Permission: p.number}
		c := bp.sink.call(hard, call, func(ctx context.Context, a *attempt) error {
			if bp.batch.barrier.event != nil {
				defer bp.activity.alter(bp.node.elapsed())()
			}
			return bp.unlessLaterRows(ctx, func(ctx context.Context) (err error) {
				recorded, err = bp.sink.writer.WriteDDL(ctx, ddl, a.allow)
				return err
			})
		})
		if c.result == resultDone {
			bp.sink.failures = 0
			bp.recordBarrier(BarrierStepWritten, bp.batch.barrier.key, p.number, recorded)
			return fsm.BarrierReportWritten, nil
		}
		outcome = bp.outcomeAfter(outcome, c)
		if end := bp.sink.handleFailure(soft, CallBarrier, c); end != nil {
			return outcome, end
		}
	}
}

// ddl builds the request to the sink. A schema change that affects no replicated table is only recorded.
func (bp *barrierPassage) ddl(p permission) DDL {
	work := bp.work
	ddl := DDL{Key: DDLKey{Changefeed: work.Changefeed, Run: work.Run, Position: bp.batch.barrier.key.At}}
	if bp.batch.barrier.event != nil || bp.copy.tracker != nil {
		for _, ref := range p.tables {
			ddl.Tables = append(ddl.Tables, TableName(ref))
		}
	}
	if bp.batch.barrier.event == nil {
		return ddl
	}
	event := bp.batch.barrier.event
	ddl.Statement, ddl.Spec, ddl.CommitTimeMS = event.Statement, event.Spec, bp.batch.barrier.commitTimeMS
	switch {
	case p.traced && len(p.moves) > 0:
		ddl.Change = event.Change.Among(p.moves)
	case p.traced || (len(p.tables) == 0 && len(event.Spec.Add) == 0 && !event.Change.Creates):
		ddl.Change = schema.Change{Kind: schema.KindNothing}
	default:
		ddl.Change = event.Change.Without(p.spared)
	}
	if bp.copy.plain != nil {
		ddl.Change = ddl.Change.Plain()
	}
	return ddl
}

// recordBarrier adds a step to the ledger, if there is one.
func (a *assignment) recordBarrier(kind BarrierStepKind, key fsm.BarrierKey, permission uint64, recorded bool) {
	n := a.node
	if n.cfg.Ledger == nil {
		return
	}
	n.cfg.Ledger.Event(BarrierStep{
		Kind: kind, Node: n.cfg.Node, Incarnation: a.inc.ID, Dispatcher: a.pair.Dispatcher, Epoch: a.pair.Epoch,
		Changefeed: a.work.Changefeed, Key: key, Permission: permission, Recorded: recorded, At: n.cfg.Clock.Now(),
	})
}

// explainRejection describes a barrier report that the leader has rejected.
func explainRejection(bw *barrierWait) advice.Message {
	if bw.rejection == fsm.SpecMismatch {
		return advice.Sayf("%v: the barrier at %v differs from the one that other dispatchers report", bw.rejection, bw.key.At).
			Next("use the same build and the same source log on every node")
	}
	if bw.key.At.Stage == fsm.StageSyncPoint {
		return advice.Sayf("%v: the changefeed has no sync point at %v", bw.rejection, bw.key.At).Next("use the same build on every node")
	}
	return advice.Sayf("%v: the source has described the barrier at %v wrongly", bw.rejection, bw.key.At).
		Next("correct the source: an event needs a position of the stage ddl, and an Event.Spec with an Influence that names, " +
			"with their schemas, all tables that it changes, drops or renames")
}
