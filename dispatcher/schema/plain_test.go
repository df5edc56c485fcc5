package schema

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestPlainMigrations(t *testing.T) {
	a, b := fsm.TableRef{Schema: "public", Name: "a"}, fsm.TableRef{Schema: "public", Name: "b"}
	add := func(kind LiteralKind) []Action {
		return []Action{{Kind: ActionAddColumn, Column: Column{Name: "n", Default: &Literal{Kind: kind, Text: "5"}}}}
	}
	table := Table{Columns: []Column{{Name: "id"}}, Key: []string{"id"}}
	for name, c := range map[string]struct {
		steps []Step
		want  Change // zero if it is unsupported
	}{
		"no effect": {[]Step{{From: a, To: a, Actions: []Action{{Kind: ActionDropNotNull}}}}, Change{Kind: KindNothing}},
		"create": {
			[]Step{{To: a, Table: table, Copy: CopyOwn}, {From: b, To: b}},
			Change{Kind: KindCreate, Tables: []fsm.TableRef{a}, Columns: table.Columns, Key: table.Key},
		},
		"drops":  {[]Step{{From: a}, {From: b}}, Change{Kind: KindDrop, Tables: []fsm.TableRef{a, b}}},
		"rename": {[]Step{{From: a, To: b}}, Change{Kind: KindRename, Tables: []fsm.TableRef{a}, To: b}},
		"partitions": {
			[]Step{{From: a, To: a, Actions: add(LiteralPrinted)}, {From: b, To: b, Actions: add(LiteralPrinted)}},
			Change{Kind: KindAlter, Tables: []fsm.TableRef{a, b}, Actions: add(LiteralString)},
		},
		"two creates":       {steps: []Step{{To: a}, {To: b}}},
		"rewrite":           {steps: []Step{{From: a, To: a, Copy: CopyOwn}}},
		"rename and alter":  {steps: []Step{{From: a, To: b, Actions: add(LiteralNumber)}}},
		"truncate and drop": {steps: []Step{{From: a, To: a, Truncate: true}, {From: b}}},
		"different alters":  {steps: []Step{{From: a, To: a, Actions: add(LiteralNumber)}, {From: b, To: b, Actions: add(LiteralNull)}}},
	} {
		migration := Migration(c.steps)
		got := migration.Plain()
		if c.want.Kind == 0 {
			require.Equal(t, KindUnsupported, got.Kind, name)
			require.Equal(t, c.steps, got.Steps, name)
		} else {
			require.Equal(t, c.want, got, name)
		}
	}
}
