package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// Emptying a replica for a new copy would give its readers wrong answers for as long as the copy takes. The copy is therefore
// built in a staging table beside the replica:
//
//  1. The barrier that resets the table creates the staging table from the source's definition, and opens a staged gap. The
//     replica keeps its rows, and is stale from then on.
//  2. A span with a staged gap writes its pages, and then its streamed changes, to the staging table. It uses the replica's
//     fence row for that, so moves, splits and crashes work as in any copy. Its last page marks the gap as filled.
//  3. Once all gaps are filled, a dispatcher requests a second barrier, which swaps the rows in and removes the gaps (swap.go).
//
// The invariants are:
//
//   - Only the gaps say where rows go. A staging table without a staged gap is garbage, and is never read.
//   - Only a barrier creates a staging table, and it opens new gaps when it does. A writer that created a missing one would
//     leave the earlier pages out of the swap.
//
// The first copy of a table with a unique constraint is staged too. Its pages come from different snapshots, so two of them can
// have the same value although the source never did. The staging table has only the primary key.

// stagingName returns the unqualified name of the staging table for the replica of these gaps.
func (s gapStore) stagingName() string { return ReservedPrefix + "copy_" + s.id()[:16] }

// stagingBeside returns the usual name of that table, which is in the replica's schema.
func (s gapStore) stagingBeside(replica string) string {
	if s.db.Partitions != nil {
		return s.db.Partitions.Beside(replica, s.stagingName())
	}
	return s.stagingName()
}

// newStagingName returns the name for a new staging table. In a published schema, its rows would stop the sink's subscribers, which
// lack the table. It is put elsewhere only then, because that needs another privilege, and agents of release 0.3.0 do not find it there.
func (s gapStore) newStagingName(ctx context.Context, replica string) (string, error) {
	if s.db.StagingApart == nil {
		return s.stagingBeside(replica), nil
	}
	switch apart, published, err := s.db.StagingApart(ctx, s.tx, replica, s.stagingName()); {
	case err != nil || !published:
		return s.stagingBeside(replica), err
	case apart == "":
		return "", &dispatcher.StopError{
			Reason:   ReasonDenied,
			Text:     fmt.Sprintf("table %s is in a published schema at the sink, so its new copy needs the schema %s", replica, StagingSchema),
			NextStep: "create that schema, and let the agents' user own it",
		}
	default:
		return apart, nil
	}
}

// StagingSchema holds the staging tables of replicas in published schemas.
const StagingSchema = ReservedPrefix + "staging"

// staging returns the layout of the staging table, or nil if there is none.
func (s gapStore) staging(ctx context.Context, replica string) (*Layout, error) {
	tbl, err := s.db.layout(ctx, s.tx, s.stagingBeside(replica))
	if tbl != nil || err != nil || s.db.StagingApart == nil {
		return tbl, err
	}
	apart, _, err := s.db.StagingApart(ctx, s.tx, replica, s.stagingName())
	if apart == "" {
		return nil, err
	}
	return s.db.layout(ctx, s.tx, apart)
}

func isStaged(gaps []dispatcher.Gap) bool {
	return slices.ContainsFunc(gaps, func(g dispatcher.Gap) bool { return g.Staging.Active })
}

// staleSince returns the time for the gap that the barrier opens over a table.
func (e *Event) staleSince(t *target) int64 {
	if !e.stages {
		return 0
	}
	return cmp.Or(t.staleSinceMS, e.DDL.CommitTimeMS, 1)
}

// restart prepares a table for a new copy, and returns its gap.
func (e *Event) restart(ctx context.Context, t *target, want *Layout, s *schema.Step) (gap dispatcher.Gap, err error) {
	// A table whose key is deferred has only a part of its first copy, which is not worth keeping.
	if !t.exists || s.Copy == schema.CopyMerge || !e.stages || t.keyDeferred {
		return gap, e.reset(ctx, want, s)
	}
	// An empty partition cannot be altered either while the others keep their rows.
	family, err := e.db.family(ctx, e.Tx, t.name)
	if err != nil {
		return gap, err
	}
	switch {
	case !t.rows && awaitsFirstCopy(t.gaps) && len(s.Actions) == 0: // a first copy does not alter the user's table
		err = e.verify(ctx, want, &s.Table)
	case t.rows || len(family) > 1:
		return e.keepRows(ctx, t, want, s, len(family) == 1)
	default:
		err = e.reset(ctx, want, s)
	}
	if err != nil {
		return gap, err
	}
	// The table is empty. If it cannot have a staging table, a direct copy is still likely to succeed.
	err = e.tryEdit(ctx, t.name, func(tbl *Layout, _ bool) (err error) {
		if tbl.Unique != "" {
			err = e.createStaging(ctx, t, want)
			gap.Staging.Active = err == nil
		}
		return err
	})
	return gap, err
}

