package verify

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/pgkey"
	"github.com/weir-project/weir/fsm"
)

// Layout is a table's definition at either end.
type Layout struct {
	// From names the table in a FROM clause.
	From    string
	Columns []Column
	// Key lists the columns of the primary key, or of the unique index that replaces it, in index order.
	Key []string

	version       string // see versionQuery
	estimatedRows uint64
}

// Column is a column of a [Layout].
type Column struct {
	Name string
	// Type is the declared type at MySQL and SQLite. At PostgreSQL it is the qualified name of the type without its domains.
	Type string

	// At PostgreSQL: the oid of that type, and for a key column the quoted schema of its index's operators.
	oid       uint32
	operators string
}

func (l *Layout) equal(other *Layout) bool {
	if l == nil || other == nil {
		return l == other
	}
	return l.From == other.From && l.version == other.version && slices.Equal(l.Columns, other.Columns) && slices.Equal(l.Key, other.Key)
}

// column returns nil if there is no such column. Only PostgreSQL distinguishes names by their case.
func (l *Layout) column(name string, product Product) *Column {
	i := slices.IndexFunc(l.Columns, func(c Column) bool { return c.Name == name })
	if i < 0 && product != PostgreSQL {
		i = slices.IndexFunc(l.Columns, func(c Column) bool { return strings.EqualFold(c.Name, name) })
	}
	if i < 0 {
		return nil
	}
	return &l.Columns[i]
}

// keyIndex stands for the oid of the key's index in the following queries.
const keyIndex = "key_index"

// versionQuery returns text that changes whenever the table is truncated, rewritten or replaced, or its columns or key change,
// even if a later change restores the definition.
const versionQuery = `SELECT concat_ws(' ', c.oid, relfilenode, (key_index),
		(SELECT string_agg(xmin::text, ' ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0)),
	c.oid, relkind, greatest(reltuples, 0)::int8
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1 AND relname = $2`

const columnsQuery = `WITH RECURSIVE chain AS (
	SELECT attnum, attname, atttypid AS type_oid FROM pg_attribute WHERE attrelid = $1::oid AND attnum > 0 AND NOT attisdropped
	UNION ALL SELECT attnum, attname, typbasetype FROM chain JOIN pg_type t ON t.oid = type_oid WHERE typtype = 'd'
), key AS (
	SELECT indkey[n] AS attnum, n AS place, (SELECT oprnamespace::regnamespace::text FROM pg_opclass class
		JOIN pg_amop ON amopfamily = opcfamily AND amoplefttype = opcintype AND amoprighttype = opcintype AND amopstrategy = 5
		JOIN pg_operator o ON o.oid = amopopr WHERE class.oid = indclass[n]) AS operators
	FROM pg_index, generate_series(0, indnkeyatts - 1) AS n WHERE indexrelid = (key_index)
)
SELECT attname, t.oid, format('%s.%I', typnamespace::regnamespace, typname), operators
FROM chain JOIN pg_type t ON t.oid = type_oid AND typtype <> 'd' LEFT JOIN key USING (attnum) ORDER BY place, attnum`

// identify returns a PostgreSQL table's layout without its columns, and its oid.
func identify(ctx context.Context, conn Conn, table fsm.TableRef) (l *Layout, oid string, err error) {
	query := strings.Replace(versionQuery, keyIndex, pgkey.IndexQuery("c.oid"), 1)
	err = conn.Query(ctx, query, []any{table.Schema, table.Name}, func(values [][]byte) (err error) {
		l = &Layout{From: "ONLY " + quoteTable(table), version: string(values[0])}
		oid = string(values[1])
		if string(values[2]) == "p" { // the user has partitioned the replica of an ordinary table
			l.From = quoteTable(table)
		}
		l.estimatedRows, err = strconv.ParseUint(string(values[3]), 10, 64)
		return err
	})
	return l, oid, err
}

// describe returns a PostgreSQL table's layout, with the key's columns first, or nil if there is no such table.
func describe(ctx context.Context, conn Conn, table fsm.TableRef) (*Layout, error) {
	l, oid, err := identify(ctx, conn, table)
	if l == nil || err != nil {
		return nil, err
	}
	query := strings.Replace(columnsQuery, keyIndex, pgkey.IndexQuery("$1::oid"), 1)
	return l, conn.Query(ctx, query, []any{oid}, func(values [][]byte) error {
		typeOID, err := strconv.ParseUint(string(values[1]), 10, 32)
		c := Column{Name: string(values[0]), oid: uint32(typeOID), Type: string(values[2]), operators: string(values[3])}
		l.Columns = append(l.Columns, c)
		if c.operators != "" {
			l.Key = append(l.Key, c.Name)
		}
		return err
	})
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func quoteTable(t fsm.TableRef) string { return quote(t.Schema) + "." + quote(t.Name) }
