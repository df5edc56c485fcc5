package schema

import "slices"

func parseCreateTable(c *cursor) (Change, error) {
	exists := c.accept("if", "not", "exists")
	ref, err := c.qualified()
	if err != nil {
		return Change{}, err
	}
	reject := func(why string) (Change, error) {
		change := unsupported(why, ref)
		change.Creates = true
		return change, nil
	}
	switch {
	case c.accept("partition", "of"):
		return reject("its columns come from the partitioned table (PARTITION OF)")
	case c.accept("of"):
		return reject("its columns come from a composite type (OF)")
	case !c.peek(0).punct("("):
		return reject("its columns and rows come from a query, and the log does not carry those rows as changes")
	}
	elements, err := c.parenthesized()
	if err != nil {
		return Change{}, err
	}
	switch {
	case c.peek(0).punct(")"):
		return Change{}, c.syntaxError("the end of the statement")
	case c.hasWord("as"):
		return reject("its rows come from a query, and the log does not carry them as changes")
	case c.hasWord("inherits"):
		return reject("some of its columns come from a parent table (INHERITS)")
	}
	change := Change{Kind: KindCreate, IfNotExists: exists}
	change.Tables = append(change.Tables, ref)
	if elements.done() {
		return change, nil
	}
	for _, element := range elements.split() {
		if element.peek(0).is("like") {
			return reject("its columns come from another table (LIKE)")
		}
		if err := element.tableElement(&change); err != nil {
			return Change{}, err
		}
	}
	for _, key := range change.Key {
		if !slices.ContainsFunc(change.Columns, func(col Column) bool { return col.Name == key }) {
			return reject("its primary key names column " + key + ", which it does not have")
		}
	}
	return change, nil
}

// tableElement parses a column or table constraint of CREATE TABLE.
func (c *cursor) tableElement(change *Change) error {
	if c.startsConstraint() {
		key, err := c.tableConstraint()
		if key != nil {
			change.Key = key
		}
		return err
	}
	col, isKey, err := c.column()
	if err != nil {
		return err
	}
	change.Columns = append(change.Columns, col)
	if isKey {
		change.Key = []string{col.Name}
	}
	return nil
}

// startsConstraint reports whether a table constraint follows. Its keywords are reserved, except EXCLUDE, which can also
// name a column.
func (c *cursor) startsConstraint() bool {
	t := c.peek(0)
	return t.is("constraint", "primary", "unique", "check", "foreign", "not") ||
		(t.is("exclude") && (c.peek(1).is("using") || c.peek(1).punct("(")))
}

// tableConstraint returns the columns of a primary key, nil for any other constraint.
func (c *cursor) tableConstraint() ([]string, error) {
	if c.accept("constraint") {
		if _, err := c.name("a constraint name"); err != nil {
			return nil, err
		}
	}
	if !c.accept("primary", "key") || c.peek(0).is("using") { // USING INDEX does not list the columns
		return nil, nil
	}
	return c.names()
}

// column parses a column definition with its constraints.
func (c *cursor) column() (col Column, isKey bool, err error) {
	col.Name, err = c.name("a column name")
	if err != nil {
		return Column{}, false, err
	}
	serial := false
	col.Type, serial, err = c.dataType()
	if err != nil {
		return Column{}, false, err
	}
	if !c.done() && !c.peek(0).is(constraintWords()...) {
		return Column{}, false, c.syntaxError("a comma or a constraint of column " + col.Name)
	}
	col.Computed, col.NotNull = serial, serial
	for !c.done() {
		switch {
		case c.accept("not", "null"):
			col.NotNull = true
		case c.accept("primary", "key"):
			isKey, col.NotNull = true, true
		case c.accept("default"):
			col.Default, col.Computed = nil, false
			if value, ok := constant(c.expression(), col.Type); ok {
				col.Default = &value
			} else {
				col.Computed = true
			}
		case c.accept("generated"):
			col.Computed = true
		default:
			c.skipItem() // replicas do not need other constraints
		}
	}
	return col, isKey, nil
}

// constraintWords returns the keywords that may follow a column's type.
func constraintWords() []string {
	return []string{
		"constraint", "not", "null", "primary", "unique", "check", "references", "generated", "collate", "deferrable", "initially",
		"default", "storage", "compression", "options",
	}
}

// expression consumes a default expression, up to the keyword of the next constraint.
func (c *cursor) expression() []token {
	from := c.at
	for first := true; !c.done(); first = false {
		t := c.peek(0)
		comparison := !first && c.tokens[c.at-1].is("is")
		if !first && !comparison && t.is(constraintWords()...) {
			break
		}
		c.skipItem()
	}
	return c.tokens[from:c.at]
}
