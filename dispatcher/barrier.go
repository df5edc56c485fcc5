package dispatcher

import (
	"context"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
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

func (w *worker) barrierKey(at fsm.Position) fsm.BarrierKey {
	return fsm.BarrierKey{Changefeed: w.work.ChangefeedID, Run: w.work.Run, At: at}
}

// detectBarrier blocks the worker if tx is a schema change, or lies beyond the next sync point. Sync points are not in the
// source's log: they are at fixed intervals of the position, and the first transaction beyond one reveals it. detectBarrier
// returns true if it has consumed tx or saved it as the lookahead.
//
// Every barrier after the ordered start position counts, even one before the sink's resume position, because the state machine
// may not have seen it yet.
func (w *worker) detectBarrier(tx *Transaction) bool {
	work := w.work
	if at, ok := fsm.NextSyncPoint(work.SyncPointEvery, w.lastBarrier.Max(work.SyncPointAfter)); ok && at.Less(tx.Position) {
		w.lookahead = tx
		w.blockAt(&barrier{key: w.barrierKey(at), midTransaction: tx.FirstTS != 0 && tx.FirstTS <= at.TS})
		return true
	}
	if tx.Event == nil || !w.lastBarrier.Less(tx.Position) {
		return false
	}
	w.blockAt(&barrier{key: w.barrierKey(tx.Position), event: tx.Event, commitTimeMS: tx.CommitTimeMS})
	return true
}

// blockAt ends the batch at a barrier, with a resume position just before it.
func (w *worker) blockAt(s *barrier) {
	w.barrier = s
	w.queueProgress(s.key.Before())
}

// queueProgress makes the next batch advance the sink's resume position at least to at.
func (w *worker) queueProgress(at fsm.Position) {
	if n := len(w.pending); w.sinkPos.Less(at) && (n == 0 || w.pending[n-1].Position.Less(at)) {
		w.pending = append(w.pending, Transaction{Position: at})
	}
}

// waitAtBarrier blocks until the barrier is written and the leader has acknowledged this dispatcher's report. It writes the
// barrier if it is granted the permission.
func (w *worker) waitAtBarrier(hard, soft context.Context) *exitStatus {
	w.advancePosition(w.barrier.key.Before())
	bw := w.inc.enterBarrier(w)
	w.recordBarrier(BarrierStepWaiting, bw.key, 0, false)
	for {
		select {
		case <-soft.Done():
			return stopped()
		case <-bw.changed:
		}
		state, p, ordered := w.inc.pollBarrier(bw)
		switch {
		case ordered:
			if end := w.writeBarrier(hard, soft, bw, p); end != nil {
				return end
			}
			if w.barrier == nil { // the source was reopened
				w.inc.leaveBarrier(bw)
				return nil
			}
		case state == WaitStatePast:
			w.inc.leaveBarrier(bw)
			event := w.barrier.event
			w.passBarrier(bw.key)
			if event != nil {
				w.followName(&event.Spec)
				w.lastChange = bw.key.At
				return w.refreshGaps(soft)
			}
			return nil
		case state == WaitStateForgotten:
			return failed(ReasonForgotten, "the state machine has no barrier at "+bw.key.At.String()+" of changefeed "+
				w.work.Changefeed+" in this run; the dispatcher will restart from its current position")
		}
	}
}

// passBarrier unblocks the worker.
func (w *worker) passBarrier(key fsm.BarrierKey) {
	w.recordBarrier(BarrierStepPassed, key, 0, false)
	w.lastBarrier, w.barrier = key.At, nil
	w.advancePosition(key.At)
	w.queueProgress(key.At)
}

// advancePosition raises the reported position. All rows up to it must be written and all barriers passed.
func (w *worker) advancePosition(to fsm.Position) {
	if w.Position().Less(to) {
		w.updateStatus(func(s *WorkerStatus) { s.Position = to })
	}
}

// writeBarrier writes the current barrier and reports the outcome.
func (w *worker) writeBarrier(hard, soft context.Context, bw *barrierWait, p permission) *exitStatus {
	if w.barrier.midTransaction {
		// The sink now holds a state that the source never exposed, so it must not be recorded as consistent.
		w.log.Info("sync point falls inside a source transaction and is not recorded", "position", bw.key.At.String())
		w.inc.reportWrite(bw, fsm.BarrierReportWritten)
		return nil
	}
	if w.barrier.event == nil && bw.key.At.Less(w.sinkPos) {
		// The sink is already past this sync point, as after a restore of the cluster. If the sync point has no record yet, it
		// must not get one now, because the sink no longer holds the state that the record would describe.
		w.inc.reportWrite(bw, fsm.BarrierReportWritten)
		return nil
	}
	outcome, end := w.tryWriteBarrier(hard, soft, p)
	if outcome != noOutcome {
		w.inc.reportWrite(bw, outcome)
	}
	return end
}

// noOutcome stands for an interrupted write at a sink that can resume it. The worker then reports no outcome. The permission
// ends with the placement, as it would after a crash, and the state machine grants it again. Reporting "not begun" would be
// wrong, because the state machine would conclude that the sink is unchanged.
const noOutcome fsm.BarrierReportKind = 0

// outcomeAfter returns the outcome of a barrier's write after a failed call, given the outcome before it.
func (w *worker) outcomeAfter(before fsm.BarrierReportKind, c callResult) fsm.BarrierReportKind {
	_, rejected := errors.AsType[*StopError](c.err)
	switch {
	case rejected:
		return fsm.BarrierReportNotBegun
	case errors.Is(c.err, ErrBarrierUndecided):
		return fsm.BarrierReportUnknown
	case c.outcome != CallUnknown:
		return before
	case w.resumesBarriers:
		return noOutcome
	default:
		return fsm.BarrierReportUnknown
	}
}

// tryWriteBarrier retries WriteDDL until the outcome is known or the placement ends. Retrying after an unknown outcome is
// safe, because the sink's record deduplicates the write.
func (w *worker) tryWriteBarrier(hard, soft context.Context, p permission) (fsm.BarrierReportKind, *exitStatus) {
	outcome := fsm.BarrierReportNotBegun
	for {
		if end := w.ensureClaim(hard, soft); end != nil || w.barrier == nil {
			return outcome, end
		}
		ddl, recorded := w.ddl(p), false
		call := SinkCall{Kind: CallBarrier, Event: w.barrier.key, Permission: p.number}
		c := w.call(hard, call, func(ctx context.Context, a *attempt) error {
			if w.barrier.event != nil {
				defer w.activity.alter(w.node.elapsed())()
			}
			var err error
			recorded, err = w.writer.WriteDDL(ctx, ddl, a.allow)
			return err
		})
		if c.result == resultDone {
			w.failures = 0
			w.recordBarrier(BarrierStepWritten, w.barrier.key, p.number, recorded)
			return fsm.BarrierReportWritten, nil
		}
		outcome = w.outcomeAfter(outcome, c)
		if end := w.handleFailure(soft, CallBarrier, c); end != nil {
			return outcome, end
		}
	}
}

// ensureClaim returns once the worker has a claim under the gate's current opening. A claim may show that the sink has lost
// writes. The worker then reopens the source at an earlier position, and w.barrier is nil afterwards.
func (w *worker) ensureClaim(hard, soft context.Context) *exitStatus {
	for soft.Err() == nil && w.barrier != nil {
		if w.opening != 0 && w.opening == w.inc.Gate.State().Opening {
			if w.awaitEffect(soft) == nil {
				return nil
			}
			break
		}
		if end := w.claim(hard, soft); end != nil {
			return end
		}
	}
	if soft.Err() != nil {
		return stopped()
	}
	return nil
}

// ddl builds the request to the sink. A schema change that affects no replicated table is only recorded.
func (w *worker) ddl(p permission) DDL {
	work := w.work
	ddl := DDL{Key: DDLKey{Changefeed: work.Changefeed, Run: work.Run, Position: w.barrier.key.At}}
	if w.barrier.event != nil || w.tracker != nil {
		for _, ref := range p.tables {
			ddl.Tables = append(ddl.Tables, TableName(ref))
		}
	}
	if w.barrier.event == nil {
		return ddl
	}
	event := w.barrier.event
	ddl.Statement, ddl.Spec, ddl.CommitTimeMS = event.Statement, event.Spec, w.barrier.commitTimeMS
	switch {
	case p.traced && len(p.moves) > 0:
		ddl.Change = event.Change.Among(p.moves)
	case p.traced || (len(p.tables) == 0 && len(event.Spec.Add) == 0 && !event.Change.Creates):
		ddl.Change = schema.Change{Kind: schema.KindNothing}
	default:
		ddl.Change = event.Change.Without(p.spared)
	}
	return ddl
}

// followName is called when the worker passes a schema change. If the change has given the table's name to another table, the
// dispatcher is still running only because the barrier was applied by name. It then replicates that other table.
func (w *worker) followName(spec *fsm.BarrierSpec) {
	name := fsm.TableRef{Schema: w.work.Schema, Name: w.work.Table}
	for _, t := range spec.Traces {
		if !t.Observed && t.From != t.To && t.ID != w.sourceID && spec.TracedName(t.To) == name {
			w.sourceID = 0
		}
	}
}

// recordBarrier adds a step to the ledger, if there is one.
func (w *worker) recordBarrier(kind BarrierStepKind, key fsm.BarrierKey, permission uint64, recorded bool) {
	n := w.node
	if n.cfg.Ledger == nil {
		return
	}
	n.cfg.Ledger.Event(BarrierStep{
		Kind: kind, Node: n.cfg.Node, Incarnation: w.inc.ID, Dispatcher: w.pair.Dispatcher, Epoch: w.pair.Epoch,
		Changefeed: w.work.Changefeed, Key: key, Permission: permission, Recorded: recorded, At: n.cfg.Clock.Now(),
	})
}

// rejectionText explains a rejected barrier report to the user.
func rejectionText(bw *barrierWait) string {
	problem := "is invalid for the changefeed: check the sync point interval and the DDL event in the source"
	if bw.rejection == fsm.SpecMismatch {
		problem = "differs from the one that other dispatchers report: use the same build and the same source log on every node"
	}
	return fmt.Sprintf("%v: the barrier at %v %s", bw.rejection, bw.key.At, problem)
}
