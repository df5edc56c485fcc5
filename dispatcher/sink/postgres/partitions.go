package postgres

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
)

// partitions implements [replica.Partitions].
type partitions struct{}

// parentMark is the constraint that identifies a table from which partitions inherit. It also keeps rows out of that table.
const parentMark = replica.ReservedPrefix + "parent"

func isMarked(relation string) string {
	return "EXISTS (SELECT FROM pg_constraint WHERE conrelid = " + relation + " AND conname = '" + parentMark + "')"
}

// Node implements [replica.Partitions].
func (partitions) Node(ctx context.Context, tx sqltoken.Tx, table string) (node replica.Node, err error) {
	var kind, parentSchema, parentName string
	var marked bool
	schema, name := splitTable(table)
	err = tx.QueryRowContext(ctx, `SELECT r.relkind::text, `+isMarked("r.oid")+`, coalesce(pg_get_expr(r.relpartbound, 0), ''),
	EXISTS (SELECT FROM pg_inherits WHERE inhrelid = r.oid), coalesce(up.nspname::text, ''), coalesce(up.relname::text, '')
FROM pg_class r LEFT JOIN LATERAL (
	SELECT nspname, p.relname FROM pg_inherits JOIN pg_class p ON p.oid = inhparent JOIN pg_namespace n ON n.oid = p.relnamespace
	WHERE inhrelid = r.oid AND (p.relkind = 'p' OR `+isMarked("p.oid")+`) LIMIT 1
) AS up ON true WHERE r.oid = `+oid, schema, name).Scan(&kind, &marked, &node.Bound, &node.Inherits, &parentSchema, &parentName)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return node, nil
	case err != nil:
		return node, fmt.Errorf("look up table %s: %w", table, err)
	case kind == "p":
		node.Kind = replica.NodePartitioned
	case marked:
		node.Kind = replica.NodeInherited
	case kind == "v":
		node.Kind = replica.NodeView
	default:
		node.Kind = replica.NodeOther
	}
	if parentName != "" {
		node.Parent = joinTable(parentSchema, parentName)
	}
	return node, nil
}

// Descendants implements [replica.Partitions]. Each table comes after its parent.
func (partitions) Descendants(ctx context.Context, tx sqltoken.Tx, parent string) ([]string, error) {
	return listTree(ctx, tx, parent, "SELECT inhrelid FROM pg_inherits WHERE inhparent = "+oid)
}

// Family implements [replica.Partitions].
func (partitions) Family(ctx context.Context, tx sqltoken.Tx, table string) ([]string, error) {
	return listTree(ctx, tx, table, `WITH RECURSIVE up (id) AS (SELECT `+oid+` UNION SELECT inhparent FROM up JOIN pg_inherits ON inhrelid = id)
		SELECT id FROM up`)
}

// listTree lists the tables whose oids the query start finds for a table, and all tables below them.
func listTree(ctx context.Context, tx sqltoken.Tx, parent, start string) (tables []string, err error) {
	var text string
	schema, name := splitTable(parent)
	err = tx.QueryRowContext(ctx, `WITH RECURSIVE tree (id, depth) AS (
	SELECT id, 1 FROM (`+start+`) AS top (id)
	UNION ALL SELECT inhrelid, depth + 1 FROM tree JOIN pg_inherits ON inhparent = id
) SELECT coalesce(json_agg(json_build_array(nspname, relname) ORDER BY depth, id), '[]')::text
FROM (SELECT id, max(depth) AS depth FROM tree GROUP BY id) AS tree
	JOIN pg_class r ON r.oid = id JOIN pg_namespace n ON n.oid = relnamespace`, schema, name).Scan(&text)
	var names [][2]string
	if err == nil {
		err = json.Unmarshal([]byte(text), &names)
	}
	if err != nil {
		return nil, fmt.Errorf("list the partitions of table %s: %w", parent, err)
	}
	for _, pair := range names {
		tables = append(tables, joinTable(pair[0], pair[1]))
	}
	return tables, nil
}

