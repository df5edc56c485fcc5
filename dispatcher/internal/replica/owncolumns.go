package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// A replica may have columns that only the sink has, whose values the user maintains. A swap replaces all rows, so it first saves those
// values with the old key, and then inserts each new row together with the values of the old row that had its key. A row that had none
// gets the columns' defaults.

// savedSuffix follows the name of the staging table.
const savedSuffix = "_own"

// savedColumns describes the table with the saved values. It is zero if the replica has no columns of its own.
type savedColumns struct {
	table    string
	key, own []string
}

// findOwnColumns sets c.saved to the replica itself, which has the values until its rows are deleted.
func (e *Event) findOwnColumns(ctx context.Context, c *stagedCopy) error {
	tbl, err := e.db.layout(ctx, e.Tx, c.name)
	if tbl == nil {
		return err
	}
	c.saved = savedColumns{}
	var own, filled []string
	for i := range tbl.Columns {
		have := &tbl.Columns[i]
		if c.want.Find(have.Name) == nil && !have.Generated && !tbl.InKey(have.Name) && (!e.db.RecordsTypes || have.Source == "") {
			own = append(own, have.Name)
			filled = append(filled, e.db.Quote(have.Name)+" IS NOT NULL")
		}
	}
	if len(own) == 0 {
		return nil
	}
	if len(tbl.Key) > 0 && !slices.ContainsFunc(tbl.Key, func(name string) bool { return c.want.Find(name) == nil }) {
		c.saved = savedColumns{table: c.name, key: tbl.Key, own: own}
		return nil
	}
	var hasValues bool
	query := "SELECT EXISTS (SELECT 1 FROM " + tbl.Only + e.db.QuoteTable(c.name) + " WHERE " + strings.Join(filled, " OR ") + ")"
	if err := e.Tx.QueryRowContext(ctx, query).Scan(&hasValues); err != nil || !hasValues {
		return err
	}
	return tbl.mismatch("its new rows lack the old key, so the values in its own columns (%s) cannot be kept",
		strings.Join(own, ", ")).
		Next("save them if you need them, and then empty the table at the sink")
}

// saveOwnColumns copies the values out of the replica.
func (e *Event) saveOwnColumns(ctx context.Context, c *stagedCopy) error {
	if err := e.findOwnColumns(ctx, c); err != nil || c.saved.table == "" {
		return err
	}
	c.saved.table = c.staging + savedSuffix
	return e.edit(ctx, c.name, func(tbl *Layout, _ bool) error {
		if err := e.db.Tables.Drop(ctx, e.Tx, c.saved.table); err != nil {
			return err
		}
		key := ""
		if e.db.Rebuilder != nil { // MySQL needs an index for the join, and may require a primary key
			key = " (PRIMARY KEY (" + e.db.List(c.saved.key) + "))"
		}
		return Exec(ctx, e.Tx, fmt.Sprintf("CREATE TABLE %s%s AS SELECT %s FROM %s%s", e.db.QuoteTable(c.saved.table), key,
			e.db.List(slices.Concat(c.saved.key, c.saved.own)), tbl.Only, e.db.QuoteTable(c.name)))
	})
}

// insertStatements returns the statements that fill a replica from its staging table, whose columns are given.
func (d *Database) insertStatements(tbl *Layout, c *stagedCopy, columns []Column) []string {
	names, values := make([]string, len(columns)), make([]string, len(columns))
	for i := range columns {
		names[i] = columns[i].Name
		values[i] = d.Rows.StagedValue(tbl, &columns[i], "n."+d.Quote(columns[i].Name))
	}
	staging := " FROM " + d.QuoteTable(c.staging) + " AS n"
	if c.saved.table == "" {
		return []string{d.Rows.InsertSelected(tbl, names, strings.Join(values, ", ")+staging)}
	}
	matches := strings.Join(convert(c.saved.key, func(name string) string {
		return d.Rows.SameKey("o."+d.Quote(name), "n."+d.Quote(name))
	}), " AND ")
	saved := d.QuoteTable(c.saved.table) + " AS o"
	ownValues := convert(c.saved.own, func(name string) string { return "o." + d.Quote(name) })
	return []string{
		d.Rows.InsertSelected(tbl, slices.Concat(names, c.saved.own),
			strings.Join(slices.Concat(values, ownValues), ", ")+staging+" JOIN "+saved+" ON "+matches),
		d.Rows.InsertSelected(tbl, names,
			strings.Join(values, ", ")+staging+" LEFT JOIN "+saved+" ON "+matches+" WHERE o."+d.Quote(c.saved.key[0])+" IS NULL"),
	}
}
