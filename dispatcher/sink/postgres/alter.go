package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/cast"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/schema"
)

// columns implements [replica.Columns].
type columns struct{ db *replica.Database }

func alterTable(ctx context.Context, e *replica.Event, tbl *replica.Layout, actions ...string) error {
	return replica.Exec(ctx, e.Tx, "ALTER TABLE "+quoteTable(tbl.Name)+" "+strings.Join(actions, ", "))
}

// Add implements [replica.Columns]. It drops the default after the backfill, because replicated rows carry their own values.
func (columns) Add(ctx context.Context, e *replica.Event, tbl *replica.Layout, col *schema.Column, rows bool) error {
	add := "ADD COLUMN " + quote(col.Name) + " " + declaredType(col.Type)
	if !rows || (!col.Computed && (col.Default == nil || col.Default.Kind == schema.LiteralNull)) {
		return alterTable(ctx, e, tbl, add)
	}
	if _, err := cast.Fill(*col); err != nil && (col.Computed || !isConstant(col.Type, col.Default)) {
		return replica.Reject("%s", err)
	}
	value := col.Default.Text
	if col.Default.Kind == schema.LiteralString || col.Default.Kind == schema.LiteralPrinted {
		value = literal(value)
	}
	if err := alterTable(ctx, e, tbl, add+" DEFAULT ("+value+")"); err != nil {
		return err
	}
	return alterTable(ctx, e, tbl, "ALTER COLUMN "+quote(col.Name)+" DROP DEFAULT")
}

// literal formats a string literal that does not depend on standard_conforming_strings.
func literal(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}

// isConstant reports whether a literal default has the same value at the sink as at the source. That is so for most types.
// But a date or time must be written in full, because 'now' and 'today' depend on the clock, and '1/2/2026' or a time
// without a zone on the session's settings. A money value depends on the locale. A range may contain any of these, so it
// never counts.
func isConstant(declared string, l *schema.Literal) bool {
	const date, clock, zone = `\d{4}-\d\d-\d\d`, `\d\d:\d\d(:\d\d(\.\d+)?)?`, ` ?([+-]\d\d(:?\d\d)?|Z|UTC)`
	forms := map[string]string{
		"date": date, "timestamp without time zone": date + `([ T]` + clock + `)?`, "timestamp with time zone": date + `[ T]` + clock + zone,
		"time without time zone": clock, "time with time zone": clock + zone, "money": `\d+`,
	}
	t := typeOf(declared)
	form, hasForm := forms[t.base]
	if !hasForm && !strings.HasSuffix(t.base, "range") {
		return true
	}
	return hasForm && !t.array && regexp.MustCompile(`^`+form+`$`).MatchString(strings.TrimSpace(l.Text))
}

// RecordType implements [replica.Columns]. It is a no-op, because the declared type serves as the source type.
func (columns) RecordType(context.Context, *replica.Event, *replica.Layout, *replica.Column, string) error {
	return nil
}

// Drop implements [replica.Columns]. Dropping a key column makes the remaining key columns nullable.
func (c columns) Drop(ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column) error {
	actions := []string{"DROP COLUMN " + quote(have.Name)}
	if tbl.InKey(have.Name) {
		actions = append(actions, nullable(tbl.Key, have.Name)...)
	}
	if err := alterTable(ctx, e, tbl, actions...); err != nil {
		return err
	}
	return dropInherited(ctx, e.Tx, tbl.Name, have.Name)
}

func nullable(key []string, except ...string) []string {
	var actions []string
	for _, k := range key {
		if !slices.Contains(except, k) {
			actions = append(actions, "ALTER COLUMN "+quote(k)+" DROP NOT NULL")
		}
	}
	return actions
}

// Rename implements [replica.Columns].
func (columns) Rename(ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column, to string) error {
	return alterTable(ctx, e, tbl, "RENAME COLUMN "+quote(have.Name)+" TO "+quote(to))
}

// DropNotNull implements [replica.Columns].
func (columns) DropNotNull(ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column) error {
	return alterTable(ctx, e, tbl, nullable([]string{have.Name})...)
}

