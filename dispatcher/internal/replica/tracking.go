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

var _ dispatcher.ReplicaWriter = (*Writer)(nil)

// unusableName returns the name under which a table is fenced if the sink cannot use its real name. Such a table is
// skipped, but its dispatcher still needs a fence row in which to store its position.
func unusableName(spec *dispatcher.SinkSpec) string {
	table := spec.Table.Ref()
	return ReservedPrefix + "unusable/" + digest(spec.Cluster, spec.Changefeed, table.Schema, table.Name)
}

// nameGap returns the gap for an error that says that the sink cannot use a table's name, and nil for any other.
func nameGap(err error) *dispatcher.Gap {
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok && stop.Reason == ReasonTableName {
		return &dispatcher.Gap{Reason: stop.Reason, Detail: stop.Parts().Fit().String()}
	}
	return nil
}

func (ft *fencedTable) tracksGaps() bool { return ft.cfg.Spec.TrackCopies && !ft.cfg.Spec.Trigger }

func (ft *fencedTable) gaps(tx sqltoken.Tx) gapStore {
	return ft.cfg.Database.gaps(tx, &ft.cfg.Spec, ft.cfg.Spec.Table.Ref())
}

// Gaps implements [dispatcher.ReplicaWriter].
func (w *Writer) Gaps(ctx context.Context) (gaps []dispatcher.Gap, err error) {
	switch {
	case !w.tracksGaps():
		return nil, nil
	case w.unusable != nil:
		return []dispatcher.Gap{{Span: w.cfg.Spec.Span, Reason: w.unusable.Reason, Detail: w.unusable.Detail}}, nil
	}
	err = w.calls.read(ctx, func(ctx context.Context, tx sqltoken.Tx) (err error) {
		gaps, err = w.gaps(tx).within(ctx, w.cfg.Spec.Span)
		return err
	})
	if err == nil {
		w.staged = isStaged(gaps)
	}
	return gaps, err
}

// openCopy sets m.opening if this is the first claim of a copy. It runs before the claim changes any fence row.
func (m *claimer) openCopy(ctx context.Context, tx sqltoken.Tx) error {
	if m.start.Stage != fsm.StageNone {
		return m.forgetEarlierReplica(ctx, tx)
	}
	d, spec, source := m.cfg.Database, &m.cfg.Spec, m.cfg.Spec.Table.Ref()
	rows, err := m.fenceRows(ctx, tx, "table_name = ?", m.table)
	if err != nil {
		return err
	}
	older := slices.DeleteFunc(slices.Clone(rows), func(r fenceRow) bool { return r.run == spec.Run && !r.resume.Less(m.start) })
	if len(rows) > 0 && len(older) == 0 {
		return nil
	}
	for _, r := range older {
		if r.epoch > m.epoch { // a newer dispatcher has claimed the table, so this one is stale
			return &sqltoken.StaleError{Table: m.table, Own: sqltoken.Token{Epoch: uint64(m.epoch)}, Found: sqltoken.Token{Epoch: uint64(r.epoch)}}
		}
	}
	found, err := d.occupant(ctx, tx, spec, m.table, source, true)
	switch {
	case err != nil:
		return err
	case found.own:
		m.opening = new(outdatedGap(spec.Changefeed, m.table, source))
	case found.rows:
		m.opening = new(hasRowsGap(spec.Changefeed, m.table, source))
	case found.unique && m.stages:
		m.opening = firstStagedGap(m.table)
	default:
		m.opening = &dispatcher.Gap{}
	}
	return nil
}

// forgetEarlierReplica clears the registration of a missing table that this changefeed has never claimed. The table begins without a
// copy, which the key that an earlier changefeed has recorded would otherwise cause.
func (m *claimer) forgetEarlierReplica(ctx context.Context, tx sqltoken.Tx) error {
	d := m.cfg.Database
	if rows, err := m.fenceRows(ctx, tx, "table_name = ?", m.table); err != nil || len(rows) > 0 || m.start.Stage != fsm.StageRows {
		return err
	}
	if tbl, err := d.layout(ctx, tx, m.table); err != nil || tbl != nil {
		return err
	}
	return d.storeKey(ctx, tx, m.table, nil)
}

// claimGaps stores the gap that openCopy has chosen, or else aligns the existing gaps with the span. It runs at the end of
// a claim, when no earlier owner of the span can write any more.
func (m *claimer) claimGaps(ctx context.Context, tx sqltoken.Tx) error {
	switch {
	case !m.tracksGaps():
		return nil
	case m.unusable != nil:
		// The span's rows are discarded from now on. Store that, for a later claim that finds the name usable again.
		return m.gaps(tx).replace(ctx, fsm.WholeTable(), *m.unusable)
	case m.opening == nil:
		return m.gaps(tx).splitAt(ctx, m.cfg.Spec.Span)
	}
	if err := m.fenceOthers(ctx, tx); err != nil {
		return err
	}
	if m.opening.Reason != dispatcher.ReasonCopyNeeded {
		// A key that an earlier owner recorded would make the table look like this changefeed's replica.
		if err := m.cfg.Database.storeKey(ctx, tx, m.table, []KeyColumn{}); err != nil {
			return err
		}
	}
	return m.gaps(tx).reopen(ctx, m.table, *m.opening)
}

// fenceOthers releases the changefeed's other fence rows of the table. They are from before the new copy, and their
// dispatchers may still be stopping. Each row gets the highest claim number, so that its dispatcher cannot claim again in
// its epoch. A row of the writer's own epoch keeps its number.
func (m *claimer) fenceOthers(ctx context.Context, tx sqltoken.Tx) error {
	d, spec := m.cfg.Database, &m.cfg.Spec
	var starts [][]byte
	err := d.eachRow(ctx, tx, "SELECT start_key FROM "+sqltoken.FenceTable+
		" WHERE table_name = ? AND cluster = ? AND changefeed = ? AND released = 0 AND start_key <> ?",
		[]any{m.table, spec.Cluster, spec.Changefeed, []byte(spec.Span.Start)}, func(rows *sql.Rows) error {
			start := []byte{}
			err := rows.Scan(&start)
			starts = append(starts, append([]byte{}, start...)) // nil would be NULL
			return err
		})
	for _, start := range starts {
		if err == nil {
			err = d.exec(ctx, tx, "UPDATE "+sqltoken.FenceTable+" SET released = 1, resume_ts = '0', resume_stage = 0, "+
				"claim = CASE WHEN epoch = ? THEN claim ELSE ? END WHERE table_name = ? AND start_key = ?",
				int64(m.epoch), int64(math.MaxInt64), m.table, start)
		}
	}
	return err
}

// storeProgress stores a batch's copy progress.
func (bw *batchWriter) storeProgress(ctx context.Context, tx sqltoken.Tx, p *dispatcher.CopyProgress) error {
	own, span := bw.cfg.Spec.Span, p.Gap.Span
	switch {
	case !bw.tracksGaps():
		return errors.New("copy progress needs a table's writer with SinkSpec.TrackCopies")
	case !span.Valid() || span.Start < own.Start || (own.End != "" && (span.End == "" || span.End > own.End)):
		return fmt.Errorf("gap %s is not within span %s", span, own)
	case bw.unusable != nil:
		return nil
	case p.Done:
		if err := bw.storeReadUpTo(ctx, tx, p.ReadUpTo); err != nil {
			return err
		}
	}
	old, err := bw.gaps(tx).overlapping(ctx, span)
	if err != nil {
		return err
	}
	next, err := bw.progressGaps(old, p)
	if err != nil {
		return err
	}
	return bw.gaps(tx).replaceKnown(ctx, old, span, next)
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
