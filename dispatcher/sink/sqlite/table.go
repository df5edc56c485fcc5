package sqlite

import (
	"context"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// tables implements [replica.Tables].
type tables struct{}

// Layout implements [replica.Tables].
func (tables) Layout(ctx context.Context, tx sqltoken.Tx, table string) (l *replica.Layout, err error) {
	// Hidden columns of kinds 2 and 3 are generated.
	const query = `SELECT p.name, p.type, p.pk, coalesce(c.source_type, ''), p."notnull" AND p.dflt_value IS NULL AND p.hidden = 0,
		p."notnull", p.hidden > 1, p.pk > 0 AND EXISTS (SELECT 1 FROM pragma_index_list(?1) i, pragma_index_xinfo(i.name) x
			WHERE i.origin = 'pk' AND x.key AND x.cid = p.cid AND upper(x.coll) <> 'BINARY'),
		(SELECT coalesce(min(name), '') FROM pragma_index_list(?1) WHERE "unique" AND origin <> 'pk')
		FROM pragma_table_xinfo(?1) p
		LEFT JOIN ` + columnsTable + ` c ON c.table_name = ?1 AND c.name = p.name WHERE p.hidden <> 1 ORDER BY p.cid`
	rows, err := tx.QueryContext(ctx, query, table)
	if isPermanent(err) { // no writer has created the metadata tables yet
		rows, err = tx.QueryContext(ctx, "WITH "+columnsTable+" (table_name, name, source_type) AS (VALUES (NULL, NULL, NULL)) "+query, table)
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	found := &replica.Layout{Name: table}
	key := make(map[int]string)
	for rows.Next() {
		var col replica.Column
		var pk int
		err := rows.Scan(&col.Name, &col.Declared, &pk, &col.Source, &col.Required, &col.NotNull, &col.Generated, &col.Nondeterministic,
			&found.Unique)
		if err != nil {
			return nil, err
		}
		col.Guess = guessSourceType(col.Declared)
		found.Columns = append(found.Columns, col)
		if pk > 0 {
			key[pk] = col.Name
		}
	}
	if err := rows.Err(); err != nil || len(found.Columns) == 0 {
		return nil, err
	}
	for i := range len(key) {
		found.Key = append(found.Key, key[i+1])
	}
	return found, nil
}

// SideEffect implements [replica.Tables].
func (tables) SideEffect(ctx context.Context, tx sqltoken.Tx, table string) (object, remedy string, err error) {
	var name string
	err = tx.QueryRowContext(ctx, "SELECT name FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE LIMIT 1",
		table).Scan(&name)
	return "trigger " + quote(name), "remove it: DROP TRIGGER " + quote(name), err
}

// Create implements [replica.Tables].
func (tables) Create(ctx context.Context, tx sqltoken.Tx, want *replica.Layout) error {
	if err := replica.Exec(ctx, tx, want.CreateSQL(want.Name, func(c *replica.Column) string { return c.Declared })); err != nil {
		return fmt.Errorf("create table %s: %w", want.Name, err)
	}
	for i := range want.Columns {
		if err := recordType(ctx, tx, want.Name, want.Columns[i].Name, want.Columns[i].Source); err != nil {
			return err
		}
	}
	return nil
}

// Drop implements [replica.Tables].
func (tables) Drop(ctx context.Context, tx sqltoken.Tx, table string) error {
	if err := replica.Exec(ctx, tx, "DROP TABLE IF EXISTS "+quote(table)); err != nil {
		return err
	}
	return deleteMetadata(ctx, tx, table)
}

func deleteMetadata(ctx context.Context, tx sqltoken.Tx, table string) error {
	err := replica.Exec(ctx, tx, "DELETE FROM "+lastRowsTable+" WHERE table_name = ?", table)
	if err != nil && !isPermanent(err) { // a file of an earlier release lacks the table
		return err
	}
	return replica.Exec(ctx, tx, "DELETE FROM "+columnsTable+" WHERE table_name = ?", table)
}

// Rename implements [replica.Tables]. SQLite rejects a rename that changes only case, so that goes through a temporary name.
func (tables) Rename(ctx context.Context, tx sqltoken.Tx, from, to string, exists bool) error {
	steps := []string{to}
	if sameName(from, to) {
		steps = []string{replica.ReservedPrefix + "renamed", to}
	} else if err := deleteMetadata(ctx, tx, to); err != nil { // it is stale
		return err
	}
	for old, i := from, 0; exists && i < len(steps); i++ {
		if err := replica.Exec(ctx, tx, "ALTER TABLE "+quote(old)+" RENAME TO "+quote(steps[i])); err != nil {
			return err
		}
		old = steps[i]
	}
	if err := replica.Exec(ctx, tx, "UPDATE "+lastRowsTable+" SET table_name = ? WHERE table_name = ?", to, from); err != nil {
		return err
	}
	return replica.Exec(ctx, tx, "UPDATE "+columnsTable+" SET table_name = ? WHERE table_name = ?", to, from)
}

// recordType records a column's source type.
func recordType(ctx context.Context, tx sqltoken.Tx, table, column, source string) error {
	if source == "" {
		return nil
	}
	return replica.Exec(ctx, tx, "INSERT INTO "+columnsTable+" (table_name, name, source_type) VALUES (?, ?, ?) "+
		"ON CONFLICT (table_name, name) DO UPDATE SET name = excluded.name, source_type = excluded.source_type", table, column, source)
}

// recordMissingTypes records the source types of the columns that have none.
func recordMissingTypes(ctx context.Context, tx sqltoken.Tx, l *replica.Layout, cols []dispatcher.Column) error {
	for i := range cols {
		col := l.Find(cols[i].Name)
		if col == nil || col.Source != "" {
			continue
		}
		if err := recordType(ctx, tx, l.Name, col.Name, cols[i].Type); err != nil {
			return err
		}
		col.Source = cols[i].Type
	}
	return nil
}
