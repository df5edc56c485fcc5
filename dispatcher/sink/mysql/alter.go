package mysql

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/cast"
	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/schema"
)

// columns implements [replica.Columns]. Each method uses either one atomic statement or steps that are safe to retry.
type columns struct {
	server *server
	db     *replica.Database
}

func alterTable(ctx context.Context, e *replica.Event, tbl *replica.Layout, actions ...string) error {
	return replica.Exec(ctx, e.Tx, "ALTER TABLE "+quote(tbl.Name)+" "+strings.Join(actions, ", "))
}

// definition returns a column definition for ALTER TABLE. It has no default, and is nullable unless it is in the key.
func definition(c *replica.Column, declared string, inKey bool) string {
	null := " NULL"
	if inKey {
		null = " NOT NULL"
	}
	return quote(c.Name) + " " + declared + null + typeComment(c.From())
}

// Add implements [replica.Columns].
func (c columns) Add(ctx context.Context, e *replica.Event, tbl *replica.Layout, col *schema.Column, rows bool) error {
	added := &replica.Column{Name: col.Name, Source: col.Type}
	plain := definition(added, columnType(tbl, added), false)
	if !rows {
		return alterTable(ctx, e, tbl, "ADD COLUMN "+plain)
	}
	base := *col
	base.Type = pgtype.Stored(col.Type)
	value, err := cast.Fill(base)
	if err != nil {
		return replica.Reject("%s", err)
	}
	if value.Kind == dispatcher.KindNull {
		return alterTable(ctx, e, tbl, "ADD COLUMN "+plain)
	}
	stored, err := bind(&dispatcher.Column{Name: col.Name, Type: base.Type, Value: value}, tbl)
	if err != nil {
		return err
	}
	if err := alterTable(ctx, e, tbl, "ADD COLUMN "+plain+" DEFAULT ("+literal(stored)+")"); err != nil {
		return err
	}
	return alterTable(ctx, e, tbl, "MODIFY COLUMN "+plain) // drop the default: replicated rows carry their own values
}

// literal formats a bound value as a SQL literal.
func literal(v any) string {
	switch v := v.(type) {
	case bool:
		return map[bool]string{true: "1", false: "0"}[v]
	case []byte:
		return "x'" + hex.EncodeToString(v) + "'"
	default:
		return "'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(fmt.Sprint(v)) + "'"
	}
}

// RecordType implements [replica.Columns].
func (c columns) RecordType(ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column, source string) error {
	annotated := *have
	annotated.Source = source
	return alterTable(ctx, e, tbl, "MODIFY COLUMN "+definition(&annotated, have.Declared, tbl.InKey(have.Name)))
}

// Drop implements [replica.Columns]. Dropping a key column makes the remaining key columns nullable.
func (c columns) Drop(ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column) error {
	actions := []string{"DROP COLUMN " + quote(have.Name)}
	if tbl.InKey(have.Name) {
		actions = append([]string{"DROP PRIMARY KEY"}, append(actions, demoteKeyColumns(tbl, []string{have.Name})...)...)
	}
	return alterTable(ctx, e, tbl, actions...)
}

// demoteKeyColumns returns the actions that redefine the key columns, apart from except, as ordinary nullable columns.
func demoteKeyColumns(tbl *replica.Layout, except []string) []string {
	var actions []string
	for _, k := range tbl.Key {
		if !slices.Contains(except, k) {
			col := tbl.Find(k)
			actions = append(actions, "MODIFY COLUMN "+definition(col, declaredType(storedType(col)), false))
		}
	}
	return actions
}

// Rename implements [replica.Columns].
func (c columns) Rename(ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column, to string) error {
	return alterTable(ctx, e, tbl, "RENAME COLUMN "+quote(have.Name)+" TO "+quote(to))
}

// DropNotNull implements [replica.Columns].
func (c columns) DropNotNull(ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column) error {
	column := quote(have.Name) + " " + have.Declared + " NULL"
	if have.Source != "" { // a column without this comment is the user's, and must stay without it
		column += typeComment(have.Source)
	}
	return alterTable(ctx, e, tbl, "MODIFY COLUMN "+column)
}

// keyDeclarations returns the types of the key columns, by name. It adds the binary collation to text columns, because a
// table that the user created may have another default.
func (c columns) keyDeclarations(tbl *replica.Layout, key []string) map[string]string {
	exact, _ := c.server.collation()
	declared := keyDeclarations(tbl, key)
	for name, d := range declared {
		if strings.HasPrefix(d, "varchar") {
			declared[name] = d + " CHARACTER SET utf8mb4 COLLATE " + exact
		}
	}
	return declared
}

// SetKey implements [replica.Columns].
func (c columns) SetKey(ctx context.Context, e *replica.Event, tbl *replica.Layout, key []string) error {
	var actions []string
	if len(tbl.Key) > 0 {
		actions = append(actions, "DROP PRIMARY KEY")
	}
	var kept []string
	declared := c.keyDeclarations(tbl, key)
	for _, k := range key {
		col := tbl.Find(k)
		kept = append(kept, col.Name)
		actions = append(actions, "MODIFY COLUMN "+definition(col, declared[col.Name], true))
	}
	actions = append(actions, demoteKeyColumns(tbl, kept)...)
	return alterTable(ctx, e, tbl, append(actions, "ADD PRIMARY KEY ("+c.db.List(key)+")")...)
}

// convertedColumn holds the new values of a column while they are computed.
const convertedColumn = replica.ReservedPrefix + "converted"

