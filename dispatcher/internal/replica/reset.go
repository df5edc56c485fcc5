package replica

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/schema"
)

// This file has the two ways in which a migration changes one replica; migration.go chooses between them.
//
// applyActions replays the source's changes one by one, and keeps the rows. It is strict: if the table is not exactly as an
// action expects, it fails.
//
// reset makes no assumption about the table. It empties it, compares it with the new definition, and alters whatever
// differs (reconcile). Dropping and creating the table would be simpler, but would lose the indexes, grants, views and
// extra columns that the user has added. A table with rows normally gets a staged copy instead (staging.go), whose swap
// reconciles it in the same way.

// applyActions applies a step that needs no copy. It rejects a table that is not as the step expects.
func (e *Event) applyActions(ctx context.Context, want *Layout, s *schema.Step) error {
	tbl, err := e.db.layout(ctx, e.Tx, want.Name)
	if err != nil {
		return err
	}
	if tbl == nil { // the changefeed began without a copy, and has written no row
		return e.db.create(ctx, e.Tx, want)
	}
	if s.Truncate || len(s.Actions) > 0 {
		if err := e.db.checkSideEffects(ctx, e.Tx, tbl.Name); err != nil {
			return err
		}
	}
	if s.Truncate {
		if err := e.empty(ctx, tbl); err != nil {
			return err
		}
	}
	for i := range s.Actions {
		err := e.edit(ctx, want.Name, func(tbl *Layout, rows bool) error { return e.applyExact(ctx, tbl, want, &s.Actions[i], rows) })
		if err != nil {
			return err
		}
	}
	return e.verify(ctx, want, &s.Table)
}

// truncateOnly applies a step that has no definition.
func (e *Event) truncateOnly(ctx context.Context, name string) error {
	if err := e.db.checkSideEffects(ctx, e.Tx, name); err != nil {
		return err
	}
	return e.edit(ctx, name, func(tbl *Layout, _ bool) error { return e.empty(ctx, tbl) })
}

// edit calls do with the table's current layout, and does nothing if the table is missing. rows says whether the table or
// one of its children has rows, because a change of a column applies to the children too.
func (e *Event) edit(ctx context.Context, name string, do func(tbl *Layout, rows bool) error) error {
	tbl, err := e.db.layout(ctx, e.Tx, name)
	if tbl == nil {
		return err
	}
	tree := *tbl
	tree.Only = ""
	rows, err := e.db.hasRows(ctx, e.Tx, &tree)
	if err != nil {
		return err
	}
	return do(tbl, rows)
}

// tryEdit is like edit, but ignores a permanent failure. It is for changes without which the replica is still correct.
func (e *Event) tryEdit(ctx context.Context, name string, do func(tbl *Layout, rows bool) error) error {
	_, err := e.attempt(ctx, func() error { return e.edit(ctx, name, do) })
	return err
}

// verify rejects a table that cannot store the rows of the source's definition unchanged.
func (e *Event) verify(ctx context.Context, want *Layout, source *schema.Table) error {
	return e.edit(ctx, want.Name, func(tbl *Layout, _ bool) error {
		sorted := *want
		if tbl.hasKeyColumns(want.Key) {
			sorted.Key = tbl.Key
		}
		if why := tbl.incompatibility(&sorted); why != "" {
			return Reject("%s", why)
		}
		return e.db.checkDefinition(ctx, e.Tx, tbl, source)
	})
}