// Lock implements [replica.Partitions]. It also turns off the statement timeout for the transaction, because attaching a
// table reads all of its rows.
func (partitions) Lock(ctx context.Context, tx sqltoken.Tx, root string) error {
	if err := advisoryLock(ctx, tx, root); err != nil {
		return err
	}
	return replica.Exec(ctx, tx, "SELECT set_config('statement_timeout', '0', true)")
}

// CreateParent implements [replica.Partitions]. The parent has no primary key and allows NULL, because each partition has its own
// key, and a constraint of the parent would have to hold in all of them.
func (partitions) CreateParent(ctx context.Context, tx sqltoken.Tx, name, like string, source *schema.Parent, declarative bool) error {
	namespace, _ := splitTable(name)
	if err := ensureSchema(ctx, tx, namespace); err != nil {
		return err
	}
	rest := ", CONSTRAINT " + parentMark + " CHECK (false) NO INHERIT)"
	if declarative {
		if !slices.Contains([]string{"RANGE", "LIST", "HASH"}, source.Strategy) {
			return replica.Reject("table %s has an unknown partitioning strategy", name)
		}
		key := make([]string, len(source.Key))
		for i, column := range source.Key {
			key[i] = quote(column)
		}
		rest = ") PARTITION BY " + source.Strategy + " (" + strings.Join(key, ", ") + ")"
	}
	var columns string
	if err := tx.QueryRowContext(ctx, parentColumnsQuery, quoteTable(like), source.Columns).Scan(&columns); err != nil {
		return err
	}
	return replica.Exec(ctx, tx, "CREATE TABLE "+quoteTable(name)+" ("+columns+rest)
}

// parentColumnsQuery returns the definitions of the columns of the table $1 without their constraints and defaults. Those that $2 names
// come first, in that order.
const parentColumnsQuery = `SELECT string_agg(concat_ws(' ', quote_ident(attname), format_type(atttypid, atttypmod),
		'COLLATE ' || nullif(attcollation, (SELECT typcollation FROM pg_type WHERE oid = atttypid))::regcollation,
		(SELECT format('GENERATED ALWAYS AS (%s) %s', pg_get_expr(adbin, adrelid), CASE attgenerated WHEN 's' THEN 'STORED' ELSE 'VIRTUAL' END)
			FROM pg_attrdef WHERE adrelid = attrelid AND adnum = attnum AND attgenerated <> '')),
	', ' ORDER BY array_position($2::text[], attname::text), attnum)
FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped`

// execGenerated runs the statements that a query of the sink's catalog returns, if any.
func execGenerated(ctx context.Context, tx sqltoken.Tx, query string, args ...any) error {
	var statements sql.NullString
	if err := tx.QueryRowContext(ctx, query, args...).Scan(&statements); err != nil || !statements.Valid {
		return err
	}
	return replica.Exec(ctx, tx, statements.String)
}

