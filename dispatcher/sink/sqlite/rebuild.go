package sqlite

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/cast"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fence/sqltoken"
)

const (
	rebuiltTable = replica.ReservedPrefix + "rebuilt"
	castTable    = replica.ReservedPrefix + "cast"
	// castPage is the number of values converted at a time. It bounds memory.
	castPage = 1000
)

// conversion describes a column's type change. A nil convert leaves the values' text unchanged.
type conversion struct {
	column, from, to string
	convert          cast.Func
}

// rebuilder applies the layout changes that SQLite's ALTER TABLE does not support.
type rebuilder struct{ tx sqltoken.Tx }

// run creates a table with the new layout, copies the rows into it, replaces the old table with it, and creates the indexes
// again. Other objects that refer to the table do not get in the way while it is missing: the sink's connections do not
// enforce foreign keys, and legacy_alter_table keeps the rename from validating views.
func (r rebuilder) run(ctx context.Context, old, next *replica.Layout, c *conversion) (err error) {
	if at := slices.IndexFunc(next.Columns, func(c replica.Column) bool { return c.Generated }); at >= 0 {
		return replica.Reject("table %s must be rebuilt, which would lose the expression of column %s", old.Name, next.Columns[at].Name)
	}
	indexes, err := r.indexDefinitions(ctx, old.Name)
	if err != nil {
		return err
	}
	if err := r.create(ctx, old, next); err != nil {
		return err
	}
	if err := r.copyRows(ctx, old, next, c); err != nil {
		return err
	}
	if err := replica.Exec(ctx, r.tx, "DROP TABLE "+quote(old.Name)); err != nil {
		return err
	}
	if err := replica.Exec(ctx, r.tx, "PRAGMA legacy_alter_table = ON"); err != nil {
		return err
	}
	// The connection is reused, and a rollback does not reset the pragma.
	defer func() {
		err = errors.Join(err, replica.Exec(context.WithoutCancel(ctx), r.tx, "PRAGMA legacy_alter_table = OFF"))
	}()
	if err := replica.Exec(ctx, r.tx, "ALTER TABLE "+rebuiltTable+" RENAME TO "+quote(old.Name)); err != nil {
		return err
	}
	for _, statement := range indexes {
		if err := replica.Exec(ctx, r.tx, statement); err != nil {
			return err
		}
	}
	return nil
}

var (
	// inertText matches the strings, quoted names and comments of a statement.
	inertText = regexp.MustCompile("(?s)'[^']*'|\"[^\"]*\"|`[^`]*`|\\[[^]]*]|--[^\n]*|/\\*.*?\\*/")
	// unkeptClause matches the clauses of CREATE TABLE that SQLite's catalog does not describe well enough to write them again.
	unkeptClause = regexp.MustCompile(`(?i)\b(CHECK|UNIQUE|REFERENCES|COLLATE|AUTOINCREMENT|ON\s+CONFLICT)\b|\b(STRICT)\b[^)]*$`)
)

// create creates the new table, with the defaults and NOT NULL constraints that the user has given the old one. It rejects a table
// that has any other clause of the user's, which would be lost.
func (r rebuilder) create(ctx context.Context, old, next *replica.Layout) error {
	var statement string
	err := r.tx.QueryRowContext(ctx, "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ? COLLATE NOCASE", old.Name).Scan(&statement)
	if err != nil {
		return fmt.Errorf("read the definition of table %s: %w", old.Name, err)
	}
	if found := unkeptClause.FindStringSubmatch(inertText.ReplaceAllString(statement, " ")); found != nil {
		return replica.Reject("SQLite can make this change only by creating table %s anew, which would lose its %s clause",
			old.Name, strings.ToUpper(found[1]+found[2]))
	}
	defaults, err := queryStrings(ctx, r.tx, "SELECT coalesce(dflt_value, '') FROM pragma_table_xinfo(?) WHERE hidden <> 1 ORDER BY cid", old.Name)
	if err != nil {
		return err
	}
	return replica.Exec(ctx, r.tx, next.CreateSQL(rebuiltTable, func(c *replica.Column) string {
		definition := c.Declared
		if at := slices.IndexFunc(old.Columns, func(was replica.Column) bool { return was.Name == c.Name }); defaults[at] != "" {
			definition += " DEFAULT (" + defaults[at] + ")"
		}
		if wasOrIsKey := old.InKey(c.Name) || next.InKey(c.Name); c.NotNull && !wasOrIsKey {
			definition += " NOT NULL"
		}
		return definition
	}))
}

