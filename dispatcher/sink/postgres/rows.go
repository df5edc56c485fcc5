package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fence/sqltoken"
)

// rows implements [replica.Rows].
type rows struct{ db *replica.Database }

// Write implements [replica.Rows]. Each column is sent as one text array, so the statement's text is the same for any
// number of rows, and the server parses the values with the same input functions as the source. The statement casts each
// array to its column's type. Sessions cache plans by the statement's text, and the cast keeps them from reusing a plan after
// the column's type has changed.
func (r rows) Write(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, changes []dispatcher.Change) error {
	net, err := replica.NetOf(tbl, changes)
	if err != nil {
		return err
	}
	if len(net.Deletes) > 0 {
		list := unnest(tbl, net.Deletes)
		query := "DELETE FROM " + tbl.Only + quoteTable(tbl.Name) + " AS t USING " + list.from + " WHERE " + list.matches(tbl, len(list.columns))
		if err := replica.Exec(ctx, tx, query, list.args...); err != nil {
			return err
		}
	}
	for _, group := range net.Upserts {
		write := r.upsert
		if tbl.NeedsUpdate(&group[0]) {
			write = update
		}
		if err := write(ctx, tx, tbl, group); err != nil {
			return err
		}
	}
	return nil
}

func (r rows) upsert(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, group []dispatcher.Change) error {
	group, err := r.db.LoadInserts(ctx, tx, tbl, group)
	if err != nil || len(group) == 0 {
		return err
	}
	values := make([][]dispatcher.Column, len(group))
	for i := range group {
		values[i] = group[i].Columns
	}
	list := unnest(tbl, values)
	names, key := replica.Names(group[0].Columns), replica.Names(group[0].PK)
	// Key columns are set too, because an equal key can have another spelling, such as 1.0 and 1.00.
	var sets []string
	for _, name := range names {
		if !tbl.Find(name).Identity {
			sets = append(sets, quote(name)+" = excluded."+quote(name))
		}
	}
	action := "NOTHING"
	if len(sets) > 0 && !slices.Equal(names, key) {
		action = "UPDATE SET " + strings.Join(sets, ", ")
	}
	return replica.Exec(ctx, tx, "INSERT INTO "+quoteTable(tbl.Name)+" ("+r.db.List(names)+") OVERRIDING SYSTEM VALUE SELECT "+
		strings.Join(list.values, ", ")+" FROM "+list.from+" ON CONFLICT ("+r.db.List(key)+") DO "+action, list.args...)
}

func update(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, group []dispatcher.Change) error {
	values := make([][]dispatcher.Column, len(group))
	for i := range group {
		values[i] = slices.Concat(group[i].PK, group[i].Columns)
	}
	list, keys := unnest(tbl, values), len(group[0].PK)
	var sets []string
	for i := keys; i < len(list.columns); i++ {
		if name := list.columns[i].Name; !tbl.Find(name).Identity {
			sets = append(sets, quote(name)+" = "+list.values[i])
		}
	}
	if len(sets) == 0 {
		return nil
	}
	return replica.Exec(ctx, tx, "UPDATE "+tbl.Only+quoteTable(tbl.Name)+" AS t SET "+strings.Join(sets, ", ")+
		" FROM "+list.from+" WHERE "+list.matches(tbl, keys), list.args...)
}

// valueList holds the SQL fragments and arguments for a list of rows.
type valueList struct {
	columns []dispatcher.Column
	from    string   // FROM item with the alias v
	values  []string // the columns of v, cast to their types
	args    []any
}

// unnest builds a valueList from rows that have the same columns.
func unnest(tbl *replica.Layout, rows [][]dispatcher.Column) valueList {
	l := valueList{columns: rows[0]}
	var params, names []string
	for i := range l.columns {
		name, kind := "c"+strconv.Itoa(i+1), "text"
		if isBytes(&l.columns[i]) {
			kind = "bytea"
			l.args = append(l.args, bytesOf(rows, i))
		} else {
			l.args = append(l.args, textsOf(rows, i))
		}
		params = append(params, "$"+strconv.Itoa(i+1)+"::"+kind+"[]")
		names = append(names, name)
		l.values = append(l.values, "v."+name+"::"+tbl.Find(l.columns[i].Name).Cast)
	}
	l.from = "unnest(" + strings.Join(params, ", ") + ") AS v (" + strings.Join(names, ", ") + ")"
	return l
}

// matches returns the condition that joins the table t with the first n columns of the list.
func (l *valueList) matches(tbl *replica.Layout, n int) string {
	conditions := make([]string, n)
	for i := range conditions {
		conditions[i] = compare(tbl.Find(l.columns[i].Name), "=", l.values[i])
	}
	return strings.Join(conditions, " AND ")
}

func isBytes(c *dispatcher.Column) bool { return keycode.ClassOf(c.Type) == keycode.ClassBytes }

func textsOf(rows [][]dispatcher.Column, at int) []*string {
	texts := make([]*string, len(rows))
	for i := range rows {
		if v := &rows[i][at].Value; v.Kind != dispatcher.KindNull {
			texts[i] = &v.Text
		}
	}
	return texts
}

func bytesOf(rows [][]dispatcher.Column, at int) [][]byte {
	values := make([][]byte, len(rows))
	for i := range rows {
		if v := &rows[i][at].Value; v.Kind != dispatcher.KindNull {
			values[i] = replica.Bytes(v.Text)
		}
	}
	return values
}

// Keys implements [replica.Rows].
func (r rows) Keys(
	ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, key []replica.KeyColumn, after []dispatcher.Column, limit int,
) ([][]dispatcher.Column, error) {
	names, printed := make([]string, len(key)), make([]string, len(key))
	for i := range key {
		names[i] = "t." + quote(key[i].Name) // an unqualified name would sort by the text output column
		printed[i] = names[i] + "::text"
		switch typeOf(key[i].Type).base {
		case "bytea":
			printed[i] = names[i]
		case "timestamp with time zone", "money":
			return nil, replica.AmbiguousKey(tbl, &key[i])
		}
	}
	columns, where, args := strings.Join(names, ", "), "", []any(nil)
	if after != nil {
		v := unnest(tbl, [][]dispatcher.Column{after})
		parts, values := make([]*replica.Column, len(key)), make([]string, len(key))
		for i := range key {
			parts[i], values[i] = tbl.Find(key[i].Name), "(SELECT "+v.values[i]+" FROM "+v.from+")"
		}
		where, args = " WHERE "+follows(parts, values), v.args
	}
	found, err := tx.QueryContext(ctx, fmt.Sprintf("SELECT %s FROM %s AS t%s ORDER BY %s LIMIT %d",
		strings.Join(printed, ", "), tbl.Only+quoteTable(tbl.Name), where, columns, limit), args...)
	if err != nil {
		return nil, err
	}
	return replica.ReadKeys(found, key, printedValue)
}

// printedValue converts a key value that Keys selected.
func printedValue(_ string, stored any) (dispatcher.Value, error) {
	switch v := stored.(type) {
	case string:
		return dispatcher.Value{Kind: dispatcher.KindText, Text: v}, nil
	case []byte:
		return dispatcher.Value{Kind: dispatcher.KindBytes, Text: string(v)}, nil
	default:
		return dispatcher.Value{}, fmt.Errorf("unexpected key type %T", stored)
	}
}
