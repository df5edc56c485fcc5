package schema

import (
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

func parseAlter(c *cursor) (statement, error) {
	switch {
	case c.accept("table"):
		return parseAlterTable(c)
	case c.accept("schema"):
		if c.hasWord("rename") {
			return statement{change: unsupported("it renames the schema of all its tables; rename the tables in separate statements")}, nil
		}
		return nothing(), nil
	case c.peek(0).is("type"):
		if c.hasWord("attribute") {
			return statement{
				change: unsupported("it changes the fields of a type, and with them values of columns that the log does not carry"),
			}, nil
		}
		return nothing(), nil
	default:
		return nothing(), nil
	}
}

func parseAlterTable(c *cursor) (statement, error) {
	s := statement{change: Change{Kind: KindNothing}, tag: tagAlter}
	if c.accept("all", "in", "tablespace") {
		return s, nil
	}
	c.accept("if", "exists")
	ref, err := c.relation()
	if err != nil {
		return s, err
	}
	s.change, err = parseAlterActions(c, ref)
	if s.change.Kind == KindNothing {
		s.harmlessTo = ref.Name
	}
	return s, err
}

func parseAlterActions(c *cursor, ref fsm.TableRef) (Change, error) {
	switch {
	case c.accept("rename"):
		return parseRename(c, ref)
	case c.accept("set", "schema"):
		to, err := c.name("a schema name")
		if err != nil {
			return Change{}, err
		}
		return Change{Kind: KindRename, Tables: []fsm.TableRef{ref}, To: fsm.TableRef{Schema: to, Name: ref.Name}}, c.end()
	case c.accept("attach", "partition"), c.accept("detach", "partition"):
		return Change{Kind: KindNothing}, nil // the log reports rows under their partition's name
	}
	change := Change{Kind: KindAlter, Tables: []fsm.TableRef{ref}}
	for _, part := range c.split() {
		if err := part.alterAction(&change); err != nil {
			return Change{}, err
		}
		if change.Kind == KindUnsupported {
			return change, nil
		}
	}
	if len(change.Actions) == 0 {
		return Change{Kind: KindNothing}, nil
	}
	return change, nil
}

func parseRename(c *cursor, ref fsm.TableRef) (Change, error) {
	tables := []fsm.TableRef{ref}
	switch {
	case c.accept("constraint"):
		return Change{Kind: KindNothing}, nil
	case c.accept("to"):
		to, err := c.name("the new table name")
		if err != nil {
			return Change{}, err
		}
		return Change{Kind: KindRename, Tables: tables, To: fsm.TableRef{Schema: ref.Schema, Name: to}}, c.end()
	}
	c.accept("column")
	from, err := c.name("a column name")
	if err != nil {
		return Change{}, err
	}
	if !c.accept("to") {
		return Change{}, c.syntaxError("TO")
	}
	to, err := c.name("the new column name")
	if err != nil {
		return Change{}, err
	}
	return Change{Kind: KindAlter, Tables: tables, Actions: []Action{{Kind: ActionRenameColumn, Name: from, To: to}}}, c.end()
}

// alterAction parses one action, and appends it to change if it affects a replica.
func (c *cursor) alterAction(change *Change) error {
	reject := func(why string) { *change = unsupported(why, change.Tables...) }
	switch {
	case c.accept("add"):
		return c.addAction(change)
	case c.accept("drop", "constraint"):
		return nil // the replica keeps its primary key until a new one replaces it
	case c.accept("drop"):
		c.accept("column")
		c.accept("if", "exists")
		name, err := c.name("a column name")
		change.Actions = append(change.Actions, Action{Kind: ActionDropColumn, Name: name})
		return err
	case c.accept("alter", "constraint"):
		return nil
	case c.accept("alter"):
		return c.alterColumn(change)
	case c.accept("set", "logged"), c.accept("set", "unlogged"):
		reject("rows that were written while a table is unlogged are not in the WAL")
		return nil
	case c.accept("replica", "identity", "nothing"):
		reject("updates and deletes of the table are no longer logged")
		return nil
	case c.accept("replica", "identity", "using", "index"):
		if c.peek(0).text != change.Tables[0].Name+"_pkey" {
			reject("the log may no longer identify updated and deleted rows by their primary key; use REPLICA IDENTITY DEFAULT or FULL")
		}
		return nil
	case c.peek(0).is("set", "reset", "inherit", "no", "of", "not", "owner", "replica", "enable", "disable",
		"force", "cluster", "validate", "options"):
		return nil
	default:
		reject("unrecognized ALTER TABLE action")
		return nil
	}
}

func (c *cursor) addAction(change *Change) error {
	if c.startsConstraint() {
		if using := c.hasWord("using") && c.hasWord("primary"); using {
			*change = unsupported("its primary key is defined by an index; list the columns: ADD PRIMARY KEY (COLUMNS)", change.Tables...)
			return nil
		}
		key, err := c.tableConstraint()
		if key != nil {
			change.Actions = append(change.Actions, Action{Kind: ActionSetKey, Key: key})
		}
		return err
	}
	c.accept("column")
	c.accept("if", "not", "exists")
	col, isKey, err := c.column()
	if err != nil {
		return err
	}
	change.Actions = append(change.Actions, Action{Kind: ActionAddColumn, Column: col})
	if isKey {
		change.Actions = append(change.Actions, Action{Kind: ActionSetKey, Key: []string{col.Name}})
	}
	return nil
}

func (c *cursor) alterColumn(change *Change) error {
	c.accept("column")
	name, err := c.name("a column name")
	if err != nil {
		return err
	}
	switch {
	case c.accept("set", "data", "type"), c.accept("type"):
	case c.accept("set", "expression"):
		*change = unsupported("it recomputes the column in all rows, and the log does not carry the new values", change.Tables...)
		return nil
	case c.peek(0).is("set", "drop", "reset", "add", "restart"):
		return nil
	default:
		return c.syntaxError("an action for column " + name)
	}
	declared, _, err := c.dataType()
	if err != nil {
		return err
	}
	if c.accept("collate") {
		if _, err := c.qualified(); err != nil {
			return err
		}
	}
	action := Action{Kind: ActionAlterType, Column: Column{Name: name, Type: declared}}
	if c.accept("using") {
		action.Using = !isCastOf(c.tokens[c.at:], name, declared)
		if action.Using && !c.done() {
			action.Expression = c.text[c.peek(0).start:c.tokens[len(c.tokens)-1].end]
		}
		c.at = len(c.tokens)
	}
	change.Actions = append(change.Actions, action)
	return c.end()
}

// isCastOf reports whether an expression only casts the column to its new type, which a sink can do without the expression.
func isCastOf(tokens []token, column, newType string) bool {
	tokens, casts := unwrap(tokens)
	return len(tokens) == 1 && tokens[0].kind == tokenWord && tokens[0].text == column &&
		!slices.ContainsFunc(casts, func(cast string) bool { return mayChangeValues(cast, newType) })
}

// mayChangeValues reports whether casting a column to one type on the way to its new type can give another result than the
// direct conversion. For example, TYPE numeric USING price::integer rounds every price. Only casts that are known to be
// harmless return false.
func mayChangeValues(cast, newType string) bool {
	cast, newType = strings.TrimPrefix(cast, "public."), strings.TrimPrefix(newType, "public.")
	unbounded, _, _ := strings.Cut(newType, "(")
	integers := []string{"smallint", "integer", "bigint"}
	switch {
	case cast == newType, cast == unbounded:
		return false
	case slices.Contains(integers, cast): // a narrower integer fails instead of changing a value
		return newType != "boolean" && !slices.Contains(integers, newType)
	default: // text is the usual way from one enum to another
		return !slices.Contains([]string{"text", "character varying"}, strings.TrimSuffix(cast, "[]"))
	}
}
