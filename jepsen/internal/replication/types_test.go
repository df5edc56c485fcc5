//go:build full

package replication

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// typeCase is a type with values that have tripped replication tools. Values are SQL expressions, separated by " | ".
type typeCase struct {
	typ, plain string
	// special values are equal at every sink, as is NULL.
	special string
	// notInMySQL values skip their table at MySQL and MariaDB sinks.
	notInMySQL string
	// noKey is set if the values cannot be part of a primary key.
	noKey bool
}

const (
	typeDefinitions = `CREATE TYPE mood AS ENUM ('ok', 'it''s ü', ''); CREATE DOMAIN positive AS int CHECK (VALUE > 0);
		CREATE TYPE pair AS (a int, b text); CREATE EXTENSION citext; CREATE EXTENSION hstore`
	// toasted is too long and too random to be stored inline.
	toasted = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 400) n)"
)

var typeCases = []typeCase{
	{typ: "smallint", plain: "1", special: "-32768 | 32767"},
	{typ: "integer", plain: "1", special: "-2147483648 | 0"},
	{typ: "bigint", plain: "1", special: "-9223372036854775808 | 9007199254740993"},
	{
		typ: "numeric", plain: "1", special: "1.50 | -0.000000000000000000000000000001 | 12345678901234567890123456789012345",
		notInMySQL: "'NaN' | 'Infinity' | '-Infinity' | 1e40 | 1e-31",
	},
	{typ: "numeric(10,2)", plain: "1", special: "-99999999.99 | 0"},
	{typ: "real", plain: "1", special: "0.1 | 3.4028235e38 | '1e-45'", notInMySQL: "'NaN'"},
	{
		typ: "double precision", plain: "1", special: "0.30000000000000004 | 1.7976931348623157e308 | '5e-324' | '-0'",
		notInMySQL: "'NaN' | 'Infinity' | '-Infinity'",
	},
	{typ: "money", plain: "'1'", special: "'-92233720368547758.08'"},
	{typ: "boolean", plain: "true", special: "false"},
	{typ: "text", plain: "'a'", special: `'' | 'NULL' | 'A' | 'a ' | E'\\ '' " \t\n\r\x01' | 'ü 日本 🙂' | '\x00'`},
	{typ: "text", plain: "'a'", special: toasted, noKey: true},
	{typ: "varchar(5)", plain: "'a'", special: "'🙂🙂🙂🙂🙂'"},
	{typ: "char(4)", plain: "'abcd'", special: "'a' | ''"},
	{typ: "bytea", plain: "'a'", special: `'' | '\x00ff5c27' | '\x6100'`},
	{typ: "date", plain: "'2024-02-29'", special: "'0001-01-01' | '9999-12-31'", notInMySQL: "'infinity' | '0044-03-15 BC' | '10000-01-01'"},
	{typ: "timestamp", plain: "'2024-01-01'", special: "'1969-12-31 23:59:59.999999'", notInMySQL: "'-infinity'"},
	{typ: "timestamptz", plain: "'2024-01-01Z'", special: "'2024-03-31 02:30:00.5+05:45' | '1800-01-01Z'", notInMySQL: "'infinity'"},
	{typ: "time", plain: "'12:00'", special: "'24:00' | '00:00:00.000001'"},
	{typ: "timetz", plain: "'12:00Z'", special: "'23:59:59.5-15:59'"},
	{typ: "interval", plain: "'1 day'", special: "'-1 year 2 mons -3 days 04:05:06.7' | '24 hours'"},
	{typ: "uuid", plain: "'00000000-0000-0000-0000-000000000000'", special: "'FFFFFFFF-ffff-ffff-ffff-ffffffffffff'"},
	{typ: "json", plain: "'1'", special: `'null' | '{"a": 1,  "a": "\u0000"}'`, noKey: true},
	{typ: "jsonb", plain: "'1'", special: `'null' | '{"a": [1.10, 1e30, "\"\n"]}' | '"NaN"'`},
	{typ: "xml", plain: "'<a/>'", special: "'text <b>&amp;</b>'", noKey: true},
	{typ: "integer[]", plain: "'{1}'", special: "'{}' | '{{1,NULL},{3,4}}' | '[0:1]={1,2}'"},
	{typ: "text[]", plain: "'{a}'", special: `ARRAY['', NULL, 'NULL', '{,"\}']`},
	{typ: "inet", plain: "'192.0.2.1'", special: "'2001:db8::1/64'"},
	{typ: "bit varying", plain: "'1'", special: "'' | '00101'"},
	{typ: "tstzrange", plain: "'(,)'", special: "'empty' | '[2024-01-01 00:00+02,infinity)'"},
	{typ: "tsvector", plain: "'a'", special: "to_tsvector('simple', 'it''s a b')"},
	{typ: "point", plain: "'(1,1)'", special: "'(NaN,-0.1)'", noKey: true},
	{typ: "mood", plain: "'ok'", special: "'it''s ü' | ''"},
	{typ: "mood[]", plain: "'{ok}'", special: `'{"it''s ü",NULL}'`},
	{typ: "positive", plain: "1", special: "2147483647"},
	{typ: "pair", plain: "'(1,a)'", special: `'(,)' | '(1,"a,""b")'`},
	{typ: "citext", plain: "'a'", special: "'MiXed'"},
	{typ: "hstore", plain: "'a=>1'", special: `'"a b"=>NULL'`, noKey: true},
}

var operations = []string{"copy", "insert", "update", "key change"}

// valueTable is a table that takes values through operations.
type valueTable struct {
	typeCase
	name               string
	values, operations []string
	mySQLSkips         bool
}

