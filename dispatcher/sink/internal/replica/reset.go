package replica

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/schema"
)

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

// edit calls do with the table's current layout, unless the table is missing. rows includes those of the table's children,
// because a change of a column reaches them too.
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

// tryEdit is edit for a change that the replica can do without.
func (e *Event) tryEdit(ctx context.Context, name string, do func(tbl *Layout, rows bool) error) error {
	_, err := e.attempt(ctx, func() error { return e.edit(ctx, name, do) })
	return err
}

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

// applyExact applies one action of a step. Any user of the source can forge a step, so it takes no SQL text from one.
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
			return e.relax(ctx, tbl, have)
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

func (e *Event) relax(ctx context.Context, tbl *Layout, have *Column) error {
	if !have.NotNull || have.Generated || tbl.InKey(have.Name) {
		return nil
	}
	return e.db.Columns.DropNotNull(ctx, e, tbl, have)
}

func (e *Event) retype(ctx context.Context, tbl *Layout, have *Column, to string, rows bool) error {
	return e.db.Columns.Retype(ctx, e, tbl, have, &schema.Action{Column: schema.Column{Name: have.Name, Type: to}}, rows)
}

// empty removes a table's rows. PostgreSQL does not truncate a table that a foreign key references.
func (e *Event) empty(ctx context.Context, tbl *Layout) error {
	table := " " + tbl.Only + e.db.QuoteTable(tbl.Name)
	failure, err := e.attempt(ctx, func() error { return Exec(ctx, e.Tx, e.db.Empty+table) })
	if failure != nil {
		return Exec(ctx, e.Tx, e.db.Delete+table)
	}
	return err
}

// followNames drops and renames columns where it can, so that the columns of the source are not mistaken for the user's.
func (e *Event) followNames(ctx context.Context, name string, actions []schema.Action) error {
	for i := range actions {
		if a := &actions[i]; a.Kind == schema.ActionDropColumn || a.Kind == schema.ActionRenameColumn {
			if err := e.tryEdit(ctx, name, func(tbl *Layout, rows bool) error { return e.applyExact(ctx, tbl, nil, a, rows) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// reset prepares a table for a copy. It alters the table in place and never drops it, because the table, or its indexes,
// grants and views, may be the user's.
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
	if s.Copy == schema.CopyMerge {
		return e.reconcileTree(ctx, want, s)
	}
	if err := e.empty(ctx, tbl); err != nil {
		return err
	}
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
	if err := e.followNames(ctx, want.Name, s.Actions); err != nil {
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
	case e.db.Declare(have.From()) != col.Declared, e.db.RecordsTypes && have.Source != "" && have.Source != col.Source:
		_, err := e.attempt(ctx, func() error { return e.retype(ctx, tbl, have, col.Source, false) })
		return err
	default:
		return nil
	}
}

// reconcileRest allows NULL wherever a replicated row can have it, stops generating the columns that the source does not
// generate, and drops the columns that are known to be an earlier replica's.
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
			err = e.edit(ctx, want.Name, func(tbl *Layout, _ bool) error { return e.relax(ctx, tbl, &have) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}