// applyExact applies one action of a step, or rejects it if the table is not as the source's was. It never puts SQL text
// from the step into a statement, only quoted names and values, because with the event triggers of release 0.2.0 any role
// at the source can forge a step.
func (e *Event) applyExact(ctx context.Context, tbl, want *Layout, a *schema.Action, rows bool) error {
	have, col := tbl.Find(a.Name), a.Column
	switch a.Kind {
	case schema.ActionDropColumn:
		if have != nil && len(tbl.Columns) > 1 {
			return e.db.Columns.Drop(ctx, e, tbl, have)
		}
	case schema.ActionRenameColumn:
		if taken := tbl.Find(a.To); have != nil && (taken == nil || taken == have) && e.db.BadName(a.To) == "" {
			return e.db.Columns.Rename(ctx, e, tbl, have, a.To)
		}
	case schema.ActionDropNotNull:
		if have != nil {
			return e.allowNull(ctx, tbl, have)
		}
	case schema.ActionAlterType:
		have = tbl.Find(col.Name)
		if have != nil {
			return e.retype(ctx, tbl, have, col.Type, rows)
		}
	case schema.ActionAddColumn:
		if tbl.Find(col.Name) == nil && want.Find(col.Name) != nil && isExact(col.Default) {
			return e.db.Columns.Add(ctx, e, tbl, &col, rows)
		}
	case schema.ActionSetKey: // the rows need a copy
	}
	return Reject("the table does not have the layout that the source had")
}

func isExact(l *schema.Literal) bool {
	return l == nil || l.Kind == schema.LiteralNull || (l.Kind == schema.LiteralPrinted && !strings.ContainsRune(l.Text, 0))
}

func (e *Event) allowNull(ctx context.Context, tbl *Layout, have *Column) error {
	if !have.NotNull || have.Generated || tbl.InKey(have.Name) {
		return nil
	}
	return e.db.Columns.DropNotNull(ctx, e, tbl, have)
}

func (e *Event) retype(ctx context.Context, tbl *Layout, have *Column, to string, rows bool) error {
	return e.db.Columns.Retype(ctx, e, tbl, have, &schema.Action{Column: schema.Column{Name: have.Name, Type: to}}, rows)
}

// empty removes a table's rows. It falls back to DELETE, because PostgreSQL refuses to truncate a table that a foreign key
// references.
func (e *Event) empty(ctx context.Context, tbl *Layout) error {
	table := " " + tbl.Only + e.db.QuoteTable(tbl.Name)
	failure, err := e.attempt(ctx, func() error { return Exec(ctx, e.Tx, e.db.Empty+table) })
	if failure != nil {
		return Exec(ctx, e.Tx, e.db.Delete+table)
	}
	return err
}