// awaitsFirstCopy reports whether the gaps are those of firstStagedGap.
func awaitsFirstCopy(gaps []dispatcher.Gap) bool {
	return len(gaps) > 0 && !slices.ContainsFunc(gaps, func(g dispatcher.Gap) bool { return !g.Staging.Active || g.StaleSinceMS != 0 || !awaitsBarrier(g) })
}

// awaitsBarrier reports whether a gap's copy begins by itself, with a later barrier.
func awaitsBarrier(g dispatcher.Gap) bool {
	return g.Reason == dispatcher.ReasonCopyNeeded || g.Reason == dispatcher.ReasonCopyDeferred
}

// firstStagedGap makes the dispatcher of an empty table request the barrier that creates a staging table.
func firstStagedGap(name string) *dispatcher.Gap {
	return &dispatcher.Gap{
		Reason: dispatcher.ReasonCopyNeeded, Staging: dispatcher.Staging{Active: true},
		Detail: fmt.Sprintf("table %s at the sink has a unique constraint, so it is copied through a staging table", name),
	}
}

// keepRows starts a staged copy of a replica that becomes stale. alone says that the table shares its columns with no other.
func (e *Event) keepRows(ctx context.Context, t *target, want *Layout, s *schema.Step, alone bool) (gap dispatcher.Gap, err error) {
	if err := e.db.checkSideEffects(ctx, e.Tx, t.name); err != nil {
		return gap, err
	}
	// The second barrier has only the definition, which does not say what was dropped or renamed.
	if err := e.applyDropsAndRenames(ctx, t.name, s.Actions); err != nil {
		return gap, err
	}
	tbl, err := e.db.layout(ctx, e.Tx, t.name)
	if err != nil {
		return gap, err
	}
	gap.StaleSinceMS = e.staleSince(t)
	gap.Staging = dispatcher.Staging{Active: true, Alters: tbl != nil && tbl.differsFrom(want)}
	if gap.Staging.Alters && alone && e.transactional {
		if err := e.rehearse(ctx, want, &s.Table); err != nil {
			return gap, err
		}
	}
	return gap, e.createStaging(ctx, t, want)
}

// rehearse resets a table and rolls that back. An obstacle such as a view is then reported now, and not after hours of copying.
func (e *Event) rehearse(ctx context.Context, want *Layout, source *schema.Table) error {
	var result error
	_, err := e.attempt(ctx, func() error {
		result = e.reset(ctx, want, &schema.Step{Table: *source})
		return cmp.Or[error](result, Reject("only a rehearsal"))
	})
	return cmp.Or(err, result)
}

func (e *Event) createStaging(ctx context.Context, t *target, want *Layout) error {
	replica, err := e.db.layout(ctx, e.Tx, t.name)
	if err != nil {
		return err
	}
	staging := *want
	staging.Columns = e.db.stagingColumns(replica, want)
	store := e.db.gaps(e.Tx, e.Spec, t.source)
	if err := store.dropStaging(ctx, t.name); err != nil {
		return err
	}
	staging.Name, err = store.newStagingName(ctx, t.name)
	if err != nil {
		return err
	}
	if err := e.db.Tables.Create(ctx, e.Tx, &staging); err != nil {
		return fmt.Errorf("create a staging table, which an empty replica would not need: %w", err)
	}
	return nil
}

// abandonStaging drops the staging table of a copy that the barrier ends or restarts.
func (e *Event) abandonStaging(ctx context.Context, t *target) error {
	if len(t.gaps) == 0 {
		return nil
	}
	if !e.transactional && isStaged(t.gaps) {
		// DDL commits on its own. After a crash, the old gaps must not describe a new and empty staging table as filled.
		gap := outdatedGap(e.Spec.Changefeed, t.name, t.source)
		gap.StaleSinceMS, gap.Staging.Active = t.staleSinceMS, true
		if err := e.storeGap(ctx, gapUpdate{t.source, t.name, &gap}); err != nil {
			return err
		}
	}
	_, err := e.attempt(ctx, func() error { return e.db.gaps(e.Tx, e.Spec, t.source).dropStaging(ctx, t.name) })
	return err
}

// dropStaging drops the staging table, and what its swap has left. If there is nothing, it needs no privilege.
func (s gapStore) dropStaging(ctx context.Context, replica string) error {
	tbl, err := s.staging(ctx, replica)
	if tbl == nil {
		if s.db.IsDenied(err) { // MySQL does not say whether such a table exists
			return nil
		}
		return err
	}
	suffixes := []string{savedSuffix, ""}
	if s.db.Rebuilder != nil {
		suffixes = []string{rebuiltSuffix, replacedSuffix, savedSuffix, ""}
	}
	for _, suffix := range suffixes {
		if err := s.db.Tables.Drop(ctx, s.tx, tbl.Name+suffix); err != nil {
			return err
		}
	}
	return nil
}