// indexDefinitions returns the CREATE INDEX statements of a table.
func (r rebuilder) indexDefinitions(ctx context.Context, name string) (list []string, err error) {
	return queryStrings(ctx, r.tx,
		"SELECT sql FROM sqlite_schema WHERE tbl_name = ? COLLATE NOCASE AND type = 'index' AND sql IS NOT NULL ORDER BY rowid", name)
}

func queryStrings(ctx context.Context, tx sqltoken.Tx, query string, args ...any) (list []string, err error) {
	rows, err := tx.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", replica.Clip(query), err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			return nil, fmt.Errorf("%s: %w", replica.Clip(query), err)
		}
		list = append(list, text)
	}
	return list, rows.Err()
}

// copyRows fills the new table. Each distinct value is converted once, through a temporary lookup table.
func (r rebuilder) copyRows(ctx context.Context, old, next *replica.Layout, c *conversion) error {
	into, from := "", ""
	for i, col := range next.Columns {
		if i > 0 {
			into += ", "
			from += ", "
		}
		into += quote(col.Name)
		value := "t." + quote(col.Name)
		if c != nil && col.Name == c.column {
			value = "(SELECT m.new FROM " + castTable + " m WHERE m.old = " + value + ")"
		}
		from += value
	}
	if c != nil {
		if err := r.convertValues(ctx, old, c); err != nil {
			return err
		}
	}
	if err := replica.Exec(ctx, r.tx, "INSERT INTO "+rebuiltTable+" ("+into+") SELECT "+from+" FROM "+quote(old.Name)+" t"); err != nil {
		return err
	}
	if c != nil {
		return replica.Exec(ctx, r.tx, "DROP TABLE temp."+castTable)
	}
	return nil
}

// convertValues builds the lookup table from the column's distinct values to their converted values.
func (r rebuilder) convertValues(ctx context.Context, old *replica.Layout, c *conversion) error {
	declared := old.Find(c.column).Declared
	column := quote(c.column)
	for _, statement := range []string{
		"CREATE TEMP TABLE " + castTable + " (old " + declared + " PRIMARY KEY, new)",
		"INSERT INTO " + castTable + " (old) SELECT DISTINCT " + column + " FROM " + quote(old.Name) + " WHERE " + column + " IS NOT NULL",
	} {
		if err := replica.Exec(ctx, r.tx, statement); err != nil {
			return err
		}
	}
	for after := []any(nil); ; {
		page, err := r.valuesAfter(ctx, after)
		if err != nil {
			return err
		}
		for _, stored := range page {
			value, err := c.stored(stored)
			if err != nil {
				return replica.Reject("value %v of column %s: %s", stored, c.column, err)
			}
			if err := replica.Exec(ctx, r.tx, "UPDATE "+castTable+" SET new = ? WHERE old = ?", value, stored); err != nil {
				return err
			}
		}
		if len(page) < castPage {
			return nil
		}
		after = page[len(page)-1:]
	}
}

func (r rebuilder) valuesAfter(ctx context.Context, after []any) (page []any, err error) {
	where := ""
	if len(after) > 0 {
		where = " WHERE old > ?"
	}
	rows, err := r.tx.QueryContext(ctx, fmt.Sprintf("SELECT old FROM %s%s ORDER BY old LIMIT %d", castTable, where, castPage), after...)
	if err != nil {
		return nil, fmt.Errorf("read values: %w", err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var v any
		if err := rows.Scan(&v); err != nil {
			return nil, fmt.Errorf("read values: %w", err)
		}
		page = append(page, v)
	}
	return page, rows.Err()
}

// stored converts a stored value of the old column to one of the new column.
func (c *conversion) stored(old any) (any, error) {
	value, err := unbind(c.from, old)
	if err != nil {
		return nil, err
	}
	if c.convert != nil {
		value, err = c.convert(value)
		if err != nil {
			return nil, err
		}
	}
	if keycode.ClassOf(c.to) == keycode.ClassText {
		value.Kind = dispatcher.KindText
	}
	return bind(dispatcher.Column{Name: c.column, Type: c.to, Value: value})
}
