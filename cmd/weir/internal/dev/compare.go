package dev

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/cmd/weir/internal/show"
)

// Comparison describes how a replica table differs from the source table.
type Comparison struct {
	Table string
	// Rows is the source table's row count.
	Rows int
	// Missing rows exist only in the source, Extra rows only in the replica. Different rows differ in some column.
	Missing, Extra, Different int
	// Examples describes the first few differences.
	Examples []string
}

// Equal reports whether the tables match.
func (c *Comparison) Equal() bool { return c.Missing+c.Extra+c.Different == 0 }

const maxExamples = 5

// compare compares a table, as text, with a CSV file, using the columns in its header. An empty field matches both "" and
// NULL, which CSV cannot distinguish.
func compare(ctx context.Context, db *sql.DB, table string, want []byte) (Comparison, error) {
	c := Comparison{Table: table}
	records, err := csv.NewReader(bytes.NewReader(want)).ReadAll()
	if err != nil || len(records) == 0 {
		return c, fmt.Errorf("final table %s cannot be read: %w", table, errors.Join(err, errors.New("it has no header, or is malformed")))
	}
	head, records := records[0], records[1:]
	c.Rows = len(records)
	key, err := keyColumns(ctx, db, table, head)
	if err != nil {
		return c, err
	}
	if key == nil {
		c.Missing = len(records)
		c.example("the replica has no table %s", table)
		return c, nil
	}
	left := make(map[string][]string, len(records))
	for _, r := range records {
		left[keyOf(r, key)] = r
	}
	err = eachRow(ctx, db, table, head, func(row []string) {
		k := keyOf(row, key)
		r, ok := left[k]
		delete(left, k)
		switch {
		case !ok:
			c.Extra++
			c.example("row %s is in the replica only", k)
		case !slices.Equal(r, row):
			c.Different++
			c.example("row %s is %s, should be %s", k, strings.Join(row, ","), strings.Join(r, ","))
		}
	})
	if err != nil {
		return c, err
	}
	c.Missing = len(left)
	for _, r := range records {
		if k := keyOf(r, key); left[k] != nil {
			c.example("row %s is missing in the replica", k)
		}
	}
	return c, nil
}

func (c *Comparison) example(format string, args ...any) {
	if len(c.Examples) < maxExamples {
		c.Examples = append(c.Examples, fmt.Sprintf(format, args...))
	}
}

// keyOf joins a row's key columns.
func keyOf(row []string, key []int) string {
	return strings.Join(show.Rows(key, func(at int) string { return row[at] }), "|")
}

// keyColumns finds the columns of the replica's primary key in the CSV's header; nil if there is no such table.
func keyColumns(ctx context.Context, db *sql.DB, table string, head []string) (key []int, err error) {
	rows, err := db.QueryContext(ctx, "SELECT name FROM pragma_table_info(?) WHERE pk > 0 ORDER BY pk", table)
	if err != nil {
		return nil, fmt.Errorf("inspect replica of %s: %w", table, err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			return nil, fmt.Errorf("inspect replica of %s: %w", table, err)
		}
		at := slices.Index(head, name)
		if at < 0 {
			return nil, fmt.Errorf("the final table %s has no column %s, which is part of the replica's key", table, name)
		}
		key = append(key, at)
	}
	return key, rows.Err()
}

// eachRow calls visit for every row of the replica, with the given columns as text.
func eachRow(ctx context.Context, db *sql.DB, table string, columns []string, visit func(row []string)) (err error) {
	parts := make([]string, len(columns))
	for i, c := range columns {
		// Qualify the column: SQLite treats an unknown unqualified name in quotes as a string literal.
		parts[i] = "CAST(" + quote(table) + "." + quote(c) + " AS TEXT)"
	}
	rows, err := db.QueryContext(ctx, "SELECT "+strings.Join(parts, ", ")+" FROM "+quote(table)) //nolint:gosec // quoted names
	if err != nil {
		return fmt.Errorf("read replica of %s: %w", table, err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		values, into := make([]sql.NullString, len(columns)), make([]any, len(columns))
		for i := range values {
			into[i] = &values[i]
		}
		if err := rows.Scan(into...); err != nil {
			return fmt.Errorf("read replica of %s: %w", table, err)
		}
		visit(show.Rows(values, func(v sql.NullString) string { return v.String }))
	}
	return rows.Err()
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