// conformQuery returns the statements that make the table $1 attachable to the parent $2, whose root is $3. PostgreSQL
// requires both to have the same columns. A parent from pg_dump has types, constraints and generated columns that a table
// which Weir has created lacks, so the table gets those. Columns that only the table has are added to the root, if one is given.
//
// The casts cannot truncate a value, because the caller has checked that the parent's types store the source's values
// unchanged.
const conformQuery = `WITH described AS (
	SELECT attrelid, attname, attnum, attnotnull, attgenerated, atttypid, atttypmod, attcollation, format_type(atttypid, atttypmod) AS type,
		coalesce((SELECT format(' COLLATE %s.%I', collnamespace::regnamespace, collname) FROM pg_collation WHERE oid = attcollation), '')
			AS collate_clause,
		coalesce((SELECT format(CASE attgenerated WHEN '' THEN ' DEFAULT %s' WHEN 's' THEN ' GENERATED ALWAYS AS (%s) STORED'
			ELSE ' GENERATED ALWAYS AS (%s) VIRTUAL' END, pg_get_expr(adbin, adrelid)) FROM pg_attrdef
			WHERE adrelid = attrelid AND adnum = attnum), '') AS value_clause
	FROM pg_attribute WHERE attrelid IN ($1::text::regclass, $2::text::regclass) AND attnum > 0 AND NOT attisdropped
), pairs AS (
	SELECT attname, p, c, p.attgenerated <> '' AND c.attgenerated = '' AS regenerate
	FROM (SELECT * FROM described WHERE attrelid = $2::text::regclass) AS p
		FULL JOIN (SELECT * FROM described WHERE attrelid = $1::text::regclass) AS c USING (attname)
)
SELECT string_agg(format('ALTER TABLE %s %s', target, action), '; ' ORDER BY phase, place) FROM (
	SELECT 1, (c).attnum, $3::text, format('ADD COLUMN %I %s%s', attname, (c).type, (c).collate_clause) FROM pairs
		WHERE (p).attnum IS NULL AND $3 <> ''
	UNION ALL SELECT 2, (p).attnum, $1, format('DROP COLUMN %I', attname) FROM pairs WHERE regenerate
	UNION ALL SELECT 3, (p).attnum, $1, format('ALTER COLUMN %1$I TYPE %2$s%3$s USING %1$I::text::%2$s', attname, (p).type, (p).collate_clause)
		FROM pairs WHERE NOT regenerate AND ((p).atttypid <> (c).atttypid OR (p).atttypmod <> (c).atttypmod OR (p).attcollation <> (c).attcollation)
	UNION ALL SELECT CASE (p).attgenerated WHEN '' THEN 4 ELSE 5 END, (p).attnum, $1,
			format('ADD COLUMN %I %s%s%s', attname, (p).type, (p).collate_clause, (p).value_clause)
		FROM pairs WHERE (c).attnum IS NULL OR regenerate
	UNION ALL SELECT 6, (p).attnum, $1, format('ALTER COLUMN %I SET NOT NULL', attname)
		FROM pairs WHERE (p).attnotnull AND ((c).attnotnull IS NOT TRUE OR regenerate)
	UNION ALL SELECT 7, 0, $1, format('ADD CONSTRAINT %I %s', conname, pg_get_constraintdef(oid)) FROM pg_constraint
		WHERE conrelid = $2::text::regclass AND contype = 'c' AND NOT connoinherit
			AND conname NOT IN (SELECT conname FROM pg_constraint WHERE conrelid = $1::text::regclass)
) AS statements (phase, place, target, action)`

// Attach implements [replica.Partitions].
func (p partitions) Attach(ctx context.Context, tx sqltoken.Tx, child, parent, root, bound string) error {
	node, err := p.Node(ctx, tx, parent)
	if err != nil {
		return err
	}
	if !boundSyntax.MatchString(bound) {
		return replica.Reject("the partition bound %s is not a list of constants", replica.Excerpt(bound))
	}
	if err := execGenerated(ctx, tx, conformQuery, quoteTable(child), quoteTable(parent), quoteTable(root)); err != nil {
		return err
	}
	if node.Kind == replica.NodeInherited {
		return replica.Exec(ctx, tx, "ALTER TABLE "+quoteTable(child)+" INHERIT "+quoteTable(parent))
	}
	return replica.Exec(ctx, tx, "ALTER TABLE "+quoteTable(parent)+" ATTACH PARTITION "+quoteTable(child)+" "+bound)
}

// Detach implements [replica.Partitions].
func (p partitions) Detach(ctx context.Context, tx sqltoken.Tx, child, parent string) error {
	node, err := p.Node(ctx, tx, parent)
	if err != nil {
		return err
	}
	if node.Kind == replica.NodeInherited {
		return replica.Exec(ctx, tx, "ALTER TABLE "+quoteTable(child)+" NO INHERIT "+quoteTable(parent))
	}
	return replica.Exec(ctx, tx, "ALTER TABLE "+quoteTable(parent)+" DETACH PARTITION "+quoteTable(child))
}

