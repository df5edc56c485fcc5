package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// After the cluster has been restored from a backup, it starts dispatchers at the positions of that backup. The source may have
// discarded that part of its log. The sink already has its rows, but the restored state machine must still see its barriers,
// because they add, rename and drop tables.
//
// The sink keeps a history of the barriers that it has applied, so a dispatcher takes the missing ones from there:
//
//  1. It verifies that its span took part in each recorded schema change that concerns it (checkSpan).
//  2. If the source rejects the start position, the dispatcher verifies that both the trigger and its own span had written
//     everything up to the source's earliest position. Otherwise changes would be missing, and it fails.
//  3. It waits at each recorded barrier up to that position as if it had read it from the source. Writing one has no effect,
//     because the sink has its record.
//  4. It continues with the source from that position.

// Reasons for which a changefeed cannot continue after a restore of the control plane.
const (
	ReasonSinkDiverged     = "SINK_DIVERGED"       // the sink's history cannot be reconciled with the cluster's state
	ReasonTableBehind      = "TABLE_BEHIND"        // the changefeed went on without this table
	ReasonTableNotInBackup = "TABLE_NOT_IN_BACKUP" // the sink has a replica that the restored changefeed does not update
)

// SinkDiverged returns a [ReasonSinkDiverged] error with its remedy.
func SinkDiverged(changefeed, cause string) *StopError {
	return &StopError{
		Reason: ReasonSinkDiverged,
		Text:   cause,
		NextStep: fmt.Sprintf("copy the tables again: run weir changefeed remove %s, drop its tables at the sink, and create it again",
			changefeed),
	}
}

func tableBehind(work *fsm.Work, written fsm.Position, cause string) error {
	return &StopError{
		Reason: ReasonTableBehind,
		Text: fmt.Sprintf("the sink has table %v up to position %v, but %s, as happens when a table is dropped from a changefeed after "+
			"the backup", tableOf(work), written, cause),
		NextStep: "run weir table drop and weir changefeed resume; to replicate the table again, " +
			"wait until the changefeed has caught up, drop the table at the sink and run weir table add",
	}
}

// readHistory returns an empty history for a sink that keeps none.
func (k *sinkConn) readHistory(ctx context.Context, after fsm.Position) (History, *exitStatus) {
	if k.replica == nil {
		return History{}, nil
	}
	for {
		history, err := k.replica.History(ctx, after)
		if err == nil {
			return history, nil
		}
		if ctx.Err() != nil {
			return History{}, stopped()
		}
		if end := k.backOff(ctx, CallClaim, fmt.Errorf("read the sink's history: %w", err)); end != nil {
			return History{}, end
		}
	}
}

// openReader opens the source. If the source has discarded the start position, it also returns the barriers that precede
// the reader's first transaction.
func (s *sourceConn) openReader(ctx context.Context, source Source, spec SourceSpec, history *History) (Reader, []Transaction, error) {
	work := s.work
	if err := history.checkSpan(work, spec.Written); err != nil {
		if spec.Replay {
			err = SinkLostCommits(work.Changefeed, fmt.Sprintf("a schema change of table %v was applied without them", tableOf(work)))
		}
		return nil, nil, err
	}
	reader, err := source.Open(ctx, spec)
	gap, ok := errors.AsType[*GapError](err)
	if ok && spec.Replay {
		return nil, nil, SinkLostCommits(work.Changefeed, fmt.Sprintf(
			"the source no longer has them: the sink is at position %v, and the source's log begins at %d", spec.Start, gap.Earliest.TS))
	}
	if !ok || history.Complete.Less(gap.Earliest) {
		return reader, nil, err
	}
	replay, removed, err := history.replay(work, spec.Written, gap.Earliest)
	if err != nil {
		return nil, nil, err
	}
	s.log.Info("the source has discarded the start position; replaying barriers from the sink",
		"start", spec.Start.String(), "until", gap.Earliest.String(), "barriers", len(replay))
	if removed {
		return emptyReader{}, replay, nil
	}
	spec.Start = gap.Earliest
	reader, err = source.Open(ctx, spec)
	return reader, replay, err
}