// valueTables gives each unstorable value and operation its own table, because the first of them skips the table.
func valueTables(cases []typeCase) (tables []valueTable) {
	for i, c := range cases {
		name := fmt.Sprintf("%s_%d", strings.FieldsFunc(c.typ, func(r rune) bool { return r < 'a' || r > 'z' })[0], i)
		tables = append(tables, valueTable{c, name, append(strings.Split(c.special, " | "), "NULL"), operations, false})
		if c.notInMySQL == "" {
			continue
		}
		for j, value := range strings.Split(c.notInMySQL, " | ") {
			for _, op := range operations {
				tables = append(tables, valueTable{c, fmt.Sprintf("%s_%d_%.3s", name, j, op), []string{value}, []string{op}, true})
			}
		}
	}
	return tables
}

// script returns the statements to run before and after the changefeed has copied the table.
func (v *valueTable) script() (before, after []string) {
	key := "k, id"
	if v.noKey {
		key = "id"
	}
	insert := func(id int, k, value string) string {
		return fmt.Sprintf("INSERT INTO %s VALUES (%d, %s, %s)", v.name, id, k, value)
	}
	update := func(id int, set string) string { return fmt.Sprintf("UPDATE %s SET %s WHERE id = %d", v.name, set, id) }
	before = []string{fmt.Sprintf("CREATE TABLE %s (id int, k %[2]s, v %[2]s, PRIMARY KEY (%s))", v.name, v.typ, key), insert(0, v.plain, v.plain)}
	for i, value := range v.values {
		k := value
		if value == "NULL" {
			k = v.plain
		}
		for _, op := range v.operations {
			switch op {
			case "copy":
				before = append(before, insert(100+i, k, value))
			case "insert":
				after = append(after, insert(200+i, k, value))
			case "update":
				before = append(before, insert(300+i, v.plain, v.plain))
				after = append(after, update(300+i, "v = "+value))
			default: // the value enters a key, and then identifies the row
				before = append(before, insert(400+i, v.plain, v.plain))
				after = append(after, update(400+i, "id = id + 100, k = "+k), update(500+i, "id = id + 100"))
			}
		}
	}
	return before, after
}

func TestTypeMatrix(t *testing.T) {
	t.Parallel()
	tables := valueTables(sized([]typeCase{typeCases[5], typeCases[9], typeCases[10], typeCases[13], typeCases[31]}, typeCases))
	for _, version := range sized(allSources[:1], allSources) {
		t.Run(string(version), func(t *testing.T) {
			parallelWide(t)
			source := sharedCluster(t).install(t, newDB(t, version))
			// Settings that change how values print must not reach the sink.
			for _, setting := range []string{
				"timezone = 'Asia/Kathmandu'", "datestyle = 'SQL, DMY'", "intervalstyle = sql_standard", "extra_float_digits = -3", "bytea_output = escape",
			} {
				source.exec(t, "ALTER DATABASE "+source.at.Name+" SET "+setting)
			}
			source.exec(t, typeDefinitions)
			var changes []string
			for _, v := range tables {
				before, after := v.script()
				source.exec(t, before...)
				changes = append(changes, after...)
			}
			feeds := fanOut(t, source, sized([]product{postgres, mariadb}, allSinks), "--table", "public.*")
			for _, f := range feeds {
				f.awaitWatermark(t)
			}
			source.exec(t, changes...)
			cells := 0
			for _, f := range feeds {
				cells += checkValues(t, f, tables)
			}
			t.Logf("%d cells of value x operation x sink", cells)
			require.GreaterOrEqual(t, cells, sized(100, 1500))
			removeUnstorable(t, feeds, tables)
		})
	}
}

func checkValues(t *testing.T, f *feed, tables []valueTable) (cells int) {
	var equal []string
	for _, v := range tables {
		cells += len(v.values) * len(v.operations)
		if v.mySQLSkips && f.sink.product.isMySQL() {
			require.Contains(t, f.awaitSkipped(t, v.name).Detail, v.name)
		} else {
			equal = append(equal, v.name)
		}
	}
	f.awaitWatermark(t)
	f.awaitEqual(t, equal...)
	return cells
}

// removeUnstorable deletes the offending rows and follows the advice, after which no table may differ.
func removeUnstorable(t *testing.T, feeds []*feed, tables []valueTable) {
	for _, v := range tables {
		if v.mySQLSkips {
			feeds[0].source.exec(t, "DELETE FROM "+v.name+" WHERE id > 0")
		}
	}
	for _, f := range feeds {
		for _, skip := range f.status(t).Skipped {
			f.follow(t, f.commandFor(t, skip))
		}
	}
	for _, f := range feeds {
		f.awaitEqual(t)
	}
}

// Only the later pages of a copy are binary, so each value follows enough plain rows. The sources and the sink have different versions.
func TestTypeMatrixInLaterPages(t *testing.T) {
	t.Parallel()
	for _, version := range sized(allSources[len(allSources)-1:], allSources) {
		t.Run(string(version), func(t *testing.T) {
			source := sharedCluster(t).install(t, newDB(t, version))
			source.exec(t, typeDefinitions)
			for i, c := range typeCases {
				source.exec(t, fmt.Sprintf("CREATE TABLE t%d (id int PRIMARY KEY, v %s); INSERT INTO t%[1]d SELECT -n, %[3]s FROM generate_series(1, 2000) n",
					i, c.typ, c.plain))
				for id, value := range strings.Split(strings.TrimSuffix("NULL | "+c.special+" | "+c.notInMySQL, " | "), " | ") {
					source.exec(t, fmt.Sprintf("INSERT INTO t%d VALUES (%d, %s)", i, id, value))
				}
			}
			f := sharedCluster(t).create(t, source, newDB(t, postgres), "--table", "public.*")
			f.awaitWatermark(t)
			f.awaitEqual(t)
			f.run(t, "changefeed", "verify", f.name)
		})
	}
}
