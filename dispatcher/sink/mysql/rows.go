package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// Limits per statement, because servers reject large packets. maxBytes is approximate.
const (
	maxRows  = 2000
	maxBytes = 1 << 20
	// maxParameters is the limit of a prepared statement, which the driver uses if the values do not fit in one packet.
	maxParameters = 65535
)

// rows implements [replica.Rows].
type rows struct{ db *replica.Database }

// Write implements [replica.Rows].
func (r rows) Write(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, changes []dispatcher.Change) error {
	net, err := replica.NetOf(tbl, tbl.UnwrapDomains(changes))
	if err != nil {
		return err
	}
	if len(net.Deletes) > 0 {
		if err := deleteRows(ctx, tx, tbl, net.Deletes); err != nil {
			return err
		}
	}
	for _, group := range net.Upserts {
		write := r.upsert
		if tbl.NeedsUpdate(&group[0]) {
			write = update
		} else if tbl.Unique != "" {
			write = r.upsertByKey
		}
		if err := write(ctx, tx, tbl, group); err != nil {
			return err
		}
	}
	return nil
}

func deleteRows(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, keys [][]dispatcher.Column) error {
	one := equal(tbl, keys[0])
	return execChunked(ctx, tx, tbl, keys, func(n int) string {
		return "DELETE FROM " + quote(tbl.Name) + " WHERE " + strings.TrimSuffix(strings.Repeat("("+one+") OR ", n), " OR ")
	})
}

func (r rows) upsert(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, group []dispatcher.Change) error {
	names := replica.Names(group[0].Columns)
	placeholders, sets := make([]string, len(names)), make([]string, len(names))
	for i, name := range names {
		placeholders[i], sets[i] = "?", quote(name)+" = VALUES("+quote(name)+")"
	}
	one := "(" + strings.Join(placeholders, ", ") + ")"
	values := make([][]dispatcher.Column, len(group))
	for i := range group {
		values[i] = group[i].Columns
	}
	return execChunked(ctx, tx, tbl, values, func(n int) string {
		return "INSERT INTO " + quote(tbl.Name) + " (" + r.db.List(names) + ") VALUES " +
			strings.TrimSuffix(strings.Repeat(one+", ", n), ", ") +
			" ON DUPLICATE KEY UPDATE " + strings.Join(sets, ", ")
	})
}

func update(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, group []dispatcher.Change) error {
	sets := replica.Names(group[0].Columns)
	for i, name := range sets {
		sets[i] = quote(name) + " = ?"
	}
	query := "UPDATE " + quote(tbl.Name) + " SET " + strings.Join(sets, ", ") + " WHERE " + equal(tbl, group[0].PK)
	for i := range group {
		row := [][]dispatcher.Column{slices.Concat(group[i].Columns, group[i].PK)}
		if err := execChunked(ctx, tx, tbl, row, func(int) string { return query }); err != nil {
			return err
		}
	}
	return nil
}

// execChunked runs a statement for each chunk of rows within maxRows and maxBytes.
func execChunked(
	ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, rows [][]dispatcher.Column, statement func(n int) string,
) error {
	var args []any
	kinds := make([]kindCache, len(rows[0]))
	for len(rows) > 0 {
		args = args[:0]
		n, size := 0, 0
		for ; n < min(len(rows), maxRows, max(maxParameters/len(rows[0]), 1)) && size < maxBytes; n++ {
			for i := range rows[n] {
				value, err := bindAs(kinds[i].of(rows[n][i].Type), &rows[n][i], tbl)
				if err != nil {
					return err
				}
				if err := checkPacket(ctx, tx, &rows[n][i]); err != nil {
					return err
				}
				args = append(args, value)
				size += len(rows[n][i].Value.Text)
			}
		}
		exec := replica.Exec
		if size > 2*maxBytes { // one very large row, which no chunking can divide
			exec = execLarge
		}
		if err := exec(ctx, tx, statement(n), args...); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// equal returns the condition that matches a key.
func equal(tbl *replica.Layout, key []dispatcher.Column) string {
	conditions := make([]string, len(key))
	for i := range key {
		conditions[i] = quote(key[i].Name) + " = " + parameter(tbl, &key[i])
	}
	return strings.Join(conditions, " AND ")
}

// parameter returns a placeholder for a comparison. Without a cast, a decimal would be compared as a floating-point number.
func parameter(tbl *replica.Layout, c *dispatcher.Column) string {
	switch kindOf(c.Type) {
	case kindDecimal:
		_, precision, scale := parseType(tbl.Find(c.Name).Declared)
		return fmt.Sprintf("CAST(? AS DECIMAL(%d,%d))", precision, scale)
	case kindInteger:
		return "CAST(? AS SIGNED)"
	case kindFloat:
		return "CAST(? AS DOUBLE)"
	case kindText, kindBytes, kindBool, kindDate, kindTime, kindTimestamp, kindInstant:
	}
	return "?"
}

// Keys implements [replica.Rows].
func (r rows) Keys(
	ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, key []replica.KeyColumn, after []dispatcher.Column, limit int,
) ([][]dispatcher.Column, error) {
	names := make([]string, len(key))
	for i := range key {
		names[i] = key[i].Name
		if kindOf(key[i].Type) == kindInstant {
			return nil, replica.AmbiguousKey(tbl, &key[i])
		}
	}
	where, args, err := afterKey(tbl, tbl.UnwrapKey(after))
	if err != nil {
		return nil, err
	}
	columns := r.db.List(names)
	found, err := tx.QueryContext(ctx,
		fmt.Sprintf("SELECT %s FROM %s%s ORDER BY %s LIMIT %d", columns, quote(tbl.Name), where, columns, limit), args...)
	if err != nil {
		return nil, err
	}
	return replica.ReadKeys(found, key, unbind)
}

// afterKey returns the WHERE clause for rows that sort after a key, expanded so that the server uses the primary index.
func afterKey(tbl *replica.Layout, key []dispatcher.Column) (where string, args []any, err error) {
	var disjuncts []string
	for n := range key {
		upTo := slices.Clone(key[:n+1])
		disjunct := quote(key[n].Name) + " > " + parameter(tbl, &key[n])
		if n > 0 {
			disjunct = equal(tbl, key[:n]) + " AND " + disjunct
		}
		disjuncts = append(disjuncts, "("+disjunct+")")
		for i := range upTo {
			value, err := bind(&upTo[i], tbl)
			if err != nil {
				return "", nil, err
			}
			args = append(args, value)
		}
	}
	if len(disjuncts) == 0 {
		return "", nil, nil
	}
	return " WHERE " + strings.Join(disjuncts, " OR "), args, nil
}
