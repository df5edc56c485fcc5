package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// This file opens and updates gaps on behalf of one span's writer; gaps.go explains gaps and stores them.
//
// All spans of a new table start at a position of stage none, and claim in any order. Exactly one of them must open the
// table's gap, because opening it again would discard the progress of the others. The table's lock row serializes their
// claims, and each does the following in its transaction:
//
//  1. openCopy looks at the table's fence rows. If there are some, and all belong to this run and have reached the start
//     position, another span has opened the copy. Otherwise this claim is the first.
//  2. The first claim inspects the table. An empty table gets a plain gap. An earlier replica gets COPY_NEEDED, so that a
//     barrier resets it, and a table with other rows gets SINK_HAS_ROWS.
//  3. The guard writes the span's fence row.
//  4. In the first claim, claimGaps releases all other fence rows of the table, which are from before the copy, and stores
//     the gap. In any other claim, it splits the existing gaps at the span's bounds.

var _ dispatcher.CopyTracker = (*Writer)(nil)

// unusableName returns the name under which a table is fenced if the sink cannot use its real name. Such a table is
// skipped, but its dispatcher still needs a fence row in which to store its position.
func unusableName(spec *dispatcher.SinkSpec) string {
	table := spec.Table.Ref()
	return ReservedPrefix + "unusable/" + digest(spec.Cluster, spec.Changefeed, table.Schema, table.Name)
}

// nameGap returns the gap for an error that says that the sink cannot use a table's name, and nil for any other.
func nameGap(err error) *dispatcher.Gap {
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok && stop.Reason == ReasonTableName {
		return &dispatcher.Gap{Reason: stop.Reason, Detail: stop.Text}
	}
	return nil
}

func (w *Writer) tracksGaps() bool { return w.cfg.Spec.TrackCopies && !w.cfg.Spec.Trigger }

func (w *Writer) gaps(tx sqltoken.Tx) gapStore {
	return w.cfg.Database.gaps(tx, &w.cfg.Spec, w.cfg.Spec.Table.Ref())
}

// Gaps implements [dispatcher.CopyTracker].
func (w *Writer) Gaps(ctx context.Context) (gaps []dispatcher.Gap, err error) {
	switch {
	case !w.tracksGaps():
		return nil, nil
	case w.unusable != nil:
		return []dispatcher.Gap{{Span: w.cfg.Spec.Span, Reason: w.unusable.Reason, Detail: w.unusable.Detail}}, nil
	}
	err = w.read(ctx, func(ctx context.Context, tx sqltoken.Tx) (err error) {
		gaps, err = w.gaps(tx).within(ctx, w.cfg.Spec.Span)
		return err
	})
	if err == nil {
		w.staged = isStaged(gaps)
	}
	return gaps, err
}

// openCopy sets w.opening if this is the first claim of a copy. It runs before the claim changes any fence row.
func (w *Writer) openCopy(ctx context.Context, tx sqltoken.Tx) error {
	if w.start.Stage != fsm.StageNone {
		return w.forgetEarlierReplica(ctx, tx)
	}
	d, spec, source := w.cfg.Database, &w.cfg.Spec, w.cfg.Spec.Table.Ref()
	rows, err := w.fenceRows(ctx, tx, "table_name = ?", w.table)
	if err != nil {
		return err
	}
	older := slices.DeleteFunc(slices.Clone(rows), func(r fenceRow) bool { return r.run == spec.Run && !r.resume.Less(w.start) })
	if len(rows) > 0 && len(older) == 0 {
		return nil
	}
	for _, r := range older {
		if r.epoch > w.epoch { // a newer dispatcher has claimed the table, so this one is stale
			return &sqltoken.StaleError{Table: w.table, Own: sqltoken.Token{Epoch: uint64(w.epoch)}, Found: sqltoken.Token{Epoch: uint64(r.epoch)}}
		}
	}
	found, err := d.occupant(ctx, tx, spec, w.table, source, true)
	switch {
	case err != nil:
		return err
	case found.own:
		w.opening = new(outdatedGap(spec.Changefeed, w.table, source))
	case found.rows:
		w.opening = new(hasRowsGap(spec.Changefeed, w.table, source))
	case found.unique && w.stages:
		w.opening = firstStagedGap(w.table)
	default:
		w.opening = &dispatcher.Gap{}
	}
	return nil
}

