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
	for i := range before.Columns {
		if old := &before.Columns[i]; after.column(old.Number) == nil {
			actions = append(actions, schema.Action{Kind: schema.ActionDropColumn, Name: old.Name})
		}
	}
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
		exact = exact && sameValues(old, now)
	}
	renames, ordered := orderRenames(renames)
	return slices.Concat(actions, renames, changes, additions), exact && ordered
}

// dropsByName returns actions that drop the columns which a table has and its successor of the same name lacks. Without
// them, the sink would keep those columns, because it takes unknown columns for ones that the user has added.
func dropsByName(old, successor *table) (actions []schema.Action) {
	for i := range old.Columns {
		if name := old.Columns[i].Name; !slices.ContainsFunc(successor.Columns, func(c column) bool { return c.Name == name }) {
			actions = append(actions, schema.Action{Kind: schema.ActionDropColumn, Name: name})
		}
	}
	return actions
}

func addColumn(c *column, fill map[int]string) schema.Action {
	add := schema.Action{Kind: schema.ActionAddColumn, Column: c.forSink()}
	if value, ok := fill[c.Number]; ok {
		add.Column.Default = &schema.Literal{Kind: schema.LiteralPrinted, Text: value}
	}
	return add
}

func alterColumn(old, now *column) (actions []schema.Action) {
	if old.TypeOID != now.TypeOID || old.Typmod != now.Typmod {
		actions = append(actions, schema.Action{Kind: schema.ActionAlterType, Column: now.forSink()})
	}
	if old.NotNull && !now.NotNull {
		actions = append(actions, schema.Action{Kind: schema.ActionDropNotNull, Name: now.Name})
	}
	return actions
}

// The oids of text and varchar, whose values print alike.
const oidText, oidVarchar = 25, 1043

// sameValues reports whether a column that was not rewritten still prints the same. A change from timestamp to timestamptz,
// for example, needs no rewrite but adds an offset.
func sameValues(old, now *column) bool {
	isText := func(c *column) bool { return c.TypeOID == oidText || c.TypeOID == oidVarchar }
	kept := make(map[string]bool, len(now.Spelling))
	for _, item := range now.Spelling {
		kept[item] = true
	}
	return (old.TypeOID == now.TypeOID || (isText(old) && isText(now))) && old.Expression == now.Expression &&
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
