package replica

import (
	"context"
	"fmt"
	"strings"

	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/dispatcher/schema"
)

// alter applies ALTER TABLE actions to a replica. A missing table is skipped: it will be created from its first rows, which
// have the new layout.
func (e *Event) alter(ctx context.Context, name string, actions []schema.Action) error {
	if err := e.db.checkSideEffects(ctx, e.Tx, name); err != nil {
		return err
	}
	for i := range actions {
		tbl, err := e.db.layout(ctx, e.Tx, name)
		if err != nil || tbl == nil {
			return err
		}
		if err := e.applyAction(ctx, tbl, &actions[i]); err != nil {
			return err
		}
	}
	tbl, err := e.db.layout(ctx, e.Tx, name)
	if err != nil || tbl == nil {
		return err
	}
	return e.db.storeKey(ctx, e.Tx, name, tbl.key())
}

func (e *Event) applyAction(ctx context.Context, tbl *Layout, a *schema.Action) error {
	_, rows, err := e.db.exists(ctx, e.Tx, tbl.Name)
	if err != nil {
		return err
	}
	switch a.Kind {
	case schema.ActionAddColumn:
		return e.addColumn(ctx, tbl, &a.Column, rows)
	case schema.ActionDropColumn:
		return e.dropColumn(ctx, tbl, a.Name)
	case schema.ActionRenameColumn:
		return e.renameColumn(ctx, tbl, a.Name, a.To)
	case schema.ActionAlterType:
		return e.alterType(ctx, tbl, a, rows)
	case schema.ActionSetKey:
		return e.setKey(ctx, tbl, a.Key)
	case schema.ActionDropNotNull: // only migrations have it
	}
	return fmt.Errorf("alter action of unknown kind %d", a.Kind)
}

func (e *Event) addColumn(ctx context.Context, tbl *Layout, col *schema.Column, rows bool) error {
	have := tbl.Find(col.Name)
	switch {
	case have == nil:
		return e.db.Columns.Add(ctx, e, tbl, col, rows)
	// The names differ only in case. That is a collision, unless an earlier run has applied a later rename.
	case have.Name != col.Name && !e.Replayed:
		return e.db.checkColumns(tbl.Name, []string{have.Name, col.Name})
	case !e.db.IsLossless(have.Declared, col.Type):
		return Reject("column %s already exists as %s, which cannot store values of type %s", have.Name, have.Declared, col.Type)
	default:
		return e.db.Columns.RecordType(ctx, e, tbl, have, col.Type)
	}
}

func (e *Event) dropColumn(ctx context.Context, tbl *Layout, name string) error {
	have := tbl.Find(name)
	if have == nil {
		return nil
	}
	return e.db.Columns.Drop(ctx, e, tbl, have)
}

func (e *Event) renameColumn(ctx context.Context, tbl *Layout, from, to string) error {
	have, taken := tbl.Find(from), tbl.Find(to)
	switch {
	case have == nil:
		return nil // already renamed, or later rows will define the column
	case taken != nil && taken != have && e.Replayed:
		return nil // an earlier run renamed it, and this run recreated the old column
	case taken != nil && taken != have:
		return Reject("column %s already exists", taken.Name)
	default:
		return e.db.Columns.Rename(ctx, e, tbl, have, to)
	}
}

func (e *Event) setKey(ctx context.Context, tbl *Layout, key []string) error {
	if tbl.hasKey(key) {
		return nil
	}
	missing := make([]string, len(key))
	for i, k := range key {
		if tbl.Find(k) == nil {
			return Reject("column %s of the new primary key does not exist", k)
		}
		missing[i] = e.db.Quote(k) + " IS NULL"
	}
	if err := e.checkSingleSpan(ctx, tbl.Name); err != nil {
		return err
	}
	nulls := false
	query := "SELECT EXISTS (SELECT 1 FROM " + e.db.QuoteTable(tbl.Name) + " WHERE " + strings.Join(missing, " OR ") + ")"
	if err := e.Tx.QueryRowContext(ctx, query).Scan(&nulls); err != nil {
		return fmt.Errorf("look for rows without a key in table %s: %w", tbl.Name, err)
	}
	if nulls {
		return Reject("table %s has NULL values in the new primary key", tbl.Name)
	}
	return e.db.Columns.SetKey(ctx, e, tbl, key)
}

// checkSingleSpan rejects a primary key change on a split table, because the span boundaries would then select different
// rows.
func (e *Event) checkSingleSpan(ctx context.Context, name string) error {
	spans, err := e.countFenceRows(ctx, name, "0 = 0")
	if err == nil && spans > 1 {
		return Reject("it changes the primary key of table %s, which is split into %d spans", name, spans).
			Next("merge the spans and retry")
	}
	return err
}

func (e *Event) alterType(ctx context.Context, tbl *Layout, a *schema.Action, rows bool) error {
	have := tbl.Find(a.Column.Name)
	if have == nil || (have.Source == a.Column.Type && (!a.Using || e.Replayed)) {
		return nil
	}
	if tbl.InKey(have.Name) && keycode.ClassOf(have.From()) != keycode.ClassOf(a.Column.Type) {
		if err := e.checkSingleSpan(ctx, tbl.Name); err != nil {
			return err
		}
	}
	return e.db.Columns.Retype(ctx, e, tbl, have, a, rows)
}
