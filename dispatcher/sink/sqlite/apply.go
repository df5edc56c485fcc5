package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// rows implements [replica.Rows]. Its statements say OR ABORT, because a constraint that the user has declared with ON CONFLICT
// REPLACE or IGNORE would otherwise discard rows without an error.
type rows struct{ db *replica.Database }

// Write implements [replica.Rows].
func (r rows) Write(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, changes []dispatcher.Change) (err error) {
	s := statements{db: r.db, tx: tx, table: tbl.Name, prepared: make(map[string]*sql.Stmt)}
	defer func() { err = errors.Join(err, s.close()) }()
	last, err := readLastRows(ctx, tx, tbl.Name, replicatedColumns(tbl))
	if err != nil {
		return err
	}
	stored := tbl.UnwrapDomains(changes)
	for i := range changes {
		if err := recordMissingTypes(ctx, tx, tbl, changes[i].Columns); err != nil {
			return err
		}
		if err := s.run(ctx, tbl, &stored[i]); err != nil {
			return fmt.Errorf("%s %s: %w", changes[i].Op, tbl.Name, err)
		}
	}
	return last.record(ctx, tx, tbl, stored)
}

// statements caches the prepared statements of one batch.
type statements struct {
	db       *replica.Database
	tx       sqltoken.Tx
	table    string
	prepared map[string]*sql.Stmt
}

func (s *statements) run(ctx context.Context, tbl *replica.Layout, c *dispatcher.Change) error {
	var query string
	var cols []dispatcher.Column
	switch {
	case c.Op == dispatcher.OpDelete:
		query, cols = "DELETE FROM "+quote(s.table)+" WHERE "+equalParameters(c.PK, " AND "), c.PK
	case tbl.NeedsUpdate(c):
		query = "UPDATE OR ABORT " + quote(s.table) + " SET " + equalParameters(c.Columns, ", ") + " WHERE " + equalParameters(c.PK, " AND ")
		cols = slices.Concat(c.Columns, c.PK)
	default:
		query, cols = s.upsert(c), c.Columns
	}
	args, err := bindAll(cols)
	if err != nil {
		return err
	}
	stmt, ok := s.prepared[query]
	if !ok {
		stmt, err = s.tx.PrepareContext(ctx, query)
		if err != nil {
			return rejectsRows(err)
		}
		s.prepared[query] = stmt
	}
	_, err = stmt.ExecContext(ctx, args...)
	return rejectsRows(err)
}

func (s *statements) close() error {
	var errs []error
	for _, stmt := range s.prepared {
		errs = append(errs, stmt.Close())
	}
	return errors.Join(errs...)
}

func (s *statements) upsert(c *dispatcher.Change) string {
	var sets []string
	for _, col := range c.Columns {
		if !slices.ContainsFunc(c.PK, func(k dispatcher.Column) bool { return k.Name == col.Name }) {
			sets = append(sets, quote(col.Name)+" = excluded."+quote(col.Name))
		}
	}
	action := "NOTHING"
	if len(sets) > 0 {
		action = "UPDATE SET " + strings.Join(sets, ", ")
	}
	return "INSERT OR ABORT INTO " + quote(s.table) + " (" + s.db.List(replica.Names(c.Columns)) + ") VALUES (" + placeholders(len(c.Columns)) +
		") ON CONFLICT (" + s.db.List(replica.Names(c.PK)) + ") DO " + action
}

// equalParameters returns "NAME = ?" for each column.
func equalParameters(cols []dispatcher.Column, separator string) string {
	terms := make([]string, len(cols))
	for i := range cols {
		terms[i] = quote(cols[i].Name) + " = ?"
	}
	return strings.Join(terms, separator)
}

func placeholders(n int) string { return strings.TrimSuffix(strings.Repeat("?, ", n), ", ") }

// Keys implements [replica.Rows].
func (r rows) Keys(
	ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, key []replica.KeyColumn, after []dispatcher.Column, limit int,
) ([][]dispatcher.Column, error) {
	names := make([]string, len(key))
	for i := range key {
		names[i] = key[i].Name
	}
	columns, where := r.db.List(names), ""
	if after != nil {
		where = " WHERE (" + columns + ") > (" + placeholders(len(key)) + ")"
	}
	args, err := bindAll(tbl.UnwrapKey(after))
	if err != nil {
		return nil, err
	}
	found, err := tx.QueryContext(ctx,
		fmt.Sprintf("SELECT %s FROM %s%s ORDER BY %s LIMIT %d", columns, quote(tbl.Name), where, columns, limit), args...)
	if err != nil {
		return nil, err
	}
	return replica.ReadKeys(found, key, unbind)
}

// InsertSelected implements [replica.Rows].
func (r rows) InsertSelected(tbl *replica.Layout, columns []string, selection string) string {
	return "INSERT OR ABORT INTO " + quote(tbl.Name) + " (" + r.db.List(columns) + ") SELECT " + selection
}

// StagedValue implements [replica.Rows].
func (rows) StagedValue(_ *replica.Layout, _ *replica.Column, value string) string { return value }

// SameKey implements [replica.Rows].
func (rows) SameKey(a, b string) string { return a + " = " + b }
