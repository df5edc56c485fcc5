package sqlite

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// A table's traits are the text of its columns in sqlite_schema, which ALTER TABLE edits, and its rowid there. A new row gets the highest
// rowid plus one, so the newest table would get its rowid back if it were dropped and created again. An empty index prevents that, by always
// being newer than the replicas. It belongs to the fence table, so a dump that replaces the index also takes the positions back.

const newestIndex = replica.ReservedPrefix + "newest"

// reserveTraits implements [replica.Database.ReserveTraits].
func reserveTraits(ctx context.Context, tx sqltoken.Tx) error {
	var newest string
	if err := tx.QueryRowContext(ctx, "SELECT name FROM sqlite_schema ORDER BY rowid DESC LIMIT 1").Scan(&newest); err != nil || newest == newestIndex {
		return err
	}
	if err := replica.Exec(ctx, tx, "DROP INDEX IF EXISTS "+newestIndex); err != nil {
		return err
	}
	return replica.Exec(ctx, tx, "CREATE INDEX IF NOT EXISTS "+newestIndex+" ON "+sqltoken.FenceTable+" (table_name) WHERE 0")
}

// Outlines implements [replica.Tables].
func (tables) Outlines(ctx context.Context, tx sqltoken.Tx) (map[string]*replica.Outline, error) {
	return outlines(ctx, tx, "")
}

// Traits implements [replica.Tables].
func (tables) Traits(ctx context.Context, tx sqltoken.Tx, table string) (replica.Traits, error) {
	all, err := outlines(ctx, tx, " AND name = ? COLLATE NOCASE", table)
	for _, outline := range all {
		return outline.Traits, err
	}
	return replica.Traits{}, err
}

func outlines(ctx context.Context, tx sqltoken.Tx, condition string, args ...any) (map[string]*replica.Outline, error) {
	all, err := definitions(ctx, tx, condition, args...)
	if err != nil {
		return nil, err
	}
	for name, outline := range all {
		trait, err := lastRowsTrait(ctx, tx, name)
		if err != nil {
			return nil, err
		}
		outline.Rows = []string{trait}
	}
	return all, nil
}

func definitions(ctx context.Context, tx sqltoken.Tx, condition string, args ...any) (all map[string]*replica.Outline, err error) {
	rows, err := tx.QueryContext(ctx, "SELECT rowid, name, sql FROM sqlite_schema WHERE type IN ('table', 'view')"+condition, args...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	all = map[string]*replica.Outline{}
	for rows.Next() {
		var rowid int64
		var name, statement string
		if err := rows.Scan(&rowid, &name, &statement); err != nil {
			return nil, err
		}
		all[name] = &replica.Outline{Version: statement, Definition: append(columnTraits(statement), fmt.Sprint("rowid ", rowid))}
	}
	return all, rows.Err()
}

var tableConstraint = regexp.MustCompile(`(?i)^\s*(PRIMARY|CONSTRAINT|UNIQUE|CHECK|FOREIGN)[\s(]`)

// columnTraits splits a table's statement into parts that a new column leaves alone. ADD COLUMN inserts a comma and its text before the
// table's constraints. Commas within a column's text only yield more parts.
func columnTraits(statement string) (traits []string) {
	for part := range strings.SplitSeq(statement, ",") {
		if tableConstraint.MatchString(part) {
			break
		}
		traits = append(traits, fmt.Sprint(len(traits), " ", strings.TrimRight(part, ") \t\r\n")))
	}
	return traits
}
