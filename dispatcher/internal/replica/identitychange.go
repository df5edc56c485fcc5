package replica

import (
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// A barrier changes the traits of the tables that it alters, and must not hide a change by someone else behind its own (identity.go). It
// therefore reads the traits first. With transactional DDL, its lock on each table then keeps everyone else out until the commit. Without,
// it cannot hold a lock, and checks afterwards that the table has changed no more than its own statements explain.

// sighting is a table as a barrier has found it.
type sighting struct {
	Traits
	rows bool
}

// replicaBefore is a replica before a barrier.
type replicaBefore struct {
	sighting
	// identity has the doubt that the traits cause.
	identity identity
	// staging is nil unless the identity has a staging table, and that exists.
	staging *sighting
}

// sight locks a table against DDL, if the barrier is a transaction, and then reads its traits.
func (e *Event) sight(ctx context.Context, tbl *Layout) (s sighting, err error) {
	s.rows, err = e.db.hasRows(ctx, e.Tx, tbl)
	if err != nil {
		return s, err
	}
	traits, err := e.db.traits(ctx, e.Tx, tbl.Name)
	if err == nil {
		s.Traits = *traits
	}
	return s, err
}

// identitySteps describes the barrier as steps, even if it is from wal2json.
func (e *Event) identitySteps() []schema.Step {
	c := &e.DDL.Change
	if e.Migrating() {
		return c.Steps
	}
	return convert(c.Tables, func(table fsm.TableRef) schema.Step {
		s := schema.Step{From: table, To: table, Actions: c.Actions, Truncate: c.Kind == schema.KindTruncate}
		if c.Kind == schema.KindRename {
			s.To = c.To
		}
		return s
	})
}

// readIdentities runs before the barrier changes anything.
func (e *Event) readIdentities(ctx context.Context) error {
	e.before = map[fsm.TableRef]*replicaBefore{}
	for _, s := range e.identitySteps() {
		name := e.db.nameOf(s.From)
		if name == "" || s.To == (fsm.TableRef{}) || (e.Migrating() && !e.DDL.Change.Selected && !e.replicates(s.From)) {
			continue
		}
		registered, err := e.db.registered(ctx, e.Tx, name)
		if err == nil && registered.source == s.From && len(registered.key) > 0 {
			e.before[s.From], err = e.readIdentity(ctx, name, registered)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (e *Event) readIdentity(ctx context.Context, name string, registered registration) (*replicaBefore, error) {
	before := &replicaBefore{}
	if !registered.identity.isRecorded() {
		return before, nil
	}
	tbl, err := e.db.layout(ctx, e.Tx, name)
	if tbl != nil {
		before.sighting, err = e.sight(ctx, tbl)
	}
	before.identity = registered.identity.observe(&before.Traits)
	if err != nil || before.identity.Staging == "" {
		return before, err
	}
	staging, err := e.db.gaps(e.Tx, e.Spec, registered.source).staging(ctx, name)
	if staging != nil {
		before.staging = &sighting{}
		*before.staging, err = e.sight(ctx, staging)
	}
	return before, err
}

// recordIdentities runs in the transaction that records the barrier.
func (e *Event) recordIdentities(ctx context.Context) error {
	updates := make(map[fsm.TableRef]*gapUpdate, len(e.updates))
	for i := range e.updates {
		updates[e.updates[i].source] = &e.updates[i]
	}
	for _, s := range e.identitySteps() {
		update := updates[s.To]
		if !e.Migrating() {
			name, ours, err := e.replica(ctx, s.To)
			if err != nil {
				return err
			}
			if ours {
				update = &gapUpdate{source: s.To, name: name}
			}
		}
		if update == nil || update.name == "" || isSkipped(update.gap) { // a skipped table gets its identity with its next copy
			continue
		}
		if err := e.recordIdentity(ctx, &s, update); err != nil {
			return err
		}
	}
	return nil
}

func (e *Event) recordIdentity(ctx context.Context, s *schema.Step, update *gapUpdate) error {
	registered, err := e.db.registered(ctx, e.Tx, update.name)
	if err != nil || len(registered.key) == 0 {
		return err
	}
	now, err := e.db.traits(ctx, e.Tx, update.name)
	if err != nil {
		return err
	}
	id, err := e.identityAfter(ctx, s, update, now)
	if err != nil {
		return err
	}
	if err := e.db.reserveTraits(ctx, e.Tx); err != nil {
		return err
	}
	registered.identity = id
	return e.db.storeRegistration(ctx, e.Tx, update.name, registered)
}

// identityAfter returns the identity of a replica that has the traits now after a step.
func (e *Event) identityAfter(ctx context.Context, s *schema.Step, update *gapUpdate, now *Traits) (id identity, err error) {
	before, explained := e.before[s.From], true
	id.Traits, id.AlteredAt, id.RewrittenAt = now.hashes(), e.DDL.Key.Position.TS, e.DDL.Key.Position.TS
	id.Server = serverAfter(s, update, before, now.Server)
	id.ConfirmedAt = e.DDL.Key.Position.TS
	if keepsRows := before != nil && update.gap == nil && !s.Truncate; keepsRows {
		id.ConfirmedAt = before.identity.ConfirmedAt
	}
	switch {
	case update.isStaged():
		id.Staging, err = e.stagingTraits(ctx, update)
	case update.gap != nil: // a copy begins
		id.Merged = s.Copy == schema.CopyMerge
	case before == nil, s.Truncate: // none of the rows is older than this barrier
	case !before.identity.isRecorded(): // a reconciliation decides whether to accept it
		return identity{}, nil
	case before.staging != nil: // its rows have replaced the replica's
		id.Doubt = before.identity.stagingDoubt(&before.staging.Traits)
		explained, err = e.keptRows(ctx, update.name, before.staging)
	default:
		id.Doubt, id.Merged, id.Inherited = before.identity.Doubt, before.identity.Merged, before.identity.Inherited
		if !slices.ContainsFunc(s.Actions, func(a schema.Action) bool { return a.Kind == schema.ActionAlterType }) {
			id.RewrittenAt = before.identity.RewrittenAt
		}
		explained, err = e.keptRows(ctx, update.name, &before.sighting)
		explained = explained && (e.transactional || explainsTraits(s, &before.Traits, now))
	}
	if !explained {
		id = id.doubted(now)
	}
	return id, err
}

// serverAfter returns a replica's record of the server after a step. before is nil if Weir has not written the table.
func serverAfter(s *schema.Step, update *gapUpdate, before *replicaBefore, now ServerState) serverRecord {
	switch {
	case before == nil && (update.isStaged() || s.Copy == schema.CopyMerge): // someone else has filled it
		return serverRecord{ChangedAt: now.LSN}.renewed(now)
	case before == nil:
		return serverRecord{}.renewed(now)
	case update.gap != nil, s.Truncate:
		return before.identity.Server.renewed(now)
	default:
		return before.identity.Server
	}
}

func (e *Event) stagingTraits(ctx context.Context, update *gapUpdate) (string, error) {
	staging, err := e.db.gaps(e.Tx, e.Spec, update.source).staging(ctx, update.name)
	if staging == nil {
		return "", err
	}
	traits, err := e.db.traits(ctx, e.Tx, staging.Name)
	if err != nil {
		return "", err
	}
	return traits.hashes(), nil
}

// keptRows reports false if a table has been emptied during the barrier, at which none of its spans writes.
func (e *Event) keptRows(ctx context.Context, name string, origin *sighting) (bool, error) {
	if e.transactional || !origin.rows {
		return true, nil
	}
	_, rows, err := e.db.exists(ctx, e.Tx, name)
	return rows, err
}

// explainsTraits reports whether a step can have caused a change of traits at MySQL. There, the definition has a trait for each column,
// and one that any ALTER TABLE changes.
func explainsTraits(s *schema.Step, before, now *Traits) bool {
	if slices.ContainsFunc(s.Actions, mayRebuild) {
		return true
	}
	changeable := 0
	if len(s.Actions) > 0 || s.From != s.To {
		changeable++
	}
	for i := range s.Actions {
		if s.Actions[i].Kind != schema.ActionAddColumn {
			changeable++
		}
	}
	return countMissing(before.Storage, now.Storage) == 0 && countMissing(before.Definition, now.Definition) <= changeable
}

func mayRebuild(a schema.Action) bool {
	return a.Kind != schema.ActionRenameColumn && a.Kind != schema.ActionDropColumn && (a.Kind != schema.ActionAddColumn || a.Column.Default != nil)
}
