package schema

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Without returns the part of the change that leaves the given tables alone. It is for tables whose replicas already reflect a
// later state of the source, and for tables that must not get a replica.
//
// A table that is renamed to one of these names is dropped instead, because nothing will update its replica any more. An
// unsupported change stays as it is, since it may affect more tables than it lists.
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
