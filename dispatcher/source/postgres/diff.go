package postgres

import (
	"slices"

	"github.com/weir-project/weir/dispatcher/schema"
)

// diff returns the actions that turn one definition of a table into another. Columns are matched by number, which survives
// a rename. fill has the values of added columns in existing rows.
//
// exact is false if applying the actions at the sink may leave other rows than the source has, so that the table must be
// copied again. diff cannot see that a table was rewritten; the event triggers report that separately.
func diff(before, after *table, fill map[int]string) (actions []schema.Action, exact bool) {
	exact = slices.Equal(before.Key, after.Key) && before.checkPublished() == nil
	var renames, changes, additions []schema.Action
	for i := range after.Columns {
		now := &after.Columns[i]
		old := before.column(now.Number)
		if old == nil {
			additions = append(additions, addColumn(now, fill))
			exact = exact && now.Generated == ""
			continue
		}
		if old.Name != now.Name {
			renames = append(renames, schema.Action{Kind: schema.ActionRenameColumn, Name: old.Name, To: now.Name})
		}
		changes = append(changes, alterColumn(old, now)...)
		exact = exact && sameValues(old, now, after.inKey(now))
	}
	renames, ordered := orderRenames(renames)
	return slices.Concat(drops(before, after), renames, changes, additions), exact && ordered
}

// drops returns the actions that drop columns. Generated columns come first, because a sink that generates them too would
// refuse to drop the columns that they are computed from.
func drops(before, after *table) []schema.Action {
	var generated, ordinary []schema.Action
	for i := range before.Columns {
		old := &before.Columns[i]
		switch drop := (schema.Action{Kind: schema.ActionDropColumn, Name: old.Name}); {
		case after.column(old.Number) != nil:
		case old.Generated != "":
			generated = append(generated, drop)
		default:
			ordinary = append(ordinary, drop)
		}
	}
	return append(generated, ordinary...)
}

func addColumn(c *column, fill map[int]string) schema.Action {
	add := schema.Action{Kind: schema.ActionAddColumn, Column: c.forSink()}
	if value, ok := fill[c.Number]; ok {
		add.Column.Default = &schema.Literal{Kind: schema.LiteralPrinted, Text: value}
	}
	return add
}

func alterColumn(old, now *column) (actions []schema.Action) {
	if !old.hasTypeOf(now) {
		actions = append(actions, schema.Action{Kind: schema.ActionAlterType, Column: now.forSink()})
	}
	if old.NotNull && !now.NotNull {
		actions = append(actions, schema.Action{Kind: schema.ActionDropNotNull, Name: now.Name})
	}
	return actions
}

// sameValues reports whether a column still prints the same, provided that a rewrite has at most widened it. A change from
// timestamp to timestamptz, for example, needs no rewrite but adds an offset.
func sameValues(old, now *column, inKey bool) bool {
	kept := make(map[string]bool, len(now.Spelling))
	for _, item := range now.Spelling {
		kept[item] = true
	}
	return (old.TypeOID == now.TypeOID || (old.isText() && now.isText()) || widens(old, now, inKey)) && old.Expression == now.Expression &&
		!slices.ContainsFunc(old.Spelling, func(item string) bool { return !kept[item] })
}

// orderRenames sorts renames so that each new name is free when it is taken. If some renames form a cycle, as when two
// columns swap names, it leaves those out and returns false.
func orderRenames(renames []schema.Action) (ordered []schema.Action, ok bool) {
	for len(renames) > 0 {
		i := slices.IndexFunc(renames, func(a schema.Action) bool {
			return !slices.ContainsFunc(renames, func(other schema.Action) bool { return other.Name == a.To })
		})
		if i < 0 {
			return ordered, false
		}
		ordered = append(ordered, renames[i])
		renames = slices.Delete(renames, i, i+1)
	}
	return ordered, true
}