// checkSpan rejects a span that missed a recorded schema change, because the sink will not apply that change again.
func (h *History) checkSpan(work *fsm.Work, written fsm.Position) error {
	table := tableOf(work)
	for _, b := range h.Barriers {
		if work.Trigger || b.Spec == nil || !b.blocks(work) {
			continue
		}
		tookPart := slices.Contains(b.Tables, table) && written.TS >= b.Position.TS
		addedLater := !written.Less(b.Position) && !b.Removes(table)
		if !tookPart && !addedLater {
			return tableBehind(work, written, fmt.Sprintf("the schema change at %v was applied without it", b.Position))
		}
		if b.Removes(table) {
			break // later barriers belong to another table of this name
		}
	}
	return nil
}

// replay returns a dispatcher's barriers up to a position, and whether the last one removes its table.
func (h *History) replay(work *fsm.Work, written, until fsm.Position) (barriers []Transaction, removed bool, err error) {
	for _, b := range h.Barriers {
		if until.Less(b.Position) {
			break
		}
		if b.Spec == nil {
			return nil, false, SinkDiverged(work.Changefeed, fmt.Sprintf("the source has discarded the schema change at %v, "+
				"and the sink has no barrier spec for it (an agent of release 0.1.0 applied it, or the sink account cannot use "+
				"weir_barriers)", b.Position))
		}
		if !b.blocks(work) {
			continue
		}
		// The history does not hold the parsed change. The sink finds its record of the barrier and ignores Change, so this
		// placeholder matters only if the record has been lost since.
		lost := schema.Change{Kind: schema.KindUnsupported, Why: "its record has disappeared from the sink"}
		event := &Event{Statement: b.Spec.Statement, Change: lost, Spec: *b.Spec}
		barriers = append(barriers, Transaction{Position: b.Position, Event: event})
		if b.Removes(tableOf(work)) {
			return barriers, true, nil
		}
	}
	if written.Less(until) {
		return nil, false, tableBehind(work, written, fmt.Sprintf("the source's log begins at %d", until.TS))
	}
	return barriers, false, nil
}

// emptyReader stands in for the source of a table that was removed before the retained log begins.
type emptyReader struct{}

func (emptyReader) Next(context.Context) (Transaction, error) { return Transaction{}, io.EOF }
func (emptyReader) Close() error                              { return nil }

// checkUnclaimed runs on the trigger. A table that was added after the backup has a replica at the sink, but no dispatcher in
// the restored changefeed, so it would silently go stale. Such a table shows as one that no dispatcher has claimed since the
// restore, although the watermark has passed its position. checkUnclaimed then fails the changefeed. That happens only once,
// because after a resume the trigger starts beyond the table's position.
func (r *replicator) checkUnclaimed(ctx context.Context, watermark fsm.Position) *exitStatus {
	if !allBefore(r.batch.prefetch.unclaimed, watermark) {
		return nil
	}
	history, end := r.sink.readHistory(ctx, r.work.Start)
	r.batch.prefetch.unclaimed = history.Unclaimed
	if !allBefore(history.Unclaimed, watermark) {
		return end
	}
	var names []string
	for table := range history.Unclaimed {
		names = append(names, table.String())
	}
	slices.Sort(names)
	parts := advice.Sayf("the restored changefeed lacks tables that it replicated before the restore").Because("%s", strings.Join(names, ", ")).
		Next("run weir changefeed resume, and for each table that you still need, drop it at the sink and run weir table add")
	return &exitStatus{reason: ReasonTableNotInBackup, fatal: true, parts: parts}
}

// allBefore reports whether there are tables and the watermark has passed them all.
func allBefore(tables map[TableName]fsm.Position, watermark fsm.Position) bool {
	for _, at := range tables {
		if at.TS >= watermark.TS {
			return false
		}
	}
	return len(tables) > 0
}