// forgetEarlierReplica clears the registration of a missing table that this changefeed has never claimed. The table begins without a
// copy, which the key that an earlier changefeed has recorded would otherwise cause.
func (w *Writer) forgetEarlierReplica(ctx context.Context, tx sqltoken.Tx) error {
	d := w.cfg.Database
	if rows, err := w.fenceRows(ctx, tx, "table_name = ?", w.table); err != nil || len(rows) > 0 || w.start.Stage != fsm.StageRows {
		return err
	}
	if tbl, err := d.layout(ctx, tx, w.table); err != nil || tbl != nil {
		return err
	}
	return d.storeKey(ctx, tx, w.table, nil)
}

// claimGaps stores the gap that openCopy has chosen, or else aligns the existing gaps with the span. It runs at the end of
// a claim, when no earlier owner of the span can write any more.
func (w *Writer) claimGaps(ctx context.Context, tx sqltoken.Tx) error {
	switch {
	case !w.tracksGaps():
		return nil
	case w.unusable != nil:
		// The span's rows are discarded from now on. Store that, for a later claim that finds the name usable again.
		return w.gaps(tx).replace(ctx, fsm.WholeTable(), *w.unusable)
	case w.opening == nil:
		return w.gaps(tx).splitAt(ctx, w.cfg.Spec.Span)
	}
	if err := w.fenceOthers(ctx, tx); err != nil {
		return err
	}
	if w.opening.Reason != dispatcher.ReasonCopyNeeded {
		// A key that an earlier owner recorded would make the table look like this changefeed's replica.
		if err := w.cfg.Database.storeKey(ctx, tx, w.table, []KeyColumn{}); err != nil {
			return err
		}
	}
	return w.gaps(tx).reopen(ctx, w.table, *w.opening)
}

// fenceOthers releases the changefeed's other fence rows of the table. They are from before the new copy, and their
// dispatchers may still be stopping. Each row gets the highest claim number, so that its dispatcher cannot claim again in
// its epoch. A row of the writer's own epoch keeps its number.
func (w *Writer) fenceOthers(ctx context.Context, tx sqltoken.Tx) error {
	d, spec := w.cfg.Database, &w.cfg.Spec
	var starts [][]byte
	err := d.eachRow(ctx, tx, "SELECT start_key FROM "+sqltoken.FenceTable+
		" WHERE table_name = ? AND cluster = ? AND changefeed = ? AND released = 0 AND start_key <> ?",
		[]any{w.table, spec.Cluster, spec.Changefeed, []byte(spec.Span.Start)}, func(rows *sql.Rows) error {
			start := []byte{}
			err := rows.Scan(&start)
			starts = append(starts, append([]byte{}, start...)) // nil would be NULL
			return err
		})
	for _, start := range starts {
		if err == nil {
			err = d.exec(ctx, tx, "UPDATE "+sqltoken.FenceTable+" SET released = 1, resume_ts = '0', resume_stage = 0, "+
				"claim = CASE WHEN epoch = ? THEN claim ELSE ? END WHERE table_name = ? AND start_key = ?",
				int64(w.epoch), int64(math.MaxInt64), w.table, start)
		}
	}
	return err
}

// storeProgress stores a batch's copy progress.
func (w *Writer) storeProgress(ctx context.Context, tx sqltoken.Tx, p *dispatcher.CopyProgress) error {
	own, span := w.cfg.Spec.Span, p.Gap.Span
	switch {
	case !w.tracksGaps():
		return errors.New("copy progress needs a table's writer with SinkSpec.TrackCopies")
	case !span.Valid() || span.Start < own.Start || (own.End != "" && (span.End == "" || span.End > own.End)):
		return fmt.Errorf("gap %s is not within span %s", span, own)
	case w.unusable != nil:
		return nil
	case p.Done:
		if err := w.storeCopyEnd(ctx, tx, p.ReadUpTo); err != nil {
			return err
		}
	}
	old, err := w.gaps(tx).overlapping(ctx, span)
	if err != nil {
		return err
	}
	next, err := w.progressGaps(old, p)
	if err != nil {
		return err
	}
	return w.gaps(tx).replaceKnown(ctx, old, span, next)
}

// deleteSpan removes the span's rows and gaps. If the table has rows that the changefeed did not write, it removes nothing.
func (w *Writer) deleteSpan(ctx context.Context, tx sqltoken.Tx) (rows int, err error) {
	span := w.cfg.Spec.Span
	if w.tracksGaps() {
		gaps, err := w.gaps(tx).overlapping(ctx, span)
		if err != nil || hasReason(gaps, dispatcher.ReasonSinkHasRows) {
			return 0, err
		}
		if err := w.gaps(tx).replace(ctx, span); err != nil || w.unusable != nil {
			return 0, err
		}
	}
	return w.cfg.Database.deleteSpan(ctx, tx, w.table, span)
}
