package postgres

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/internal/pgkey"
)

// Paging through a table and looking up rows both compare primary keys in SQL, and must do so in the order of the key's
// index. A plain > or = does not guarantee that, because PostgreSQL looks operators up in the search path. For a key of an
// extension's type, a safe path would miss the type's own operator and compare in another order, while a wider path could
// find an operator that another role has planted there.
//
// Queries therefore take the operators from the index's operator class, qualify them with their schema, and cast both
// operands to the type for which they are declared.

// keyPart is a primary key column, with the names that are needed to compare it. All three fields are already quoted for
// SQL.
type keyPart struct {
	Column string `json:"column"`
	// Type is the column's type. For a domain it is the base type, because a cast to the domain would run its constraints,
	// which are code that the domain's owner controls.
	Type string `json:"type"`
	// Schema has the operators of the index's operator class.
	Schema string `json:"schema"`
}

// keyOrder is a primary key in index order.
type keyOrder []keyPart

// keyOrderQuery must be followed by the oid of the key's index.
const keyOrderQuery = `SELECT coalesce(json_agg(json_build_object('column', '"' || replace(attname, '"', '""') || '"',
		'type', (WITH RECURSIVE chain AS (SELECT typname, typnamespace, typbasetype FROM pg_type WHERE oid = atttypid
				UNION ALL SELECT t.typname, t.typnamespace, t.typbasetype FROM chain JOIN pg_type t ON t.oid = chain.typbasetype)
			SELECT format('%s.%I', typnamespace::regnamespace, typname) FROM chain WHERE typbasetype = 0),
		'schema', (SELECT oprnamespace::regnamespace::text FROM pg_opclass c JOIN pg_amop ON amopfamily = opcfamily
			AND amoplefttype = opcintype AND amoprighttype = opcintype AND amopstrategy = 3 JOIN pg_operator o ON o.oid = amopopr
			WHERE c.oid = indclass[n])) ORDER BY n), '[]')
	FROM pg_index, generate_series(0, indnkeyatts - 1) AS n, pg_attribute
	WHERE attrelid = indrelid AND attnum = indkey[n] AND indexrelid = `

// cachedKey is the order of a key with the given columns.
type cachedKey struct {
	columns []column
	order   keyOrder
}

// keyOrder returns the key of the table's current definition. It reads the catalog only if the key's columns have changed.
func (a *tableAccess) keyOrder(ctx context.Context, conn *pgconn.PgConn, t *table) (keyOrder, error) {
	key := &cachedKey{columns: t.indexKey()}
	if cached := a.key.Load(); cached != nil && reflect.DeepEqual(cached.columns, key.columns) {
		return cached.order, nil
	}
	row, err := singleRow(queryPrepared(ctx, conn, keyOrderQuery+"("+pgkey.IndexQuery("$1::oid")+")", strconv.FormatUint(uint64(t.OID), 10)))
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(row[0], &key.order); err != nil {
		return nil, err
	}
	a.key.Store(key)
	return key.order, nil
}

func (p *keyPart) operand() string { return p.Column + "::" + p.Type }

func (p *keyPart) value(text string) string { return literal(text) + "::" + p.Type }

func (p *keyPart) operator(name string) string { return " OPERATOR(" + p.Schema + "." + name + ") " }

// after returns the conditions that select the rows after a key. Each condition is one range of the index, and they are in
// ascending order.
//
// Usually one row comparison, (a, b) > (1, 2), is enough. But it takes a single operator name, so a key whose operators are
// in several schemas needs one range for each column: first a = 1 AND b > 2, then a > 1.
func (k keyOrder) after(values []string) (ranges []string) {
	if !slices.ContainsFunc(k, func(p keyPart) bool { return p.Schema != k[0].Schema }) {
		var left, right []string
		for i := range k {
			left = append(left, k[i].operand())
			right = append(right, k[i].value(values[i]))
		}
		return []string{"(" + strings.Join(left, ", ") + ")" + k[0].operator(">") + "(" + strings.Join(right, ", ") + ")"}
	}
	equalPrefix := ""
	for i := range k {
		ranges = append(ranges, equalPrefix+k[i].operand()+k[i].operator(">")+k[i].value(values[i]))
		equalPrefix += k[i].operand() + k[i].operator("=") + k[i].value(values[i]) + " AND "
	}
	slices.Reverse(ranges)
	return ranges
}

// oneOf returns a condition for the rows of the alias t that have one of the keys.
func (k keyOrder) oneOf(keys [][]string) string {
	rows := make([]string, len(keys))
	for n, key := range keys {
		values := make([]string, len(k))
		for i := range k {
			values[i] = k[i].value(key[i])
		}
		rows[n] = "(" + strings.Join(values, ", ") + ")"
	}
	equal := make([]string, len(k))
	for i := range k {
		equal[i] = "t." + k[i].operand() + k[i].operator("=") + "wanted.column" + strconv.Itoa(i+1)
	}
	return "EXISTS (SELECT FROM (VALUES " + strings.Join(rows, ", ") + ") AS wanted WHERE " + strings.Join(equal, " AND ") + ")"
}

// arrange returns the key's parts in the order of the given quoted column names, or false if those are not exactly the
// key's columns.
func (k keyOrder) arrange(columns []string) (arranged keyOrder, ok bool) {
	for _, name := range columns {
		i := slices.IndexFunc(k, func(p keyPart) bool { return p.Column == name })
		if i < 0 {
			return nil, false
		}
		arranged = append(arranged, k[i])
	}
	return arranged, len(arranged) == len(k)
}
