package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
)

// adoptDefinition checks an existing table against the source's definition, and attaches it if it is a partition. It alters
// no columns. It also runs outside barriers, when the writers of the table's other spans are not waiting.
func (d *Database) adoptDefinition(ctx context.Context, tx sqltoken.Tx, name string, source *schema.Table) error {
	tbl, err := d.layout(ctx, tx, name)
	if tbl == nil {
		return err
	}
	attached, err := d.attach(ctx, tx, name, source)
	if attached && err == nil {
		tbl, err = d.layout(ctx, tx, name)
	}
	if err == nil {
		err = d.checkDefinition(ctx, tx, tbl, source)
	}
	if _, rejected := errors.AsType[rejectedError](err); rejected || d.IsTableFailure(err) {
		return (&Layout{Name: name}).mismatch("it cannot be attached to its parent (%s)", Excerpt(err.Error())).
			Next("remove the cause at the sink, or create a view with the parent's name to keep the partitions as separate tables")
	}
	return err
}

// checkDefinition rejects a table that would accept the source's rows without an error, but store different ones.
// Layout.checkChange compares each row with the columns' types. This function covers what a row does not show: generated
// columns, collations and currencies.
func (d *Database) checkDefinition(ctx context.Context, tx sqltoken.Tx, tbl *Layout, source *schema.Table) error {
	for i := range source.Columns {
		col := &source.Columns[i]
		have := tbl.Find(col.Name)
		switch {
		case have == nil:
		case have.Generated && !col.Generated:
			return tbl.mismatch("column %s is generated, but the source's is not", have.Name).Next("make it an ordinary column")
		case have.Nondeterministic && tbl.InKey(have.Name) && isExactText(col):
			return tbl.mismatch("key column %s has a nondeterministic collation, which would merge rows that the source keeps apart",
				have.Name).
				Next("give it one that compares exactly")
		}
	}
	if err := d.checkMoneyAsText(ctx, tx, tbl, source); err != nil {
		return err
	}
	return d.checkExpressions(ctx, tx, tbl, source)
}

// isExactText reports whether a source column can hold strings that differ only in case, accents or trailing spaces. Values of other
// types, such as uuid or citext, have one spelling or already ignore those differences.
func isExactText(col *schema.Column) bool {
	name, structure := pgtype.Split(col.Type)
	stored := cmp.Or(structure, name)
	return !col.Nondeterministic && (strings.HasPrefix(stored, "text") || strings.HasPrefix(stored, "character") || stored == pgtype.Enum)
}

// checkExpressions compares the expressions of generated columns, if the definition has their text and the sink is
// PostgreSQL too.
func (d *Database) checkExpressions(ctx context.Context, tx sqltoken.Tx, tbl *Layout, source *schema.Table) error {
	if d.Expressions == nil || !slices.ContainsFunc(tbl.Columns, func(c Column) bool { return c.Generated }) {
		return nil
	}
	expressions, err := d.Expressions(ctx, tx, tbl.Name)
	if err != nil {
		return fmt.Errorf("read the generated columns of table %s: %w", tbl.Name, err)
	}
	for i := range source.Columns {
		col := &source.Columns[i]
		if have, generated := expressions[col.Name]; generated && col.Expression != "" && have != col.Expression {
			return tbl.mismatch("column %s is generated as %s, but at the source as %s", col.Name, Excerpt(have), Excerpt(col.Expression)).
				Next("give it the same expression, or let it receive the source's values: ALTER TABLE %s ALTER COLUMN %s DROP "+
					"EXPRESSION", d.QuoteTable(tbl.Name), d.Quote(col.Name))
		}
	}
	return nil
}
