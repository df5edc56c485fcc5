package verify

import (
	"slices"
	"strconv"
	"strings"
)

// statement builds a query on one end, whose table has the alias t.
type statement struct {
	*end
	args []any
}

func (e *end) name(c *Column) string {
	if e.product == MySQL {
		return "t.`" + strings.ReplaceAll(c.Name, "`", "``") + "`"
	}
	return "t." + quote(c.Name)
}

func (e *end) selectList() string {
	names := make([]string, len(e.columns))
	for i := range e.columns {
		names[i] = e.name(&e.columns[i])
		if e.product == SQLite { // the driver would convert the values of a column that is declared as a date
			names[i] = "+" + names[i]
		}
	}
	if !e.atSink {
		names = append(names, "t.xmin")
	}
	if e.product == SQLite {
		names = append(names, e.hasWrongClass())
	}
	return "SELECT " + strings.Join(names, ", ")
}

// hasWrongClass returns the condition that a value at SQLite has another storage class than Weir writes. SQLite lets any column hold any
// class, and a blob never equals the text with the same bytes.
func (e *end) hasWrongClass() string {
	tests := []string{"0"}
	for i := range e.columns {
		name := e.name(&e.columns[i])
		if classes := e.forms[i].storageClasses(&e.columns[i]); classes != "" {
			tests = append(tests, "WHEN typeof("+name+") NOT IN ('null', "+classes+") AND "+name+" IS NOT 'NaN' THEN 1")
		}
	}
	if len(tests) == 1 {
		return tests[0]
	}
	return "CASE " + strings.Join(tests[1:], " ") + " ELSE 0 END" // a chain of OR would exceed the limit on an expression's depth
}

// operand returns the expression for a key column in a comparison. At PostgreSQL, operands are cast to the column's base
// type, and operators are qualified with the schema of the index's operator class. A plain operator would depend on the
// search path, and could compare a citext key as text.
func (s *statement) operand(i int) string {
	if s.product == PostgreSQL {
		return s.name(&s.columns[i]) + "::" + s.columns[i].Type
	}
	return s.name(&s.columns[i])
}

func (s *statement) operator(i int, name string) string {
	if s.product == PostgreSQL {
		return " OPERATOR(" + s.columns[i].operators + "." + name + ") "
	}
	return " " + name + " "
}

// value adds a parameter for a key column. Parameters must be added in the order of their appearance.
func (s *statement) value(i int, text string) string {
	if s.product == PostgreSQL {
		s.args = append(s.args, text)
		return "$" + strconv.Itoa(len(s.args)) + "::" + s.columns[i].Type
	}
	s.args = append(s.args, s.forms[i].argument(text))
	if declared, _, ok := strings.Cut(s.columns[i].Type, ")"); ok && s.product == MySQL && strings.HasPrefix(declared, "decimal(") {
		return "CAST(? AS " + declared + "))" // text would be compared as a float
	}
	return "?"
}

func (s *statement) test(i int, operator string, values []string) string {
	return s.operand(i) + s.operator(i, operator) + s.value(i, values[i])
}

// tuple returns the key's columns, in the order of this end's index, as formatted by item.
func (s *statement) tuple(item func(i int) string) string {
	items := make([]string, len(s.order))
	for n, i := range s.order {
		items[n] = item(i)
	}
	return strings.Join(items, ", ")
}

// bound compares the key with > or <=.
func (s *statement) bound(operator string, k key) string {
	values, first := k.values(), s.order[0]
	// MySQL does not use an index for a row comparison, and PostgreSQL takes a single operator name for one.
	if s.product == MySQL || slices.ContainsFunc(s.order, func(i int) bool { return s.columns[i].operators != s.columns[first].operators }) {
		return s.boundByColumn(operator, s.order, values)
	}
	return "(" + s.tuple(s.operand) + ")" + s.operator(first, operator) +
		"(" + s.tuple(func(i int) string { return s.value(i, values[i]) }) + ")"
}

func (s *statement) boundByColumn(operator string, order []int, values []string) string {
	i, strict := order[0], operator[:1]
	if len(order) == 1 {
		return s.test(i, operator, values)
	}
	// The first test is redundant, but lets the index scan begin or end at the value.
	return s.test(i, strict+"=", values) + " AND (" + s.test(i, strict, values) + " OR " + s.test(i, "=", values) + " AND " +
		s.boundByColumn(operator, order[1:], values) + ")"
}

// rangeQuery selects up to limit rows after one key and up to another, in this end's key order. An empty key is no bound.
func (e *end) rangeQuery(after, through key, limit int) (sql string, args []any) {
	s := &statement{end: e}
	conditions := []string{"true"}
	if after != "" {
		conditions = append(conditions, s.bound(">", after))
	}
	if through != "" {
		conditions = append(conditions, s.bound("<=", through))
	}
	return e.selectList() + " FROM " + e.layout.From + " AS t WHERE " + strings.Join(conditions, " AND ") +
		" ORDER BY " + s.tuple(func(i int) string { return e.name(&e.columns[i]) }) + " LIMIT " + strconv.Itoa(limit), s.args
}

// lookUpQuery selects the rows with the given keys.
func (e *end) lookUpQuery(keys []key) (sql string, args []any) {
	s := &statement{end: e}
	tuples := make([]string, len(keys))
	for n, k := range keys {
		values := k.values()
		tuples[n] = "(" + s.tuple(func(i int) string { return s.value(i, values[i]) }) + ")"
	}
	list := strings.Join(tuples, ", ")
	if e.product == MySQL {
		return e.selectList() + " FROM " + e.layout.From + " AS t WHERE (" + s.tuple(s.operand) + ") IN (" + list + ")", s.args
	}
	matches := make([]string, len(e.order))
	for n, i := range e.order {
		matches[n] = s.operand(i) + s.operator(i, "=") + "wanted.column" + strconv.Itoa(n+1)
	}
	return e.selectList() + " FROM (VALUES " + list + ") AS wanted CROSS JOIN " + e.layout.From + " AS t WHERE " +
		strings.Join(matches, " AND "), s.args
}
