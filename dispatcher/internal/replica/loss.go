package replica

import (
	"context"
	"fmt"
	"strconv"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// A sink can lose commits that it has acknowledged, for example by failing over to an asynchronous standby. Its URI can
// also come to lead to another database. The control plane's position is then ahead of the sink, and continuing from it
// would skip changes while health is ok.
//
// Fence rows commit together with the data, so they go back in time with it, and show what the sink really has. A claim
// compares them with two positions from the control plane: the table's origin, which is its first position in this run, and
// the span's current position.
//
//   - If the two are equal, the span has not been written yet, and the sink need not have anything.
//   - Otherwise the sink must have the fence row of the run's trigger, called its identity. If not, it is another database,
//     and the claim fails.
//   - If the span's fence rows have reached the position, nothing is lost.
//   - If they are behind it but not behind the origin, the claim returns their position, and the dispatcher replays the log
//     from there.
//   - If they are missing or behind the origin, no replay can repair the span, and the claim fails.
//
// Between claims, package sqltoken makes each write conditional on the position that the writer last stored. An idle writer
// calls Probe instead, and requireSchemaChange covers a lost barrier that another dispatcher wrote.

// lossCheck compares what the database has with what the span is known to have written.
type lossCheck struct {
	*fencedTable
	written      bool   // the control plane says that the span has been written up to the start of the claim
	identified   bool   // a claim or probe has found the fence row of the run's trigger
	lastRecorded uint64 // ts of the last schema change that WriteDDL has recorded
}

// Resume implements [dispatcher.ReplicaWriter].
func (w *Writer) Resume(
	ctx context.Context, token dispatcher.Token, want dispatcher.Acknowledged, allow func() error,
) (r dispatcher.Resumed, err error) {
	w.loss.written = want.Origin.Less(want.Position)
	r.Position, err = w.claims.claim(ctx, token, want.Position, allow, func(ctx context.Context, tx sqltoken.Tx, found sqltoken.Found) (
		sqltoken.Position, error,
	) {
		resume, err := w.loss.chooseResume(ctx, tx, found, want)
		r.Lost = found.Lost || resume.Less(want.Position)
		return toGuard(resume), err
	})
	if err != nil {
		return dispatcher.Resumed{}, err
	}
	w.loss.identified = w.loss.identified || w.cfg.Spec.Trigger
	r.Identified = w.loss.identified
	return r, nil
}

// Probe implements [dispatcher.ReplicaWriter].
func (w *Writer) Probe(ctx context.Context) (identified bool, err error) {
	err = w.calls.read(ctx, func(ctx context.Context, tx sqltoken.Tx) (err error) {
		err = w.guard.Check(ctx, tx)
		if err == nil && !w.loss.identified {
			w.loss.identified, err = w.loss.hasIdentity(ctx, tx)
		}
		return err
	})
	return w.loss.identified, err
}

// hasIdentity reports whether the run's trigger has claimed its range in this database. Every release writes that fence
// row, so the check also works for sinks that releases 0.1.0 and 0.2.0 have written.
func (l *lossCheck) hasIdentity(ctx context.Context, tx sqltoken.Tx) (bool, error) {
	rows, err := l.fenceRows(ctx, tx, "run = ? AND table_name = ?", int64(l.cfg.Spec.Run), triggerName(&l.cfg.Spec))
	return len(rows) > 0, err
}

// checkIdentity rejects a claim in another database than the one that the span has been written to.
func (l *lossCheck) checkIdentity(ctx context.Context, tx sqltoken.Tx) error {
	has, err := l.hasIdentity(ctx, tx)
	if err != nil {
		return err
	}
	if has || (!l.written && !l.identified) {
		l.identified = has
		return nil
	}
	replaced := dispatcher.SinkReplaced(l.cfg.Spec.Changefeed)
	replaced.MayHeal = !l.identified // the URI may lead to the right database on another host
	return replaced
}

// chooseResume returns the position from which the span continues. That is the position that the sink has, even if the
// control plane has a later one. Only a span that has never been written starts at a position that the sink lacks.
func (l *lossCheck) chooseResume(
	ctx context.Context, tx sqltoken.Tx, found sqltoken.Found, want dispatcher.Acknowledged,
) (fsm.Position, error) {
	stored := fromGuard(found.Resume)
	if !l.written || (found.Covered && !stored.Less(want.Position)) {
		return fromGuard(found.LaterOf(toGuard(want.Position))), nil
	}
	if skipped, err := l.isSkippedForName(ctx, tx); err != nil || skipped {
		return want.Position, err
	}
	// A row from before the origin belongs to an earlier table of this name.
	if !found.Covered || stored.Less(want.Origin) {
		return stored, dispatcher.SinkLostCommits(l.cfg.Spec.Changefeed, fmt.Sprintf(
			"is from before position %v, from which on the changefeed can account for %s", want.Origin, l.describeSpan()))
	}
	// A dispatcher stores the position just before a barrier, and stores nothing when it passes the barrier. The control
	// plane can therefore be ahead by one or two stages without any loss: by a schema change if that is recorded, and by a
	// sync point, which changes no rows.
	if stored.Stage == fsm.StageRows {
		applied, err := l.hasSchemaChange(ctx, tx, stored.TS)
		if err != nil {
			return stored, err
		}
		if applied {
			stored.Stage = fsm.StageDDL
		}
	}
	if stored.Stage == fsm.StageDDL && want.Position == (fsm.Position{TS: stored.TS, Stage: fsm.StageSyncPoint}) {
		return want.Position, nil
	}
	return stored, nil
}

func (ft *fencedTable) describeSpan() string {
	if ft.cfg.Spec.Trigger {
		return "its schema changes"
	}
	return "table " + ft.cfg.Spec.Table.String()
}

// isSkippedForName reports whether the span is skipped because the sink cannot use the table's name. Such a span stores its
// position under a pseudo-table (see unusableName), so the replica's fence rows prove no loss. The table needs a new copy
// in any case.
func (l *lossCheck) isSkippedForName(ctx context.Context, tx sqltoken.Tx) (bool, error) {
	if l.unusable != nil || !l.tracksGaps() {
		return l.unusable != nil, nil
	}
	gaps, err := l.gaps(tx).overlapping(ctx, l.cfg.Spec.Span)
	return hasReason(gaps, ReasonTableName), err
}

// hasSchemaChange reports whether the run's schema change at ts has been applied.
//
// Without transactional DDL, an administrator can complete an interrupted change by hand, and decide that the barrier is
// written. The change then has a journal entry but no record, so the entry counts too. The exception is a writer that has
// written the record itself. If it finds only the entry, the sink has lost the commit that replaced the entry with the
// record.
func (l *lossCheck) hasSchemaChange(ctx context.Context, tx sqltoken.Tx, ts uint64) (bool, error) {
	spec, tables := &l.cfg.Spec, []string{DDLTable}
	if l.cfg.Exclusive != nil && l.lastRecorded != ts {
		tables = append(tables, BegunTable)
	}
	for _, table := range tables {
		var records int
		err := tx.QueryRowContext(ctx, l.cfg.Database.sql("SELECT count(*) FROM "+table+whereEvent),
			spec.Cluster, spec.Changefeed, int64(spec.Run), strconv.FormatUint(ts, 10)).Scan(&records)
		if err != nil {
			return false, fmt.Errorf("look for the schema change at %d: %w", ts, err)
		}
		if records > 0 {
			return true, nil
		}
	}
	return false, nil
}

// requireSchemaChange fails a write if the database lacks the schema change that precedes it. Another dispatcher may have
// written the change, so the writer's own fence row does not show its loss.
func (l *lossCheck) requireSchemaChange(ctx context.Context, tx sqltoken.Tx, at fsm.Position) error {
	if at == (fsm.Position{}) {
		return nil
	}
	applied, err := l.hasSchemaChange(ctx, tx, at.TS)
	if err != nil || applied {
		return err
	}
	return fmt.Errorf("the database has lost commits: %s has no record of the schema change at %v", DDLTable, at)
}
