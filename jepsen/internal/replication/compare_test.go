//go:build full

package replication

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// layout describes a table, which is named "table" in schema public and "schema.table" elsewhere.
type layout struct {
	// types maps the column names to PostgreSQL's internal type names.
	types map[string]string
	key   []string
}

// keyIndexQuery finds the index that identifies the rows of table c: its primary key, or else a unique index that could be one.
const keyIndexQuery = `SELECT i.indexrelid FROM pg_index i
	WHERE i.indrelid = c.oid AND (i.indisprimary OR i.indisunique AND i.indimmediate AND i.indisvalid AND i.indpred IS NULL AND i.indnkeyatts = (
		SELECT count(*) FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnotnull AND a.attnum = ANY (i.indkey[0:i.indnkeyatts - 1])))
	ORDER BY i.indisprimary DESC, i.indisreplident DESC, i.indnkeyatts, i.indkey::int2[], i.indexrelid LIMIT 1`

// catalogQueries list table, column, type and whether the column is in the primary key. Partitioned parents have no rows of
// their own, and are left out.
var catalogQueries = map[product]string{
	postgres: `SELECT CASE nspname WHEN 'public' THEN '' ELSE nspname || '.' END || relname, attname,
			coalesce(nullif(typbasetype, 0), atttypid)::regtype::text,
			(SELECT count(*) FROM pg_index WHERE indexrelid = (` + keyIndexQuery + `) AND attnum = ANY (indkey))
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid JOIN pg_type t ON t.oid = atttypid
		WHERE relkind = 'r' AND attnum > 0 AND nspname !~ '^(pg_|information_schema$|weir_source$|repack$)'
			AND NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND conname = 'weir_parent')`,
	mysql: `SELECT table_name, column_name, '', column_key = 'PRI' FROM information_schema.columns WHERE table_schema = database()`,
	sqlite: `SELECT m.name, c.name, '', c.pk > 0 FROM sqlite_master m, pragma_table_info(m.name) c
		WHERE m.type = 'table' AND m.name NOT LIKE 'sqlite%'`,
}

func (p product) dialect() product {
	switch p {
	case postgres15, postgres18:
		return postgres
	case mariadb:
		return mysql
	default:
		return p
	}
}

// layouts returns the tables other than Weir's own.
func (d *db) layouts() (map[string]*layout, error) {
	rows, err := d.query(catalogQueries[d.product.dialect()])
	tables := map[string]*layout{}
	for _, row := range rows {
		if strings.HasPrefix(row[0], "weir_") || strings.Contains(row[0], ".weir_copy_") {
			continue
		}
		if tables[row[0]] == nil {
			tables[row[0]] = &layout{types: map[string]string{}}
		}
		l := tables[row[0]]
		l.types[row[1]] = row[2]
		if row[3] != "0" {
			l.key = append(l.key, row[1])
			slices.Sort(l.key)
		}
	}
	return tables, err
}

func (l *layout) columns() []string { return slices.Sorted(maps.Keys(l.types)) }

func (l *layout) String() string { return fmt.Sprintf("columns %q with key %q", l.columns(), l.key) }

func (d *db) quote(name string) string {
	mark := `"`
	if d.product.isMySQL() {
		mark = "`"
	}
	return mark + strings.ReplaceAll(name, mark, mark+mark) + mark
}

// lines returns a table's rows in sorted order, in a form that does not depend on how the sink stores the types.
func (d *db) lines(table string, l *layout, sink product) ([]string, error) {
	names, isPostgres := l.columns(), d.product.dialect() == postgres
	from, list := d.quote(table), make([]string, len(names))
	if isPostgres {
		from = "ONLY " + strings.Replace(from, ".", `"."`, 1)
	}
	for i, name := range names {
		list[i] = d.quote(name)
		if isPostgres { // format uses the type's output function, which a cast to text may not
			list[i] = fmt.Sprintf("CASE WHEN num_nulls(%[1]s) = 0 THEN format('%%s', %[1]s) END", list[i])
		}
	}
	rows, err := d.query("SELECT " + strings.Join(list, ", ") + " FROM " + from)
	lines := make([]string, len(rows))
	for n, row := range rows {
		for i, text := range row {
			if sink != postgres && text != null {
				row[i] = normalize(l.types[names[i]], text, isPostgres, sink)
			}
		}
		lines[n] = fmt.Sprintf("%q", row)
	}
	slices.Sort(lines)
	return lines, err
}

