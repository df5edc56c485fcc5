package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// gapUpdate is a table's state after a migration. It is stored with the barrier's record, so that an interrupted attempt
// on a database without transactional DDL leaves the evidence of who owns the table.
type gapUpdate struct {
	source fsm.TableRef
	name   string          // of the replica; empty if the name is unusable
	gap    *dispatcher.Gap // covers the whole table; nil if the table is complete or gone
}

// target is one of a step's names at the sink.
type target struct {
	occupant
	source fsm.TableRef
	name   string
	// unusable, if set, is why the sink cannot use the name. The other fields are then unset, except for source.
	unusable *dispatcher.Gap
	// protected is set if the table may be changed only at the user's request.
	protected bool
}

// Migrating reports whether the event is a [schema.KindMigration]. Its type changes never change the text of a value.
func (e *Event) Migrating() bool { return e.DDL.Change.Kind == schema.KindMigration }

// migrate applies the steps. Drops and renames come first: the sink may be unable to tell a freed name from a new one.
func (e *Event) migrate(ctx context.Context) error {
	if !e.Spec.TrackCopies {
		return Reject("a migration needs SinkSpec.TrackCopies")
	}
	e.updates = nil // the attempt may be repeated
	var drops, renames, others []schema.Step
	for _, s := range e.DDL.Change.Steps {
		if !e.replicates(s.From) {
			if !e.replicates(s.To) {
				continue
			}
			s.From = fsm.TableRef{} // the table enters the changefeed here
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
	steps := slices.Concat(drops, renames, others)
	trees, err := e.prepareTrees(ctx, steps)
	if err != nil {
		return err
	}
	for i := range steps {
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

// resolve inspects a name. followed says that the changefeed replicated the table up to this barrier, so that without
// gaps the table is a replica even if the user loaded it.
func (e *Event) resolve(ctx context.Context, source fsm.TableRef, followed bool) (*target, error) {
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
	followed = followed && t.registration.source == source && len(t.gaps) == 0
	t.protected = t.claimedByOther || (t.foreign() && !followed) || (t.exists && hasReason(t.gaps, dispatcher.ReasonSinkHasRows))
	return t, nil
}

func (e *Event) applyStep(ctx context.Context, s *schema.Step) error {
	// After an earlier attempt or run, the table can be in any state between the barrier and the end of the log.
	reset := s.Copy != 0 || s.From == fsm.TableRef{} || e.resumed || e.Replayed
	var moved bool
	if s.From != s.To && s.From != (fsm.TableRef{}) {
		from, err := e.resolve(ctx, s.From, true)
		if err != nil {
			return err
		}
		moved, err = e.vacate(ctx, from, s)
		if err != nil || s.To == (fsm.TableRef{}) {
			return err
		}
		reset = reset || !moved || len(from.gaps) > 0
	}
	to, err := e.resolve(ctx, s.To, s.From == s.To)
	if err != nil {
		return err
	}
	if moved {
		to.protected, to.gaps = false, nil
	}
	gap, err := e.update(ctx, to, s, reset || len(to.gaps) > 0)
	e.updates = append(e.updates, gapUpdate{source: s.To, name: to.name, gap: gap})
	return err
}

// vacate renames or drops the replica of a table that loses its name, and reports whether the step's new name now has it.
// If the replica cannot move, the table is copied to its new name.
func (e *Event) vacate(ctx context.Context, from *target, s *schema.Step) (moved bool, err error) {
	update := gapUpdate{source: from.source, name: from.name}
	defer func() { e.updates = append(e.updates, update) }()
	if from.unusable != nil || from.claimedByOther {
		return false, nil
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
		if failure != nil { // a later table of the same name may replace it
			update.gap = new(outdatedGap(e.Spec.Changefeed, from.name, from.source))
			return false, nil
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
		// Tell a successor that the rows under the new name are the changefeed's.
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

// update gives a table its state after the step, and returns its gap.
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
	gap, err := e.updateTable(ctx, t.name, s, reset)
	switch {
	case err != nil:
		return nil, err
	case t.protected && gap.Reason != "": // the user's rows are still there
		hasRows.Detail += "; the last attempt failed: " + gap.Detail
		return &hasRows, nil
	}
	if (gap == nil || gap.Reason == "") && len(s.Table.Key) > 0 {
		return gap, e.db.storeKey(ctx, e.Tx, t.name, keyOf(&s.Table))
	}
	return gap, nil
}

// adopt records the key of a renamed or preloaded table, so that the table counts as a replica even if the step fails.
func (e *Event) adopt(ctx context.Context, name string) error {
	tbl, err := e.db.layout(ctx, e.Tx, name)
	if tbl == nil {
		return err
	}
	return e.db.storeKey(ctx, e.Tx, name, tbl.key())
}

// updateTable changes a replica, and returns its gap.
func (e *Event) updateTable(ctx context.Context, name string, s *schema.Step, reset bool) (*dispatcher.Gap, error) {
	if s.Reason != "" {
		return &dispatcher.Gap{Reason: s.Reason, Detail: s.Detail}, e.followNames(ctx, name, s.Actions)
	}
	run := func(apply func(context.Context, *Layout, *schema.Step) error) (failure, err error) {
		return e.attempt(ctx, func() error {
			if s.Truncate && len(s.Table.Columns) == 0 {
				return e.truncateOnly(ctx, name)
			}
			want, err := e.db.layoutOf(name, &s.Table)
			if err != nil {
				return err
			}
			return apply(ctx, want, s)
		})
	}
	if !reset {
		if failure, err := run(e.applyActions); failure == nil {
			return nil, err
		}
	}
	failure, err := run(e.reset)
	if failure == nil {
		return &dispatcher.Gap{}, err
	}
	return e.failureGap(name, s.To, failure), nil
}

// failureGap returns the gap that skips a table whose replica could not be changed.
func (e *Event) failureGap(name string, source fsm.TableRef, failure error) *dispatcher.Gap {
	reason, text := ReasonMismatch, fmt.Sprintf("table %s at the sink cannot get the source's definition: %s; "+
		"remove the cause at the sink, or drop the table there", name, Excerpt(failure.Error()))
	if stop, ok := errors.AsType[*dispatcher.StopError](failure); ok {
		reason, text = stop.Reason, stop.Text
	} else if e.db.IsDenied(failure) {
		reason, text = ReasonDenied, fmt.Sprintf("table %s at the sink: %s; let the agents' user create and own the table", name,
			Excerpt(failure.Error()))
	}
	return &dispatcher.Gap{Reason: reason, Detail: text + "; then run " + copyCommand(e.Spec.Changefeed, source)}
}

// attempt runs do. If do fails permanently, attempt undoes it as far as the database can, and returns that failure. err is
// any other error, after which the barrier must be retried.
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

// storeGap stores a table's state. The lock row excludes a claim that would move the bounds of the table's spans.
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
