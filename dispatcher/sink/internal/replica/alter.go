package replica

import (
	"context"
	"fmt"
	"strings"

	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/dispatcher/schema"
)

// alter changes the layout of a replica. A table that is not there yet is made from its first rows, which have the new
// layout.
func (e *Event) alter(ctx context.Context, name string, actions []schema.Action) error {
	if err := e.db.checkSideEffects(ctx, e.Tx, name); err != nil {
		return err
	}
	for i := range actions {
		at, err := e.db.layout(ctx, e.Tx, name)
		if err != nil || at == nil {
			return err
		}
		if err := e.act(ctx, at, &actions[i]); err != nil {
			return err
		}
	}
	at, err := e.db.layout(ctx, e.Tx, name)
	if err != nil || at == nil {
		return err
	}
	return e.db.storeKey(ctx, e.Tx, name, at.key())
}

func (e *Event) act(ctx context.Context, at *Layout, a *schema.Action) error {
	_, rows, err := e.db.exists(ctx, e.Tx, at.Name)
	if err != nil {
		return err
	}
	switch a.Kind {
	case schema.ActionAddColumn:
		return e.addColumn(ctx, at, &a.Column, rows)
	case schema.ActionDropColumn:
		return e.dropColumn(ctx, at, a.Name)
	case schema.ActionRenameColumn:
		return e.renameColumn(ctx, at, a.Name, a.To)
	case schema.ActionAlterType:
		return e.alterType(ctx, at, a, rows)
	case schema.ActionSetKey:
		return e.setKey(ctx, at, a.Key)
	default:
		return fmt.Errorf("alter action of unknown kind %d", a.Kind)
	}
}

func (e *Event) addColumn(ctx context.Context, at *Layout, col *schema.Column, rows bool) error {
	have := at.Find(col.Name)
	switch {
	case have == nil:
		return e.db.Columns.Add(ctx, e, at, col, rows)
	case have.Name != col.Name && !e.Again: // an earlier run may have gone on to change the name's case
		return e.db.checkColumns(at.Name, []string{have.Name, col.Name})
	case !e.db.Keeps(have.Declared, col.Type):
		return Refuse("column %s is there and declared %s, which cannot hold values of type %s", have.Name, have.Declared, col.Type)
	default:
		return e.db.Columns.Note(ctx, e, at, have, col.Type)
	}
}

func (e *Event) dropColumn(ctx context.Context, at *Layout, name string) error {
	have := at.Find(name)
	if have == nil {
		return nil
	}
	return e.db.Columns.Drop(ctx, e, at, have)
}

func (e *Event) renameColumn(ctx context.Context, at *Layout, from, to string) error {
	have, taken := at.Find(from), at.Find(to)
	switch {
	case have == nil:
		return nil // it has its new name, or rows with it will say what it is
	case taken != nil && taken != have && e.Again:
		return nil // an earlier run made it, and rows of this one the old one
	case taken != nil && taken != have:
		return Refuse("column %s is there already", taken.Name)
	default:
		return e.db.Columns.Rename(ctx, e, at, have, to)
	}
}

func (e *Event) setKey(ctx context.Context, at *Layout, key []string) error {
	if at.hasKey(key) {
		return nil
	}
	missing := make([]string, len(key))
	for i, k := range key {
		if at.Find(k) == nil {
			return Refuse("column %s of the new primary key is not there", k)
		}
		missing[i] = e.db.Quote(k) + " IS NULL"
	}
	if err := e.needsOneSpan(ctx, at.Name); err != nil {
		return err
	}
	nulls := false
	query := "SELECT EXISTS (SELECT 1 FROM " + e.db.QuoteTable(at.Name) + " WHERE " + strings.Join(missing, " OR ") + ")"
	if err := e.Tx.QueryRowContext(ctx, query).Scan(&nulls); err != nil {
		return fmt.Errorf("look for rows without a key in table %s: %w", at.Name, err)
	}
	if nulls {
		return Refuse("table %s has rows without a value in the new primary key", at.Name)
	}
	return e.db.Columns.SetKey(ctx, e, at, key)
}

// needsOneSpan refuses what changes the keys of a table that is split: the keys by which it is would mean other rows.
func (e *Event) needsOneSpan(ctx context.Context, name string) error {
	spans, err := e.fences(ctx, name, "0 = 0")
	if err == nil && spans > 1 {
		return Refuse("it changes the primary key of table %s, which is split into %d spans by its keys; merge the spans, and try again", name, spans)
	}
	return err
}

func (e *Event) alterType(ctx context.Context, at *Layout, a *schema.Action, rows bool) error {
	have := at.Find(a.Column.Name)
	if have == nil || (have.Source == a.Column.Type && (!a.Using || e.Again)) {
		return nil
	}
	if at.InKey(have.Name) && keycode.ClassOf(have.From()) != keycode.ClassOf(a.Column.Type) {
		if err := e.needsOneSpan(ctx, at.Name); err != nil {
			return err
		}
	}
	return e.db.Columns.Retype(ctx, e, at, have, a, rows)
}