// SetKey implements [replica.Columns].
func (c columns) SetKey(ctx context.Context, e *replica.Event, tbl *replica.Layout, key []string) error {
	var constraint sql.NullString
	var hasIdentityIndex bool
	schema, name := splitTable(tbl.Name)
	err := e.Tx.QueryRowContext(ctx, "SELECT (SELECT conname FROM pg_constraint WHERE conrelid = r.oid AND contype = 'p'), relreplident = 'i' "+
		"FROM pg_class r WHERE r.oid = "+oid, schema, name).Scan(&constraint, &hasIdentityIndex)
	if err != nil {
		return fmt.Errorf("read the primary key of table %s: %w", tbl.Name, err)
	}
	var actions []string
	if hasIdentityIndex { // it would keep the old key's columns NOT NULL
		actions = append(actions, "REPLICA IDENTITY DEFAULT")
	}
	if constraint.Valid { // a unique index that has served as the key is the user's, and stays
		actions = slices.Concat(actions, []string{"DROP CONSTRAINT " + quote(constraint.String)}, nullable(tbl.Key, key...))
	}
	for _, action := range actions {
		if err := alterTable(ctx, e, tbl, action); err != nil {
			return err
		}
	}
	return alterTable(ctx, e, tbl, "ADD PRIMARY KEY ("+c.db.List(key)+")")
}

// Retype implements [replica.Columns]. The sink is PostgreSQL too, so its casts convert the values as the source's did.
func (columns) Retype(
	ctx context.Context, e *replica.Event, tbl *replica.Layout, have *replica.Column, a *schema.Action, rows bool,
) error {
	declared := declaredType(a.Column.Type)
	if have.Declared == declared && !a.Using {
		return nil
	}
	value := quote(have.Name) + "::" + declared
	if e.Migrating() && !rows && typeOf(have.Declared).base != typeOf(declared).base {
		value = "NULL" // there are no values to convert, and the types may have no cast
	} else if e.Migrating() && rows {
		// An explicit cast would silently truncate a value that is too long. Without one, the statement fails instead.
		value = quote(have.Name)
	}
	if a.Using && rows {
		value = a.Expression
		if err := checkOperatorsVisible(ctx, e, tbl, value); err != nil {
			return err
		}
		if err := checkImmutable(ctx, e, tbl, declared, value); err != nil {
			return err
		}
	}
	return alterTable(ctx, e, tbl, "ALTER COLUMN "+quote(have.Name)+" TYPE "+declared+" USING ("+value+")")
}

// checkOperatorsVisible rejects an expression over a column whose type is in a schema that the search path omits. The server
// would not find the type's operators, and might silently use those of another type, such as text for citext.
func checkOperatorsVisible(ctx context.Context, e *replica.Event, tbl *replica.Layout, expression string) error {
	var column sql.NullString
	schema, name := splitTable(tbl.Name)
	err := e.Tx.QueryRowContext(ctx, `SELECT min(attname::text)
FROM pg_attribute JOIN pg_type t ON t.oid = atttypid JOIN pg_namespace n ON n.oid = typnamespace
WHERE attrelid = `+oid+` AND strpos(lower($3), lower(replace(attname, '"', '""'))) > 0 AND typtype IN ('b', 'd')
	AND nspname = ANY (`+configuredSchemas+`) AND nspname <> ALL (current_schemas(true))`, schema, name, expression).Scan(&column)
	if err != nil || !column.Valid {
		return err
	}
	return replica.Reject("the USING expression %s may need operators from the schema of the type of column %s",
		expression, column.String).
		Next("%s", pathRule)
}

const probe = replica.ReservedPrefix + "probe"

// checkImmutable rejects an expression that could evaluate differently than at the source. It tries the expression in a
// generated column, which PostgreSQL requires to be immutable.
func checkImmutable(ctx context.Context, e *replica.Event, tbl *replica.Layout, declared, expression string) error {
	var err error
	for _, statement := range []string{
		"CREATE TEMP TABLE " + probe + " (LIKE " + quoteTable(tbl.Name) + ") ON COMMIT DROP",
		"ALTER TABLE pg_temp." + probe + " ADD COLUMN " + probe + " " + declared + " GENERATED ALWAYS AS (" + expression + ") STORED",
		"DROP TABLE pg_temp." + probe,
	} {
		err = replica.Exec(ctx, e.Tx, statement)
		if err != nil {
			break
		}
	}
	if isPermanent(err) {
		return replica.Reject("the USING expression %s may evaluate differently at the sink: %s", expression, err)
	}
	return err
}
