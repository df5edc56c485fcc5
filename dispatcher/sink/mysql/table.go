package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// tables implements [replica.Tables].
type tables struct {
	server *server
	db     *replica.Database
}

// typeCommentPrefix starts the column comment that records the source type.
const typeCommentPrefix = "source type: "

// Layout implements [replica.Tables].
func (t tables) Layout(ctx context.Context, tx sqltoken.Tx, table string) (*replica.Layout, error) {
	l := &replica.Layout{Name: table}
	exact, _ := t.server.collation()
	err := eachRow(ctx, tx, "SHOW FULL COLUMNS FROM "+quote(table), func(row map[string]string) {
		col := replica.Column{Name: row["Field"], Declared: normalizeType(row["Type"])}
		// Another collation could treat distinct keys as equal. Adding it to the declared type makes isLossless reject the
		// column.
		if row["Key"] == "PRI" && row["Collation"] != "" && row["Collation"] != exact {
			col.Declared += " collate " + row["Collation"]
			col.NeededCollation = exact
		}
		col.Generated = strings.Contains(row["Extra"], " GENERATED") // VIRTUAL or STORED, but not DEFAULT_GENERATED
		_, hasDefault := row["Default"]
		col.NotNull = row["Null"] == "NO"
		col.Required = col.NotNull && !hasDefault && row["Extra"] == ""
		annotated := false
		col.Source, annotated = strings.CutPrefix(row["Comment"], typeCommentPrefix)
		if !annotated {
			col.Source, col.Guess = "", guessSourceType(col.Declared)
		}
		l.Columns = append(l.Columns, col)
	})
	if hasErrorNumber(err, noSuchTable) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return l, eachRow(ctx, tx, "SHOW INDEX FROM "+quote(table), func(row map[string]string) {
		switch {
		case row["Key_name"] == "PRIMARY":
			l.Key = append(l.Key, row["Column_name"]) // SHOW INDEX lists them in key order
		case row["Non_unique"] == "0":
			l.Unique = row["Key_name"]
		}
	})
}

// eachRow calls do with each row of a query, keyed by column name. NULLs are left out.
func eachRow(ctx context.Context, tx sqltoken.Tx, query string, do func(map[string]string), args ...any) (err error) {
	rows, err := tx.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	names, err := rows.Columns()
	if err != nil {
		return err
	}
	values, into := make([]sql.NullString, len(names)), make([]any, len(names))
	for i := range into {
		into[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		row := make(map[string]string, len(names))
		for i, name := range names {
			if values[i].Valid {
				row[name] = values[i].String
			}
		}
		do(row)
	}
	return rows.Err()
}

// guessSourceType infers the source type of a column that has none recorded.
func guessSourceType(declared string) string {
	name, _, _ := parseType(declared)
	if known, ok := map[string]string{
		"smallint": "smallint", "int": "integer", "bigint": "bigint", "double": "double precision", "tinyint": "boolean",
		"date": "date", "time": "time without time zone", "datetime": "timestamp without time zone", "longblob": "bytea", "varbinary": "bytea",
	}[name]; ok {
		return known
	}
	if name == "decimal" {
		return "numeric" + strings.TrimPrefix(declared, "decimal")
	}
	return "text"
}

// SideEffect implements [replica.Tables]. No session setting disables triggers. An engine without transactions counts too: it would keep
// the rows of a write that is rolled back, such as a stale owner's.
func (tables) SideEffect(ctx context.Context, tx sqltoken.Tx, table string) (object, remedy string, err error) {
	var trigger, engine sql.NullString
	err = tx.QueryRowContext(ctx, `SELECT
		(SELECT TRIGGER_NAME FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = DATABASE() AND EVENT_OBJECT_TABLE = ? LIMIT 1),
		(SELECT ENGINE FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = ? LIMIT 1)`,
		table, table).Scan(&trigger, &engine)
	switch {
	case err != nil:
		return "", "", err
	case trigger.Valid:
		return "trigger " + quote(trigger.String), "remove it: DROP TRIGGER " + quote(trigger.String), nil
	case !engine.Valid || engine.String == "InnoDB":
		return "", "", sql.ErrNoRows
	}
	err = tx.QueryRowContext(ctx, "SELECT ENGINE FROM information_schema.ENGINES WHERE ENGINE = ? AND TRANSACTIONS <> 'YES'", engine.String).
		Scan(&engine)
	return "the non-transactional engine " + engine.String, "convert it: ALTER TABLE " + quote(table) + " ENGINE = InnoDB", err
}

// Create implements [replica.Tables].
func (t tables) Create(ctx context.Context, tx sqltoken.Tx, want *replica.Layout) error {
	statement := withFinalTypes(want).CreateSQL(want.Name, func(c *replica.Column) string { return c.Declared + typeComment(c.Source) })
	if len(want.Columns) == 0 {
		return replica.Reject("MySQL does not support tables without columns")
	}
	exact, _ := t.server.collation()
	return replica.Exec(ctx, tx, statement+" ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE "+exact)
}

// keyDeclarations returns the types of the primary key columns, by name.
func keyDeclarations(l *replica.Layout, key []string) map[string]string {
	sources := make([]string, len(key))
	for i, k := range key {
		sources[i] = storedType(l.Find(k))
	}
	declared := make(map[string]string, len(key))
	for i, d := range keyTypes(sources) {
		declared[l.Find(key[i]).Name] = d
	}
	return declared
}

func typeComment(source string) string {
	return " COMMENT '" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(typeCommentPrefix+source) + "'"
}

// Drop implements [replica.Tables].
func (tables) Drop(ctx context.Context, tx sqltoken.Tx, table string) error {
	return replica.Exec(ctx, tx, "DROP TABLE IF EXISTS "+quote(table))
}

// Rename implements [replica.Tables].
func (t tables) Rename(ctx context.Context, tx sqltoken.Tx, from, to string, exists bool) error {
	if !exists || t.server.foldTable(from) == t.server.foldTable(to) {
		return nil
	}
	if err := replica.Exec(ctx, tx, t.db.RenameSQL(from, to)); err != nil {
		return fmt.Errorf("rename: %w", err)
	}
	return nil
}