// StageCopies implements [dispatcher.ReplicaWriter].
func (w *Writer) StageCopies() { w.stages = true }

// ReadyToSwap implements [dispatcher.ReplicaWriter].
func (w *Writer) ReadyToSwap(ctx context.Context) (tables []dispatcher.TableName, err error) {
	err = w.calls.read(ctx, func(ctx context.Context, tx sqltoken.Tx) error {
		group, err := w.cfg.Database.filledGroup(ctx, tx, &w.cfg.Spec, w.table, w.cfg.Spec.Table.Ref())
		// The members of a reload are all ready at once, and one barrier is enough for them.
		if len(group) > 0 && group[0].name != w.table && !slices.ContainsFunc(group, (*stagedCopy).alters) {
			return err
		}
		for _, c := range group {
			tables = append(tables, dispatcher.TableName(c.source))
		}
		return err
	})
	return tables, err
}

// checkStaging returns the layout of the staging table for a write. Both it and the replica have to allow a split.
func (tc *tableCheck) checkStaging(ctx context.Context, tx sqltoken.Tx, key []dispatcher.Column) (*Layout, error) {
	d := tc.cfg.Database
	staging, err := tc.gaps(tx).staging(ctx, tc.table)
	if err != nil {
		return nil, err
	}
	if staging == nil {
		return nil, &dispatcher.StopError{Reason: dispatcher.ReasonCopyNeeded, Text: fmt.Sprintf(
			"table %s: its staging table %s has been dropped at the sink", tc.table, tc.gaps(tx).stagingName())}
	}
	if err := tc.checkSplit(staging, key); err != nil {
		return nil, err
	}
	replica, err := d.layout(ctx, tx, tc.table)
	if replica != nil && !tc.unsplittable.Load() {
		err = tc.checkSplit(replica, key)
	}
	if err != nil {
		return nil, err
	}
	return staging, d.checkSideEffects(ctx, tx, staging.Name)
}

// prepareStagedPage checks that the earlier pages are still there. It also compares the expressions of the replica's generated columns,
// whose text only the pages of a copy have.
func (tc *tableCheck) prepareStagedPage(ctx context.Context, tx sqltoken.Tx, batch *dispatcher.Batch) error {
	staging, err := tc.gaps(tx).staging(ctx, tc.table)
	if staging != nil {
		err = tc.checkEarlierPages(ctx, tx, staging, batch)
	}
	if err != nil {
		return err
	}
	tbl, err := tc.cfg.Database.layout(ctx, tx, tc.table)
	if tbl == nil {
		return err
	}
	return tc.cfg.Database.checkExpressions(ctx, tx, tbl, batch.Copy.Table)
}

// progressGaps returns what replaces the stored gaps old after a page or a skip.
func (bw *batchWriter) progressGaps(old []dispatcher.Gap, p *dispatcher.CopyProgress) ([]dispatcher.Gap, error) {
	gap := p.Gap
	gap.Staging = dispatcher.Staging{}
	for i := range old {
		gap.Staging.Active = gap.Staging.Active || old[i].Staging.Active
		gap.Staging.Alters = gap.Staging.Alters || old[i].Staging.Alters
		gap.Staging.Joint = gap.Staging.Joint || old[i].Staging.Joint
		gap.Staging.ReadUpTo = max(gap.Staging.ReadUpTo, old[i].Staging.ReadUpTo)
	}
	if since := dispatcher.StaleSince(old); since != 0 || gap.Staging.Active {
		gap.StaleSinceMS = since
	}
	switch {
	case gap.Reason == "" && gap.Staging.Active != bw.staged:
		return nil, fmt.Errorf("the copy of table %s has been restarted since its gaps were read", bw.table)
	case p.Done && !bw.staged:
		return nil, nil
	case p.Done:
		gap.After = ""
		gap.Staging.Filled = true
		gap.Staging.ReadUpTo = max(gap.Staging.ReadUpTo, p.ReadUpTo)
	}
	return []dispatcher.Gap{gap}, nil
}

// isFilled reports whether filled gaps cover the whole table.
func isFilled(gaps []dispatcher.Gap) bool {
	ranges := make([]claimedRange, 0, len(gaps))
	for i := range gaps {
		if gaps[i].Staging.Filled {
			ranges = append(ranges, claimedRange{span: gaps[i].Span})
		}
	}
	return covers(ranges, fsm.WholeTable(), fsm.Position{})
}
