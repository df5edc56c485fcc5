package schema

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Without returns the change with the given tables left out. The runtime uses it for tables whose replicas already reflect
// a later state of the source, and for tables that must not get a replica.
//
// If a table is renamed to one of these names, the result drops its replica instead, because nothing would update that any
// more. An unsupported change is returned unchanged, since it may affect more tables than it lists.
func (c *Change) Without(tables []fsm.TableRef) Change {
	if len(tables) == 0 || c.Kind == KindUnsupported {
		return *c
	}
	spared := func(table fsm.TableRef) bool { return slices.Contains(tables, table) }
	if c.Kind == KindMigration {
		return Migration(stepsWithout(c.Steps, spared))
	}
	rest := *c
	rest.Tables = slices.DeleteFunc(slices.Clone(c.Tables), spared)
	switch {
	case len(rest.Tables) == 0:
		return Change{Kind: KindNothing}
	case c.Kind == KindRename && spared(c.To):
		return Change{Kind: KindDrop, Tables: rest.Tables}
	default:
		return rest
	}
}

func stepsWithout(steps []Step, spared func(fsm.TableRef) bool) (rest []Step) {
	none := fsm.TableRef{}
	for _, s := range steps {
		if spared(s.To) {
			s = Step{From: s.From, Before: s.Before}
		}
		if spared(s.From) {
			s.From = none
			s.Copy = max(s.Copy, CopyOwn)
		}
		if s.From != none || s.To != none {
			rest = append(rest, s)
		}
	}
	return rest
}