// normalize removes the differences in notation between PostgreSQL and a sink of another product.
func normalize(typ, text string, atSource bool, sink product) string {
	switch typ {
	case "boolean":
		return strings.NewReplacer("true", "1", "false", "0", "t", "1", "f", "0").Replace(text)
	case "bytea":
		if !atSource {
			return `\x` + hex.EncodeToString([]byte(text))
		}
	case "real", "double precision":
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			return fmt.Sprint(f + 0) // neither sink keeps the sign of zero
		}
	case "numeric", "time without time zone", "timestamp without time zone", "timestamp with time zone":
		if !sink.isMySQL() {
			return text
		}
		text = strings.TrimSuffix(text, "+00")
		if strings.Contains(text, ".") {
			return strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		}
	}
	return text
}

// compare returns the differences in columns, primary keys and rows. Without names it compares all tables of both sides.
func compare(source, sink *db, tables ...string) error {
	want, err := source.layouts()
	if err != nil {
		return err
	}
	got, err := sink.layouts()
	if err != nil {
		return err
	}
	if len(tables) == 0 {
		tables = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(want)), maps.Keys(got)))))
	}
	var differences []error
	for _, table := range tables {
		if err := compareTable(source, sink, table, want[table], got[table]); err != nil {
			differences = append(differences, fmt.Errorf("table %s in %s: %w", table, sink.product, err))
		}
	}
	return errors.Join(differences...)
}

func compareTable(source, sink *db, table string, want, got *layout) error {
	switch {
	case want == nil:
		return errors.New("the source has no such table")
	case got == nil:
		return errors.New("the sink has no such table")
	case want.String() != got.String():
		return fmt.Errorf("%v, want %v", got, want)
	}
	wantRows, err := source.lines(table, want, sink.product)
	if err != nil {
		return err
	}
	gotRows, err := sink.lines(table, want, sink.product)
	if err != nil || slices.Equal(wantRows, gotRows) {
		return err
	}
	i := 0
	for i < min(len(wantRows), len(gotRows)) && wantRows[i] == gotRows[i] {
		i++
	}
	return fmt.Errorf("%d rows, want %d; first difference in %q:\n  got  %.300s\n  want %.300s",
		len(gotRows), len(wantRows), want.columns(), append(gotRows, "nothing")[i], append(wantRows, "nothing")[i])
}

func TestCompareFindsDifferences(t *testing.T) {
	t.Parallel()
	source := newDB(t, postgres15)
	source.exec(t, "CREATE TABLE t (id int PRIMARY KEY, b bool, v text)", "INSERT INTO t VALUES (1, true, NULL)")
	const create = "CREATE TABLE t (id int PRIMARY KEY, b BOOLEAN, v text);"
	for replica, want := range map[string]string{
		create + "INSERT INTO t VALUES (1, 1, NULL)": "",
		create + "INSERT INTO t VALUES (1, 0, NULL)": "first difference",
		create + "INSERT INTO t VALUES (1, 1, '')":   "first difference",
		create: "0 rows, want 1",
		"CREATE TABLE t (id int, b BOOLEAN PRIMARY KEY, v text)": `with key ["b"]`,
		"CREATE TABLE u (id int)":                                "the source has no such table",
	} {
		sink := newDB(t, sqlite)
		sink.exec(t, replica)
		if err := compare(source, sink); want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, want, replica)
		}
	}
}