// applyDropsAndRenames applies those of a step's actions that drop or rename columns, as far as it can. It is used when the
// table is reset or skipped. A column that kept its old name would later be taken for one that the user has added, and
// would stay forever.
func (e *Event) applyDropsAndRenames(ctx context.Context, name string, actions []schema.Action) error {
	for i := range actions {
		if a := &actions[i]; a.Kind == schema.ActionDropColumn || a.Kind == schema.ActionRenameColumn {
			if err := e.tryEdit(ctx, name, func(tbl *Layout, rows bool) error { return e.applyExact(ctx, tbl, nil, a, rows) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// reset prepares a table for a copy. It empties the table, unless the step merges, and alters it to the step's definition.
func (e *Event) reset(ctx context.Context, want *Layout, s *schema.Step) error {
	tbl, err := e.db.layout(ctx, e.Tx, want.Name)
	if err != nil {
		return err
	}
	if tbl == nil {
		return e.db.create(ctx, e.Tx, want)
	}
	if err := e.db.checkSideEffects(ctx, e.Tx, tbl.Name); err != nil {
		return err
	}
	if s.Copy != schema.CopyMerge {
		if err := e.empty(ctx, tbl); err != nil {
			return err
		}
	}
	if err := e.db.buildKey(ctx, e.Tx, tbl); err != nil {
		return err
	}
	if s.Copy == schema.CopyMerge {
		return e.reconcileTree(ctx, want, s)
	}
	return e.reconcileEmpty(ctx, want, s)
}

// reconcileEmpty alters a table whose rows need not be kept. If that fails, it drops the foreign keys between this table and
// other replicas, and tries once more.
func (e *Event) reconcileEmpty(ctx context.Context, want *Layout, s *schema.Step) error {
	failure, err := e.attempt(ctx, func() error { return e.reconcileTree(ctx, want, s) })
	if failure == nil || e.db.DropForeignKeys == nil {
		return cmp.Or(failure, err)
	}
	if err := e.dropForeignKeys(ctx, want.Name); err != nil {
		return err
	}
	return e.reconcileTree(ctx, want, s)
}

// reconcile alters a table until it can store rows of the wanted layout.
func (e *Event) reconcile(ctx context.Context, want *Layout, s *schema.Step) error {
	if err := e.applyDropsAndRenames(ctx, want.Name, s.Actions); err != nil {
		return err
	}
	for i := range want.Columns {
		col := &want.Columns[i]
		if err := e.edit(ctx, want.Name, func(tbl *Layout, rows bool) error { return e.reconcileColumn(ctx, tbl, col, rows) }); err != nil {
			return err
		}
	}
	err := e.edit(ctx, want.Name, func(tbl *Layout, _ bool) error {
		if tbl.hasKeyColumns(want.Key) {
			return nil
		}
		return e.db.Columns.SetKey(ctx, e, tbl, want.Key)
	})
	if err == nil {
		err = e.reconcileRest(ctx, want, s)
	}
	if err != nil {
		return err
	}
	return e.verify(ctx, want, &s.Table)
}

func (e *Event) reconcileColumn(ctx context.Context, tbl *Layout, col *Column, rows bool) error {
	have := tbl.Find(col.Name)
	switch {
	case have == nil:
		return e.db.Columns.Add(ctx, e, tbl, &schema.Column{Name: col.Name, Type: col.Source}, rows)
	case rows: // a conversion could change the rows that a merge keeps
		return nil
	case !e.db.IsLossless(have.Declared, col.Source):
		return e.retype(ctx, tbl, have, col.Source, false)
	case e.db.hasOtherType(have, col):
		_, err := e.attempt(ctx, func() error { return e.retype(ctx, tbl, have, col.Source, false) })
		return err
	default:
		return nil
	}
}

func (d *Database) hasOtherType(have, want *Column) bool {
	return d.Declare(have.From()) != want.Declared || (d.RecordsTypes && have.Source != "" && have.Source != want.Source)
}

// differsFrom reports whether reconcile would add a column, or change a type or the key.
func (l *Layout) differsFrom(want *Layout) bool {
	return !l.hasKeyColumns(want.Key) || slices.ContainsFunc(want.Columns, func(col Column) bool {
		have := l.Find(col.Name)
		return have == nil || !l.db.IsLossless(have.Declared, col.Source) || l.db.hasOtherType(have, &col)
	})
}

// reconcileRest handles the remaining differences between a table's columns and the source's. It drops a column that the
// source lacks if it is known to have been replicated, and so is not the user's. It turns a generated column into an
// ordinary one if the source's is ordinary. And it allows NULL wherever a replicated row can have it.
func (e *Event) reconcileRest(ctx context.Context, want *Layout, s *schema.Step) error {
	tbl, err := e.db.layout(ctx, e.Tx, want.Name)
	if tbl == nil {
		return err
	}
	for _, have := range tbl.Columns {
		at := slices.IndexFunc(s.Table.Columns, func(c schema.Column) bool { return e.db.SameName(c.Name, have.Name) })
		switch {
		case at < 0 && e.db.RecordsTypes && have.Source != "" && s.Copy != schema.CopyMerge:
			err = e.tryEdit(ctx, want.Name, func(tbl *Layout, _ bool) error { return e.db.Columns.Drop(ctx, e, tbl, &have) })
		case at >= 0 && have.Generated && !s.Table.Columns[at].Generated && e.db.DropExpression != nil:
			err = e.db.DropExpression(ctx, e.Tx, want.Name, have.Name)
		case at < 0 && have.Required, at >= 0 && have.NotNull && !s.Table.Columns[at].NotNull:
			err = e.edit(ctx, want.Name, func(tbl *Layout, _ bool) error { return e.allowNull(ctx, tbl, &have) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}
