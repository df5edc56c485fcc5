package sinktest

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// Always is a lease check that always passes.
func Always() error { return nil }

// At returns the position just after the rows of ts.
func At(ts uint64) fsm.Position { return fsm.Position{TS: ts, Stage: fsm.StageRows} }

// Typed returns a column as a source would deliver it.
func Typed(name, declared, text string) dispatcher.Column {
	kind := dispatcher.KindText
	switch keycode.ClassOf(declared) {
	case keycode.ClassInteger, keycode.ClassDecimal, keycode.ClassFloat:
		kind = dispatcher.KindNumber
	case keycode.ClassBool:
		kind = dispatcher.KindBool
	case keycode.ClassBytes:
		kind = dispatcher.KindBytes
	case keycode.ClassText:
	}
	return dispatcher.Column{Name: name, Type: declared, Value: dispatcher.Value{Kind: kind, Text: text}}
}

// ID returns the key column of the default test table.
func ID(v int) dispatcher.Column { return Typed("id", "bigint", fmt.Sprint(v)) }

// Text returns a text column.
func Text(name, v string) dispatcher.Column { return Typed(name, "text", v) }

// Key returns an encoded primary key.
func Key(pk ...dispatcher.Column) string {
	key, err := keycode.Encode(pk)
	if err != nil {
		panic(err)
	}
	return key
}

// Between returns the span of ids in [from, to). Zero means unbounded.
func Between(from, to int) fsm.Span {
	s := fsm.Span{}
	if from > 0 {
		s.Start = Key(ID(from))
	}
	if to > 0 {
		s.End = Key(ID(to))
	}
	return s
}

// Row returns an upsert whose first column is the key.
func Row(columns ...dispatcher.Column) dispatcher.Change {
	return dispatcher.Change{Op: dispatcher.OpUpsert, Key: Key(columns[0]), PK: columns[:1], Columns: columns}
}

// Rows returns upserts. Each column is "NAME TYPE VALUE", with _ for a space in the type. The first column is the key.
func Rows(rows ...[]string) []dispatcher.Change {
	changes := make([]dispatcher.Change, len(rows))
	for i, row := range rows {
		var columns []dispatcher.Column
		for _, text := range row {
			f := strings.SplitN(text, " ", 3)
			c := Typed(f[0], strings.ReplaceAll(f[1], "_", " "), f[2])
			if f[2] == "NULL" {
				c.Value = dispatcher.Value{Kind: dispatcher.KindNull}
			}
			columns = append(columns, c)
		}
		changes[i] = Row(columns...)
	}
	return changes
}

// Put returns an upsert for the default test table.
func Put(id int, v string) dispatcher.Change { return Row(ID(id), Text("v", v)) }

// Delete returns a delete for the default test table.
func Delete(id int) dispatcher.Change {
	pk := []dispatcher.Column{ID(id)}
	return dispatcher.Change{Op: dispatcher.OpDelete, Key: Key(pk...), PK: pk}
}

// DDL returns the schema change for a statement at ts in run 1.
func DDL(ts uint64, statement string) dispatcher.DDL {
	change := schema.Message{SQL: statement}.Change()
	return dispatcher.DDL{
		Key:    dispatcher.DDLKey{Changefeed: "shop", Run: 1, Position: fsm.Position{TS: ts, Stage: fsm.StageDDL}},
		Change: change, Statement: statement, Spec: change.Spec(statement),
	}
}
