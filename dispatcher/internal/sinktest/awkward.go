package sinktest

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
)

// awkwardTexts checks that text which looks like SQL is stored unchanged as a table name, a column name, a key, an enum label
// and a default, and is harmless as a type name.
func awkwardTexts(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	p.load(t, "victim")
	for i, text := range []string{
		`'); DROP TABLE victim; --`, `"; DROP TABLE victim; --`, "`; DROP TABLE victim; #", `\'); DROP TABLE victim; --`, `\"x\`,
		`? $1 %s %I :a @b $$ /*`, "a\nb\tc", `x FROM weir_fence WHERE`, `' FROM weir_ddl " JOIN weir_gaps`,
	} {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			enum, added, renamed := `"`+text+`"`, "a"+text, "r"+text
			table := schema.Table{Key: []string{text}, Columns: []schema.Column{{Name: text, Type: "text"}, {Name: "e", Type: enum}}}
			row := func(key string) dispatcher.Change { return Row(Text(text, key), Typed("e", enum, text)) }
			w := f.Add(text)
			require.NoError(t, f.Write(w, dispatcher.Batch{
				Changes: []dispatcher.Change{row(text), row(added)}, Copy: &dispatcher.CopyProgress{Done: true, Table: &table},
			}))
			gone := dispatcher.Change{Op: dispatcher.OpDelete, Key: row(added).Key, PK: row(added).PK}
			require.NoError(t, f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{gone, row(text)}}))

			table.Columns = append(table.Columns, schema.Column{Name: added, Type: enum})
			f.Migrate(schema.Step{
				From: public(text).Ref(), To: public(renamed).Ref(), Table: table, Actions: []schema.Action{AddColumn(added, enum, text)},
			})
			require.Equal(t, Complete, State(t, f.Follow(renamed)))
			require.Equal(t, []string{text + "|" + text + "|" + text}, p.Query(t, "SELECT * FROM "+p.Table(public(renamed))))
			require.Contains(t, p.Columns(t, public(renamed)), added)
		})
	}
	require.Equal(t, "9|user", p.rows(t, "victim", "id", "v"))
}