// Retype implements [replica.Columns].
func (c columns) Retype(
	ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column, a *schema.Action, rows bool,
) error {
	expression := ""
	if rows && (!e.Migrating() || !convertsItself(kindOf(have.From()), kindOf(a.Column.Type))) {
		if a.Using {
			return replica.Reject("it computes new values of column %s by an expression, and the log does not carry them", have.Name)
		}
		convert, err := cast.Between(have.From(), a.Column.Type)
		if err != nil {
			return replica.Reject("%s", err)
		}
		if convert != nil {
			expression, err = conversion(have, a.Column.Type)
			if err != nil {
				return err
			}
		}
	}
	next := tbl.Without("")
	into := next.Find(have.Name)
	into.Source = a.Column.Type
	declared := changedType(tbl, into)
	inKey := tbl.InKey(have.Name)
	var others []string // the other key columns, which share the key length limit
	if inKey {
		all := c.keyDeclarations(&next, next.Key)
		declared = all[into.Name]
		for _, k := range next.Key {
			if col := next.Find(k); col != into {
				others = append(others, "MODIFY COLUMN "+definition(col, all[col.Name], true))
			}
		}
	}
	if expression == "" {
		return alterTable(ctx, e, tbl, append(others, "MODIFY COLUMN "+definition(into, declared, inKey))...)
	}
	return c.convert(ctx, e, tbl, into, declared, expression, others)
}

// convertsItself reports whether MODIFY COLUMN keeps the text of the values, provided that the source's cast has.
func convertsItself(from, to kind) bool { return from == to || (from == kindInteger && to == kindText) }

// changedType returns the new type of a column outside the key. It does not narrow LONGTEXT, which would rebuild the table.
func changedType(tbl *replica.Layout, col *replica.Column) string {
	if col.Declared == longText {
		return declaredType(storedType(col))
	}
	return columnType(tbl, col)
}

// convert computes a column's new values in a temporary column, which then replaces the original.
func (c columns) convert(
	ctx context.Context, e *replica.Event, tbl *replica.Layout, into *replica.Column, declared, expression string, others []string,
) error {
	if tbl.Find(convertedColumn) != nil { // left by an interrupted attempt
		if err := alterTable(ctx, e, tbl, "DROP COLUMN "+convertedColumn); err != nil {
			return err
		}
	}
	fresh := *into
	fresh.Name = convertedColumn
	if err := alterTable(ctx, e, tbl, "ADD COLUMN "+definition(&fresh, declared, false)+" AFTER "+quote(into.Name)); err != nil {
		return err
	}
	if err := replica.Exec(ctx, e.Tx, "UPDATE "+quote(tbl.Name)+" SET "+convertedColumn+" = "+expression); err != nil {
		return errors.Join(err, alterTable(context.WithoutCancel(ctx), e, tbl, "DROP COLUMN "+convertedColumn))
	}
	actions := []string{
		"DROP COLUMN " + quote(into.Name), "CHANGE COLUMN " + convertedColumn + " " + definition(into, declared, tbl.InKey(into.Name)),
	}
	if tbl.InKey(into.Name) {
		actions = append([]string{"DROP PRIMARY KEY"}, append(append(actions, others...), "ADD PRIMARY KEY ("+c.db.List(tbl.Key)+")")...)
	}
	return alterTable(ctx, e, tbl, actions...)
}

// conversion returns an expression that converts a column's values as the source did, or "" if the server's implicit
// conversion does so.
func conversion(have *replica.Column, to string) (string, error) {
	from := kindOf(have.From())
	fromName, precision, _ := parseType(have.From())
	toName, length, _ := parseType(to)
	value, unknown := quote(have.Name), replica.Reject("conversion from %s to %s is not supported by this sink", have.From(), to)
	switch kindOf(to) {
	case kindInteger, kindDecimal:
		return "", nil
	case kindFloat:
		if fromName == "real" || toName == "real" {
			return "", unknown // no MySQL conversion rounds as the source does
		}
		return "", nil
	case kindBool:
		if from == kindInteger {
			return value + " <> 0", nil
		}
		return "LOWER(TRIM(" + value + ")) IN ('t', 'true', 'y', 'yes', 'on', '1')", nil
	case kindText:
	case kindBytes, kindDate, kindTime, kindTimestamp, kindInstant:
		return "", unknown
	default:
		return "", unknown
	}
	switch from {
	case kindBool:
		value = "CASE WHEN " + value + " THEN 'true' WHEN NOT " + value + " THEN 'false' END" // null stays null
	case kindTimestamp:
		value = "TRIM(TRAILING '.' FROM TRIM(TRAILING '0' FROM CAST(" + value + " AS CHAR)))"
	case kindDecimal:
		if precision == 0 {
			return "", unknown // the original scale of each value is not stored
		}
		value = "CAST(" + value + " AS CHAR)"
	case kindText, kindInteger, kindDate:
		value = "CAST(" + value + " AS CHAR)"
	case kindBytes, kindFloat, kindTime, kindInstant:
		return "", unknown
	}
	if fromName == "character" {
		value = "TRIM(TRAILING ' ' FROM " + value + ")"
	}
	switch {
	case toName == "character":
		return fmt.Sprintf("RPAD(LEFT(%s, %d), %d, ' ')", value, max(length, 1), max(length, 1)), nil
	case length > 0:
		return fmt.Sprintf("LEFT(%s, %d)", value, length), nil
	default:
		return value, nil
	}
}
