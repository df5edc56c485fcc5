package sqlite

import (
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/cast"
	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/dispatcher/schema"
)

// columns implements [replica.Columns].
type columns struct{}

// Add implements [replica.Columns]. The column is never NOT NULL.
func (columns) Add(ctx context.Context, e *replica.Event, tbl *replica.Layout, col *schema.Column, rows bool) error {
	// The table keeps this text. The comment tells the column from one that someone adds in its place; see traits.go.
	definition := quote(col.Name) + " /* replicated */ " + declaredType(col.Type)
	if err := replica.Exec(ctx, e.Tx, "ALTER TABLE "+quote(tbl.Name)+" ADD COLUMN "+definition); err != nil {
		return err
	}
	if err := recordType(ctx, e.Tx, tbl.Name, col.Name, col.Type); err != nil || !rows {
		return err
	}
	base := *col
	base.Type = pgtype.Stored(col.Type)
	value, err := cast.Fill(base)
	if err != nil {
		return replica.Reject("%s", err)
	}
	if value.Kind == dispatcher.KindNull {
		return nil
	}
	stored, err := bind(dispatcher.Column{Name: col.Name, Type: base.Type, Value: value})
	if err != nil {
		return err
	}
	return replica.Exec(ctx, e.Tx, "UPDATE "+quote(tbl.Name)+" SET "+quote(col.Name)+" = ?", stored)
}

// RecordType implements [replica.Columns].
func (columns) RecordType(ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column, source string) error {
	return recordType(ctx, e.Tx, tbl.Name, have.Name, source)
}

// Drop implements [replica.Columns].
func (columns) Drop(ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column) error {
	switch {
	case len(tbl.Columns) == 1:
		return replica.Reject("SQLite does not support tables without columns, and %s is the last one", have.Name)
	case tbl.InKey(have.Name):
		next := tbl.Without(have.Name)
		next.Key = nil
		if err := (rebuilder{e.Tx}).run(ctx, tbl, &next, nil); err != nil {
			return err
		}
	default:
		if err := replica.Exec(ctx, e.Tx, "ALTER TABLE "+quote(tbl.Name)+" DROP COLUMN "+quote(have.Name)); err != nil {
			return err
		}
	}
	return replica.Exec(ctx, e.Tx, "DELETE FROM "+columnsTable+" WHERE table_name = ? AND name = ?", tbl.Name, have.Name)
}

// Rename implements [replica.Columns].
func (columns) Rename(ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column, to string) error {
	if err := replica.Exec(ctx, e.Tx, "ALTER TABLE "+quote(tbl.Name)+" RENAME COLUMN "+quote(have.Name)+" TO "+quote(to)); err != nil {
		return err
	}
	return replica.Exec(ctx, e.Tx, "UPDATE "+columnsTable+" SET name = ? WHERE table_name = ? AND name = ?", to, tbl.Name, have.Name)
}

// DropNotNull implements [replica.Columns].
func (columns) DropNotNull(ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column) error {
	return replica.Exec(ctx, e.Tx, "ALTER TABLE "+quote(tbl.Name)+" ALTER COLUMN "+quote(have.Name)+" DROP NOT NULL")
}

// SetKey implements [replica.Columns].
func (columns) SetKey(ctx context.Context, e *replica.Event, tbl *replica.Layout, key []string) error {
	next := *tbl
	next.Key = key
	return rebuilder{e.Tx}.run(ctx, tbl, &next, nil)
}

// Retype implements [replica.Columns]. It rebuilds the table if the values' text or the column's affinity must change.
func (columns) Retype(
	ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column, a *schema.Action, rows bool,
) (err error) {
	change := conversion{column: have.Name, from: have.From(), to: a.Column.Type}
	if rows && (!e.Migrating() || keycode.ClassOf(change.from) != keycode.ClassOf(change.to)) {
		if a.Using {
			return replica.Reject("it computes new values of column %s by an expression, and the log does not carry them", have.Name)
		}
		change.convert, err = cast.Between(change.from, change.to)
		if err != nil {
			return replica.Reject("%s", err)
		}
	}
	if err := recordType(ctx, e.Tx, tbl.Name, have.Name, change.to); err != nil {
		return err
	}
	next := *tbl
	next.Columns = slices.Clone(tbl.Columns)
	into := next.Find(have.Name)
	into.Source = change.to
	if !canStore(have.Declared, change.to) {
		into.Declared = declaredType(change.to)
	}
	if change.convert == nil && into.Declared == have.Declared {
		return nil
	}
	return rebuilder{e.Tx}.run(ctx, tbl, &next, &change)
}
