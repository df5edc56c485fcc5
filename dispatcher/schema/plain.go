package schema

import (
	"reflect"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Plain returns a [KindMigration] as a change of another kind, for a sink that does not track copies. If no single change has the
// same effect, the result is a [KindUnsupported] that keeps the steps. A change of any other kind is returned as it is.
func (c *Change) Plain() Change {
	if c.Kind != KindMigration {
		return *c
	}
	all := Change{Kind: KindNothing}
	for i := range c.Steps {
		switch next := c.Steps[i].plain(); {
		case next.Kind == KindNothing:
		case all.Kind == KindNothing && next.Kind != KindUnsupported:
			all = next
		case all.canInclude(&next):
			all.Tables = append(all.Tables, next.Tables...)
		default:
			refused := unsupported("one transaction makes several schema changes, which this sink cannot apply together", c.Tables...)
			refused.Steps = c.Steps
			return refused
		}
	}
	return all
}

// canInclude reports whether two changes do the same to their tables.
func (c *Change) canInclude(other *Change) bool {
	takesManyTables := c.Kind == KindDrop || c.Kind == KindTruncate || c.Kind == KindAlter
	return takesManyTables && c.Kind == other.Kind && reflect.DeepEqual(c.Actions, other.Actions)
}

func (s *Step) plain() Change {
	var none fsm.TableRef
	switch {
	case s.From == none:
		return Change{Kind: KindCreate, Tables: []fsm.TableRef{s.To}, Columns: s.Table.Columns, Key: s.Table.Key}
	case s.To == none:
		return Change{Kind: KindDrop, Tables: []fsm.TableRef{s.From}}
	case s.Copy != 0 || s.Reason != "":
		return Change{Kind: KindUnsupported}
	}
	var parts []Change
	if s.Truncate {
		parts = append(parts, Truncate(s.From))
	}
	if actions := plainActions(s.Actions); len(actions) > 0 {
		parts = append(parts, Change{Kind: KindAlter, Tables: []fsm.TableRef{s.From}, Actions: actions})
	}
	if s.From != s.To {
		parts = append(parts, Change{Kind: KindRename, Tables: []fsm.TableRef{s.From}, To: s.To})
	}
	switch len(parts) {
	case 0:
		return Change{Kind: KindNothing}
	case 1:
		return parts[0]
	default:
		return Change{Kind: KindUnsupported}
	}
}

// plainActions removes what only migrations have. A printed value is also a valid string constant of its type.
func plainActions(actions []Action) []Action {
	actions = slices.DeleteFunc(slices.Clone(actions), func(a Action) bool { return a.Kind == ActionDropNotNull })
	for i := range actions {
		if column := &actions[i].Column; column.Default != nil && column.Default.Kind == LiteralPrinted {
			column.Default = &Literal{Kind: LiteralString, Text: column.Default.Text}
		}
	}
	return actions
}