// Inheritances implements [replica.Partitions].
func (partitions) Inheritances(ctx context.Context, tx sqltoken.Tx, table string) (links []replica.Inheritance, err error) {
	var text string
	schema, name := splitTable(table)
	err = tx.QueryRowContext(ctx, `SELECT coalesce(json_agg(json_build_array(cn.nspname, below.relname, pn.nspname, above.relname)), '[]')::text
FROM pg_inherits JOIN pg_class below ON below.oid = inhrelid JOIN pg_namespace cn ON cn.oid = below.relnamespace
	JOIN pg_class above ON above.oid = inhparent JOIN pg_namespace pn ON pn.oid = above.relnamespace
WHERE (inhrelid = `+oid+` OR inhparent = `+oid+`) AND above.relkind = 'r' AND NOT `+isMarked("above.oid"), schema, name).Scan(&text)
	var names [][4]string
	if err == nil {
		err = json.Unmarshal([]byte(text), &names)
	}
	if err != nil {
		return nil, fmt.Errorf("list the tables that are linked to %s by inheritance: %w", table, err)
	}
	for _, n := range names {
		links = append(links, replica.Inheritance{Child: joinTable(n[0], n[1]), Parent: joinTable(n[2], n[3])})
	}
	return links, nil
}

// SetInheritance implements [replica.Partitions].
func (partitions) SetInheritance(ctx context.Context, tx sqltoken.Tx, link replica.Inheritance, linked bool) error {
	child, parent := quoteTable(link.Child), quoteTable(link.Parent)
	if !linked {
		return replica.Exec(ctx, tx, "ALTER TABLE "+child+" NO INHERIT "+parent)
	}
	if err := execGenerated(ctx, tx, conformQuery, child, parent, ""); err != nil {
		return err
	}
	return replica.Exec(ctx, tx, "ALTER TABLE "+child+" INHERIT "+parent)
}

// Beside implements [replica.Partitions].
func (partitions) Beside(table, name string) string {
	schema, _ := splitTable(table)
	return joinTable(schema, name)
}

// A bound comes from a message in the source's log and becomes part of a statement, so it may have nothing but constants. The
// sessions of both ends have standard_conforming_strings.
const (
	boundConstant = `(?:'(?:[^'\x00]|'')*'|\d+(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|NULL|MINVALUE|MAXVALUE)`
	boundList     = `\(` + boundConstant + `(?:, ` + boundConstant + `)*\)`
)

var (
	boundSyntax = regexp.MustCompile(`^(?:DEFAULT|FOR VALUES (?:IN ` + boundList + `|FROM ` + boundList + ` TO ` + boundList +
		`|WITH \(modulus \d+, remainder \d+\)))$`)
	quotedConstant = regexp.MustCompile(`'(?:[^']|'')*'`)
	numberSyntax   = regexp.MustCompile(`^'\d+(?:\.\d+)?'$`)
)

// SameBound implements [replica.Partitions]. PostgreSQL quotes a number or not depending on its type, which the sink may widen.
func (partitions) SameBound(a, b string) bool {
	unquote := func(constant string) string {
		if numberSyntax.MatchString(constant) {
			return strings.Trim(constant, "'")
		}
		return constant
	}
	return quotedConstant.ReplaceAllStringFunc(a, unquote) == quotedConstant.ReplaceAllStringFunc(b, unquote)
}

// dropInherited drops a column from the tables that inherit from a parent of Weir's. They had the column before they were
// attached, so PostgreSQL keeps it when the parent loses it.
func dropInherited(ctx context.Context, tx sqltoken.Tx, parent, column string) error {
	node, err := partitions{}.Node(ctx, tx, parent)
	if err != nil || node.Kind != replica.NodeInherited {
		return err
	}
	tables, err := partitions{}.Descendants(ctx, tx, parent)
	for _, table := range tables {
		if err := replica.Exec(ctx, tx, "ALTER TABLE "+quoteTable(table)+" DROP COLUMN IF EXISTS "+quote(column)); err != nil {
			return err
		}
	}
	return err
}
