package replica

import (
	"context"
	"errors"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// A migration is the barrier of one source transaction that changes tables, as pgoutput delivers it. It has one
// [schema.Step] for each table, with the table's full new definition. Since the source can copy any table again, a
// migration need not apply every change in place. It follows two rules:
//
//   - No table's failure fails the barrier, which would stop the whole changefeed. Each table ends in one of three states,
//     and its gap says which.
//   - Rows that the changefeed did not write are never changed, unless the step has the user's request to replace or merge
//     them. Neither are rows that it has replicated from another table of the same name, nor a table that another changefeed has
//     claimed. Such a table is called protected.
//
// For each step, the sink tries these in order, and rolls a failed attempt back to a savepoint:
//
//  1. Apply the step's actions in place. The table is complete, and has no gap.
//  2. Reset the table. It gets a gap without a reason, and is copied again, normally through a staging table (staging.go).
//  3. Skip the table. It gets a gap whose reason and detail say what the user must do.
//
// The first is left out if the step asks for a copy, or if the table's state is not known to be the one before the barrier:
// it has gaps, or an earlier attempt or run has touched it. A transient error is not a table's failure. It aborts the
// barrier, which is then written again. A table that is truncated and filled again takes a way of its own (reload.go).

// gapUpdate is a table's gap after a migration. Updates are collected, and stored in the transaction that records the
// barrier. The old gaps help to decide whether a table is protected, so without transactional DDL they must still be there
// when an interrupted attempt is repeated.
type gapUpdate struct {
	source fsm.TableRef
	name   string          // of the replica; empty if the name is unusable
	gap    *dispatcher.Gap // covers the whole table; nil if the table is complete or gone
}

// target describes what the sink has under a step's old or new table name.
type target struct {
	occupant
	source fsm.TableRef
	name   string
	// unusable, if set, is why the sink cannot use the name. The other fields are then unset, except for source.
	unusable *dispatcher.Gap
	// protected is set if the table has rows that did not come from the source's table, or belongs to another changefeed.
	protected bool
	// staleSinceMS is from the gaps, also from those under the old name of a renamed table.
	staleSinceMS int64
}

// Migrating reports whether the event is a [schema.KindMigration]. A migration changes a column's type in place only if its
// values print the same afterwards, so the sink need not convert them.
func (e *Event) Migrating() bool { return e.DDL.Change.Kind == schema.KindMigration }

// migrate applies the steps that concern this changefeed. Drops and renames come first. The name that one of them frees may
// collide at the sink with a name that another step needs, for example if the sink ignores case.
func (e *Event) migrate(ctx context.Context) error {
	if !e.Spec.TrackCopies {
		return Reject("a migration needs SinkSpec.TrackCopies")
	}
	// RetryLocks calls migrate again after a lock timeout
	e.updates = nil
	var drops, renames, others []schema.Step
	for _, s := range e.DDL.Change.Steps {
		if !e.DDL.Change.Selected && !e.replicates(s.From) {
			if !e.replicates(s.To) {
				continue
			}
			s.From = fsm.TableRef{} // the table enters the changefeed here
		}
		if err := e.completeStep(ctx, &s); err != nil {
			return err
		}
		switch {
		case s.To == fsm.TableRef{}:
			drops = append(drops, s)
		case s.From != s.To && s.From != fsm.TableRef{}:
			renames = append(renames, s)
		default:
			others = append(others, s)
		}
	}
	return e.applySteps(ctx, slices.Concat(drops, renames, others))
}

func (e *Event) applySteps(ctx context.Context, steps []schema.Step) error {
	var unchanged []*schema.Step // collected first, because prepareTrees removes actions
	for i := range steps {
		if changesNothing(&steps[i]) {
			unchanged = append(unchanged, &steps[i])
		}
	}
	var err error
	e.jointReloads, err = e.findJointReloads(ctx, steps)
	if err != nil {
		return err
	}
	trees, err := e.prepareTrees(ctx, steps)
	if err != nil {
		return err
	}
	filled, err := e.swapCopies(ctx, unchanged)
	if err != nil {
		return err
	}
	for i := range steps {
		if filled[steps[i].To] != nil {
			continue
		}
		if err := e.applyStep(ctx, &steps[i]); err != nil {
			return err
		}
	}
	return trees.finish(ctx)
}

func (e *Event) replicates(table fsm.TableRef) bool {
	return table != fsm.TableRef{} &&
		(slices.ContainsFunc(e.DDL.Tables, func(t dispatcher.TableName) bool { return t.Ref() == table }) ||
			slices.ContainsFunc(e.DDL.Spec.Add, func(t fsm.TableSpec) bool { return t.Schema == table.Schema && t.Name == table.Name }))
}

// resolve inspects the sink's table for a source table. replicated says that the changefeed has replicated that table up to
// this barrier. If it then has no gaps, it counts as a replica even though the user loaded its rows, as in a changefeed
// that began without a copy.
func (e *Event) resolve(ctx context.Context, source fsm.TableRef, replicated bool) (*target, error) {
	t := &target{source: source}
	name, err := e.db.Table(dispatcher.TableName(source))
	if err == nil {
		_, err = e.db.checkRegistered(ctx, e.Tx, name, source)
	}
	t.unusable = nameGap(err)
	if t.unusable != nil {
		return t, nil
	}
	if err != nil {
		return nil, err
	}
	t.name = name
	t.occupant, err = e.db.occupant(ctx, e.Tx, e.Spec, name, source, true)
	if err != nil {
		return nil, err
	}
	t.staleSinceMS = dispatcher.StaleSince(t.gaps)
	replicated = replicated && t.registration.source == source && len(t.gaps) == 0
	t.protected = t.claimedByOther || (t.foreign() && !replicated) || (t.exists && hasReason(t.gaps, dispatcher.ReasonSinkHasRows))
	return t, nil
}

func (e *Event) applyStep(ctx context.Context, s *schema.Step) error {
	// After an earlier attempt or run, the table can be in any state between the barrier and the end of the log.
	reset := s.Copy != 0 || s.From == fsm.TableRef{} || e.resumed || e.Replayed
	var moved bool
	var from *target
	if s.From != s.To && s.From != (fsm.TableRef{}) {
		var err error
		from, err = e.resolve(ctx, s.From, true)
		if err != nil {
			return err
		}
		moved, err = e.vacate(ctx, from, s)
		if err != nil || s.To == (fsm.TableRef{}) {
			return err
		}
		reset = reset || !moved || len(from.gaps) > 0 || from.wasDropped()
	}
	to, err := e.resolve(ctx, s.To, s.From == s.To)
	if err != nil {
		return err
	}
	if moved {
		to.protected, to.gaps, to.staleSinceMS = false, nil, from.staleSinceMS
		to.registration.record = from.registration.record
	} else if s.From != s.To && e.keepsLostTable(to) {
		to.protected = true
	}
	gap, err := e.update(ctx, to, s, reset || to.wasDropped())
	e.updates = append(e.updates, gapUpdate{source: s.To, name: to.name, gap: gap})
	return err
}

// keepsLostTable reports whether the rows under a name that is new at the source may be the only copy of another table. A logged drop or
// rename would have removed them, so that table has vanished without a trace, as it does when the source is restored. The rows are known to
// be expendable only if an earlier run wrote them after this barrier, or if they are marked as outdated.
func (e *Event) keepsLostTable(t *target) bool {
	return t.rows && !e.Replayed && !hasReason(t.gaps, dispatcher.ReasonCopyNeeded)
}

// vacate handles a table that loses its name. It renames the replica if the step has a new name and the rename succeeds,
// and then reports true. Otherwise it drops the replica, and a table with a new name is copied again. A protected table is
// left in place.
func (e *Event) vacate(ctx context.Context, from *target, s *schema.Step) (moved bool, err error) {
	update := gapUpdate{source: from.source, name: from.name}
	defer func() { e.updates = append(e.updates, update) }()
	if from.unusable != nil || from.claimedByOther {
		return false, nil
	}
	if err := e.abandonStaging(ctx, from); err != nil {
		return false, err
	}
	if from.protected || from.registration.source != from.source {
		return false, e.unregister(ctx, from.name)
	}
	if s.To != (fsm.TableRef{}) {
		moved, err = e.move(ctx, from, s.To)
		if err != nil {
			return false, err
		}
	}
	if !moved {
		failure, err := e.attempt(ctx, func() error { return e.dropReplica(ctx, from.name) })
		if err != nil {
			return false, err
		}
		// The table could not be dropped. Mark it as an outdated replica, so that a later table of the same name may
		// replace its rows, and record the failure, which a reconciliation reports.
		if failure != nil {
			update.gap = new(outdatedGap(e.Spec.Changefeed, from.name, from.source))
			return false, e.recordUndropped(ctx, from, failure)
		}
	}
	return moved, e.unregister(ctx, from.name)
}

// move renames a replica if the new name is free.
func (e *Event) move(ctx context.Context, from *target, source fsm.TableRef) (moved bool, err error) {
	to, err := e.resolve(ctx, source, false)
	if err != nil {
		return false, err
	}
	if name, err := e.db.Table(dispatcher.TableName(source)); err == nil && e.db.FoldTable(name) == e.db.FoldTable(from.name) {
		to = &target{name: name} // the name collides only with the table itself
	}
	if to.unusable != nil || to.claimedByOther || to.exists {
		return false, nil
	}
	if !e.transactional {
		// The rename commits on its own. If the writer crashes right after it, this gap tells the successor that the rows
		// under the new name are the changefeed's and not the user's.
		if err := e.storeGap(ctx, gapUpdate{source, to.name, new(outdatedGap(e.Spec.Changefeed, to.name, source))}); err != nil {
			return false, err
		}
	}
	if to.name == from.name {
		return true, nil
	}
	failure, err := e.attempt(ctx, func() error { return e.db.Tables.Rename(ctx, e.Tx, from.name, to.name, from.exists) })
	return failure == nil && err == nil, err
}

func (e *Event) dropReplica(ctx context.Context, name string) error {
	if err := e.unlinkChildren(ctx, name); err != nil {
		return err
	}
	if err := e.dropForeignKeys(ctx, name); err != nil {
		return err
	}
	return e.db.Tables.Drop(ctx, e.Tx, name)
}

func (e *Event) dropForeignKeys(ctx context.Context, name string) error {
	if e.db.DropForeignKeys == nil {
		return nil
	}
	return e.db.DropForeignKeys(ctx, e.Tx, name)
}

// update brings the table under a step's new name into its state after the step, and returns its gap, which is nil if the
// table is complete.
func (e *Event) update(ctx context.Context, t *target, s *schema.Step, reset bool) (*dispatcher.Gap, error) {
	if t.unusable != nil {
		return t.unusable, nil
	}
	hasRows := hasRowsGap(e.Spec.Changefeed, t.name, t.source)
	if t.claimedByOther {
		return &hasRows, nil
	}
	if err := e.db.register(ctx, e.Tx, t.name, t.source); err != nil {
		return nil, err
	}
	if t.protected && (s.Reason != "" || (s.Copy != schema.CopyReplace && s.Copy != schema.CopyMerge)) {
		return &hasRows, e.db.storeKey(ctx, e.Tx, t.name, []KeyColumn{})
	}
	if !t.protected && len(t.registration.key) == 0 {
		if err := e.adopt(ctx, t.name); err != nil {
			return nil, err
		}
	}
	gap, err := e.updateTable(ctx, t, s, reset)
	switch {
	case err != nil:
		return nil, err
	case t.protected && gap.Reason != "": // the user's rows are still there
		hasRows.Detail += "; the last attempt failed: " + gap.Detail
		return &hasRows, nil
	}
	if gap != nil {
		gap.Staging.Joint = e.jointReloads[s.To] || isJoint(t.gaps)
	}
	return gap, e.recordDefinition(ctx, t, s, isSkipped(gap))
}

// adopt records the key of a renamed or preloaded table, so that the table counts as a replica even if the step fails.
func (e *Event) adopt(ctx context.Context, name string) error {
	tbl, err := e.db.layout(ctx, e.Tx, name)
	if tbl == nil {
		return err
	}
	return e.db.storeKey(ctx, e.Tx, name, tbl.key())
}

// updateTable applies a step in place, or else resets the replica, or else skips it. It returns the resulting gap.
func (e *Event) updateTable(ctx context.Context, t *target, s *schema.Step, reset bool) (*dispatcher.Gap, error) {
	if err := e.abandonStaging(ctx, t); err != nil {
		return nil, err
	}
	if s.Reason != "" {
		return &dispatcher.Gap{Reason: s.Reason, Detail: s.Detail, StaleSinceMS: e.staleSince(t)}, e.applyDropsAndRenames(ctx, t.name, s.Actions)
	}
	if e.keepsRowsThrough(s, t) {
		switch {
		case !reset && canStageReload(s, t):
			return e.stageReload(ctx, t, s)
		case len(s.Table.Columns) == 0:
			return e.postponeReload(t), nil
		}
		reset = true
	}
	run := func(apply func(want *Layout) error) (failure, err error) {
		return e.attempt(ctx, func() error {
			if s.Truncate && len(s.Table.Columns) == 0 {
				return e.truncateOnly(ctx, t.name)
			}
			want, err := e.db.layoutOf(t.name, &s.Table)
			if err != nil {
				return err
			}
			return apply(want)
		})
	}
	if !reset && len(t.gaps) == 0 {
		if failure, err := run(func(want *Layout) error { return e.applyActions(ctx, want, s) }); failure == nil {
			return nil, err
		}
	}
	// A mere TRUNCATE has no definition. If the replica was still waiting for one, another barrier has to bring it.
	gap := &dispatcher.Gap{}
	if isStaged(t.gaps) || t.staleSinceMS != 0 {
		*gap = outdatedGap(e.Spec.Changefeed, t.name, t.source)
	}
	failure, err := run(func(want *Layout) (err error) {
		*gap, err = e.restart(ctx, t, want, s)
		return err
	})
	if failure != nil {
		gap = e.failureGap(t.name, "definition", failure)
		gap.StaleSinceMS = e.staleSince(t)
	}
	return gap, err
}

// failureGap returns the gap that skips a table whose replica could not get the source's definition or rows.
func (e *Event) failureGap(name, what string, failure error) *dispatcher.Gap {
	reason := ReasonMismatch
	m := advice.Sayf("table %s at the sink cannot get the source's %s: %s", name, what, Excerpt(failure.Error())).
		Next("change or drop the object that the error names, or drop the table at the sink")
	if stop, ok := errors.AsType[*dispatcher.StopError](failure); ok {
		reason, m = stop.Reason, stop.Parts()
	} else if e.db.IsDenied(failure) {
		reason = ReasonDenied
		m = advice.Sayf("table %s cannot be changed at the sink: %s", name, Excerpt(failure.Error())).
			Next("let the agents' user create and own the table")
	}
	return &dispatcher.Gap{Reason: reason, Detail: m.Fit().String()}
}

// attempt runs do, and separates two kinds of errors. failure is permanent and concerns only the table. attempt has then
// rolled do back, if DDL is transactional, and the migration can go on. err is any other error, after which the barrier
// must be written again.
func (e *Event) attempt(ctx context.Context, do func() error) (failure, err error) {
	savepoint := func(verb string) error {
		if !e.transactional {
			return nil
		}
		return Exec(ctx, e.Tx, verb+"SAVEPOINT weir_attempt")
	}
	if err := savepoint(""); err != nil {
		return nil, err
	}
	failure = do()
	if failure != nil {
		_, rejected := errors.AsType[rejectedError](failure)
		if _, stop := errors.AsType[*dispatcher.StopError](failure); !rejected && !stop && !e.db.IsTableFailure(failure) {
			return nil, failure
		}
		if err := savepoint("ROLLBACK TO "); err != nil {
			return nil, err
		}
	}
	if err := savepoint("RELEASE "); err != nil {
		return nil, err
	}
	return failure, nil
}

// storeGap replaces a table's gaps. It takes the table's lock row, so that no concurrent claim can move the bounds at which
// the new gap is split.
func (e *Event) storeGap(ctx context.Context, u gapUpdate) error {
	gaps := e.db.gaps(e.Tx, e.Spec, u.source)
	if u.gap == nil {
		return gaps.replace(ctx, fsm.WholeTable())
	}
	if u.name != "" {
		if err := sqltoken.LockClaims(ctx, e.Tx, e.dialect, u.name); err != nil {
			return err
		}
	}
	return gaps.reopen(ctx, u.name, *u.gap)
}

func (e *Event) storeGaps(ctx context.Context) error {
	if len(e.updates) > 0 {
		if err := e.db.disableTimeouts(ctx, e.Tx); err != nil { // RetryLocks has shortened them
			return err
		}
	}
	for _, u := range e.updates {
		if err := e.storeGap(ctx, u); err != nil {
			return err
		}
	}
	return nil
}
