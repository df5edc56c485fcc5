package schema_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

func TestAMigrationHasStepsOnlyForTheTablesThatMove(t *testing.T) {
	ref := func(name string) fsm.TableRef { return fsm.TableRef{Name: name} }
	effect := func(id fsm.SourceID, from, to string) schema.Effect {
		table := schema.Table{Columns: []schema.Column{{Name: fmt.Sprint("of", id)}}}
		return schema.Effect{ID: id, From: ref(from), To: ref(to), Table: table, FormerColumns: []string{table.Columns[0].Name}}
	}
	move := func(id fsm.SourceID, from, to string) fsm.TableMove {
		return fsm.TableMove{ID: id, From: ref(from), To: ref(to)}
	}
	change := schema.MigrationOf([]schema.Effect{effect(1, "x", "z"), effect(2, "y", "x")}, func(fsm.TableRef) bool { return true })
	for name, test := range map[string]struct {
		moves []fsm.TableMove
		want  []string
	}{
		"only the promoted table": {[]fsm.TableMove{move(2, "y", "x")}, []string{"y>x of2 copy=true"}},
		"only the retired table":  {[]fsm.TableMove{move(1, "x", "z")}, []string{"x>z of1 copy=true"}},
		"the retired one leaves":  {[]fsm.TableMove{move(1, "x", "")}, []string{"x> copy=false"}},
		"a lost table is evicted": {[]fsm.TableMove{move(2, "y", "x"), move(9, "x", "")}, []string{"y>x of2 copy=true"}},
		"an id is used again":     {[]fsm.TableMove{move(1, "lost", "z")}, []string{">z of1 copy=true"}},
		"both":                    {[]fsm.TableMove{move(1, "x", "z"), move(2, "y", "x")}, []string{">z of1 copy=true", "y> copy=false", "x>x of2 copy=true"}},
	} {
		var got []string
		for _, s := range change.Among(test.moves).Steps {
			text := s.From.Name + ">" + s.To.Name
			for _, c := range s.Table.Columns {
				text += " " + c.Name
			}
			got = append(got, fmt.Sprintf("%s copy=%t", text, s.Copy != 0))
		}
		require.Equal(t, test.want, got, name)
	}
}
