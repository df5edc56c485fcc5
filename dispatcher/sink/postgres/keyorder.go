package postgres

import (
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// PostgreSQL looks a plain = or > up in the search path, and the session's path may lack the schema of an extension's type
// (see searchpath.go). A citext key would then be compared as text, with another result and without its index.
//
// Statements therefore take the operators from the key's index, and qualify them with their schema. They also cast both
// operands to the type for which those operators are declared, so that no other overload is a closer match.

// keyOperatorsQuery is a subquery that returns the schema and the operand type of the operators for the column a of the
// index i. It returns no row for a column outside the index. If the operators are declared for a pseudo-type, such as
// anyenum, the operand type is the column's own type, or its base type if it is a domain.
const keyOperatorsQuery = `SELECT oprnamespace::regnamespace::text AS operators, (
		WITH RECURSIVE chain AS (
			SELECT typname, typnamespace, typbasetype FROM pg_type
				WHERE oid = CASE declared.typtype WHEN 'p' THEN a.atttypid ELSE opcintype END
			UNION ALL ` + baseOfChain + `)
		SELECT format('%s.%I', typnamespace::regnamespace, typname) FROM chain WHERE typbasetype = 0) AS operand
	FROM pg_opclass class JOIN pg_type declared ON declared.oid = opcintype
		JOIN pg_amop ON amopfamily = opcfamily AND amoplefttype = opcintype AND amoprighttype = opcintype AND amopstrategy = 3
		JOIN pg_operator o ON o.oid = amopopr
	WHERE class.oid = i.indclass[array_position(i.indkey::int2[], a.attnum)]`

func operator(c *replica.Column, name string) string {
	if c.Operators == "" {
		return " " + name + " "
	}
	return " OPERATOR(" + c.Operators + "." + name + ") "
}

func operand(c *replica.Column, expression string) string {
	if c.Operand == "" {
		return expression
	}
	return expression + "::" + c.Operand
}

// compare returns the condition that compares a key column of the table t with a value.
func compare(c *replica.Column, name, value string) string {
	return operand(c, "t."+quote(c.Name)) + operator(c, name) + operand(c, value)
}

// follows returns the condition for the rows of the table t whose key sorts after the values.
func follows(key []*replica.Column, values []string) string {
	if !slices.ContainsFunc(key, func(c *replica.Column) bool { return c.Operators != key[0].Operators }) {
		left, right := make([]string, len(key)), make([]string, len(key))
		for i, c := range key {
			left[i], right[i] = operand(c, "t."+quote(c.Name)), operand(c, values[i])
		}
		return "(" + strings.Join(left, ", ") + ")" + operator(key[0], ">") + "(" + strings.Join(right, ", ") + ")"
	}
	// The operators are in several schemas, and a row comparison takes a single operator name, so compare column by column.
	// The leading >= lets the index scan start at the first value.
	return compare(key[0], ">=", values[0]) + " AND (" + compare(key[0], ">", values[0]) + " OR " + follows(key[1:], values[1:]) + ")"
}
