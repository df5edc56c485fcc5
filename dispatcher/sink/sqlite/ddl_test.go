package sqlite

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

// feed is a changefeed that writes to a file.
type feed struct {
	*sinktest.Feed
	path string
}

func newFeed(t *testing.T, path string) *feed {
	t.Helper()
	return &feed{sinktest.NewFeed(t, at(path), "shop"), path}
}

// layoutOf formats a table's columns, types and primary key.
func layoutOf(t testing.TB, path, table string) string {
	t.Helper()
	return strings.Join(query(t, path, fmt.Sprintf("SELECT name || ' ' || type || CASE WHEN pk > 0 THEN ' key' || pk ELSE '' "+
		"END FROM pragma_table_info('%s') ORDER BY cid",
		strings.ReplaceAll(table, "'", "''"))), ", ")
}

// changes returns schema changes of a two-row table t, with the expected layout and rows.
func changes() []struct{ statement, layout, rows string } {
	const before = "id INTEGER key1, n INTEGER, d DECIMAL_TEXT, s TEXT, b BOOLEAN, c TEXT"
	const rows = "1|5|1.50|a|1|x   ; 2|<nil>|-0.05|<nil>|0|<nil>"
	return []struct{ statement, layout, rows string }{
		{"truncate t", before, ""},
		{"alter table t add note text", before + ", note TEXT", "1|5|1.50|a|1|x   |<nil>; 2|<nil>|-0.05|<nil>|0|<nil>|<nil>"},
		{
			`alter table t add "größe ""x""" numeric(6,2) not null default 7`, before + `, größe "x" DECIMAL_TEXT`,
			"1|5|1.50|a|1|x   |7.00; 2|<nil>|-0.05|<nil>|0|<nil>|7.00",
		},
		{
			"alter table t add ok bool default true, add n2 int default -1, drop n",
			"id INTEGER key1, d DECIMAL_TEXT, s TEXT, b BOOLEAN, c TEXT, ok BOOLEAN, n2 INTEGER", "1|1.50|a|1|x   |1|-1; 2|-0.05|<nil>|0|<nil>|1|-1",
		},
		{
			"alter table t drop column n, drop column if exists nothing", "id INTEGER key1, d DECIMAL_TEXT, s TEXT, b BOOLEAN, c TEXT",
			"1|1.50|a|1|x   ; 2|-0.05|<nil>|0|<nil>",
		},
		{"alter table t rename n to \"N 2\"", "id INTEGER key1, N 2 INTEGER, d DECIMAL_TEXT, s TEXT, b BOOLEAN, c TEXT", rows},
		{"alter table t rename n to \"N\"", "id INTEGER key1, N INTEGER, d DECIMAL_TEXT, s TEXT, b BOOLEAN, c TEXT", rows},
		{"alter table t rename id to key", "key INTEGER key1, n INTEGER, d DECIMAL_TEXT, s TEXT, b BOOLEAN, c TEXT", rows},
		{"alter table t alter n type bigint", before, rows},
		{"alter table t alter s type varchar(20)", before, rows},
		{"alter table t alter n type text", "id INTEGER key1, n TEXT, d DECIMAL_TEXT, s TEXT, b BOOLEAN, c TEXT", rows},
		{
			"alter table t alter n type numeric(8,3), alter d type numeric(8,1)",
			"id INTEGER key1, n DECIMAL_TEXT, d DECIMAL_TEXT, s TEXT, b BOOLEAN, c TEXT", "1|5.000|1.5|a|1|x   ; 2|<nil>|-0.1|<nil>|0|<nil>",
		},
		{
			"alter table t alter d type int, alter b type text", "id INTEGER key1, n INTEGER, d INTEGER, s TEXT, b TEXT, c TEXT",
			"1|5|2|a|true|x   ; 2|<nil>|0|<nil>|false|<nil>",
		},
		{"alter table t alter n type double precision", "id INTEGER key1, n REAL, d DECIMAL_TEXT, s TEXT, b BOOLEAN, c TEXT", rows},
		{"alter table t alter c type text", before, "1|5|1.50|a|1|x; 2|<nil>|-0.05|<nil>|0|<nil>"},
		{"alter table t alter id type text", "id TEXT key1, n INTEGER, d DECIMAL_TEXT, s TEXT, b BOOLEAN, c TEXT", rows},
		{
			"alter table t drop constraint t_pkey, add primary key (d, id)",
			"id INTEGER key2, n INTEGER, d DECIMAL_TEXT key1, s TEXT, b BOOLEAN, c TEXT", rows,
		},
		{"alter table t drop id", "n INTEGER, d DECIMAL_TEXT, s TEXT, b BOOLEAN, c TEXT", "5|1.50|a|1|x   ; <nil>|-0.05|<nil>|0|<nil>"},
	}
}

// withRows returns a changefeed whose table t has two rows.
func withRows(t *testing.T) *feed {
	t.Helper()
	f := newFeed(t, dbPath(t))
	f.Must(1, "create table t(id bigint primary key, n int, d numeric(6,2), s text, b bool, c char(4))")
	sinktest.Write(t, f.Table("t"), 2, sinktest.Rows(
		[]string{"id bigint 1", "n integer 5", "d numeric(6,2) 1.50", "s text a", "b boolean true", "c character(4) x   "},
		[]string{"id bigint 2", "n integer NULL", "d numeric(6,2) -0.05", "s text NULL", "b boolean false", "c character(4) NULL"})...)
	return f
}

func allRows(t *testing.T, path, table string) string {
	t.Helper()
	return strings.Join(query(t, path, "SELECT * FROM "+quote(table)+" ORDER BY rowid"), "; ")
}

// Each change is applied to a table with a user's index and view, then replayed in a second run.
func TestChangesOfATable(t *testing.T) {
	for _, c := range changes() {
		t.Run(c.statement, func(t *testing.T) {
			f := withRows(t)
			query(t, f.path, "CREATE VIEW users_view AS SELECT id FROM t")
			query(t, f.path, "CREATE INDEX users_index ON t(id)")
			if strings.Contains(c.statement, "drop id") {
				query(t, f.path, "DROP INDEX users_index")
				query(t, f.path, "DROP VIEW users_view")
			}
			f.Must(10, c.statement)
			require.Equal(t, c.layout, layoutOf(t, f.path, "t"))
			require.Equal(t, c.rows, allRows(t, f.path, "t"))
			f.Run, f.Epoch = 2, f.Epoch+10
			f.OpenTrigger()
			f.Must(10, c.statement)
			require.Equal(t, c.layout, layoutOf(t, f.path, "t"), "again under another run")
			require.Equal(t, c.rows, allRows(t, f.path, "t"), "again under another run")
			require.Empty(t, query(t, f.path, "SELECT name FROM sqlite_schema WHERE name LIKE 'weir_re%' OR name LIKE 'weir_cast%'"))
			if !strings.Contains(c.statement, "drop id") {
				require.Equal(t, []string{"users_index", "users_view"},
					query(t, f.path, "SELECT name FROM sqlite_schema WHERE name LIKE 'users%' ORDER BY name"))
			}
		})
	}
}

func TestTableRenames(t *testing.T) {
	f := newFeed(t, dbPath(t))
	create := func(ts uint64, name string) {
		f.Must(ts, "create table "+name+"(id bigint primary key, v text)")
	}
	tables := func() string {
		return strings.Join(query(t, f.path, "SELECT s.name || '=' || r.source_schema || '.' || r.source_table FROM "+
			"sqlite_schema s LEFT JOIN weir_tables r ON r.name = s.name COLLATE BINARY WHERE s.type = 'table' AND s.name NOT LIKE "+
			"'weir_%' ORDER BY s.name"), " ")
	}
	create(1, "a")
	create(2, `s."Größe ""x"""`)
	sinktest.Write(t, f.Table("a"), 3, sinktest.Rows([]string{"id bigint 1", "v text one"})...)
	require.Equal(t, `a=public.a s.Größe "x"=s.Größe "x"`, tables())
	f.Must(4, "alter table a rename to b")
	require.Equal(t, "1|one", allRows(t, f.path, "b"))
	f.Must(5, "alter table b rename to \"B\"")
	f.Must(6, `alter table s."Größe ""x""" set schema public`)
	require.Equal(t, `B=public.B Größe "x"=public.Größe "x"`, tables())
	require.Equal(t, []string{"B|id", "B|v", `Größe "x"|id`, `Größe "x"|v`},
		query(t, f.path, "SELECT table_name, name FROM weir_columns ORDER BY table_name, name"))
	create(7, "a")
	f.Must(8, `drop table a, "B", "Größe ""x""", unknown`)
	require.Empty(t, tables())
	require.Empty(t, query(t, f.path, "SELECT name FROM weir_tables"))
	require.Empty(t, query(t, f.path, "SELECT name FROM weir_columns"))
	f.Must(9, "drop table a")
	f.Must(10, "alter table a rename to c")
	f.Must(11, "alter table a add x int")
	f.Must(12, "truncate a")
	require.Empty(t, tables(), "changes to missing tables are no-ops")
}

func TestCreateOfAnExistingTable(t *testing.T) {
	path := dbPath(t)
	query(t, path, "CREATE TABLE fits (id INTEGER PRIMARY KEY, v TEXT, more TEXT)")
	query(t, path, "CREATE TABLE short (id INTEGER PRIMARY KEY)")
	query(t, path, "CREATE TABLE typed (id INTEGER PRIMARY KEY, v INTEGER)")
	query(t, path, "CREATE TABLE keyed (id INTEGER, v TEXT PRIMARY KEY)")
	f := newFeed(t, path)
	f.Must(1, "create table fits(id bigint primary key, v text)")
	require.Equal(t, "id INTEGER key1, v TEXT, more TEXT", layoutOf(t, path, "fits"))
	f.Must(2, "create table if not exists short(id bigint primary key, v text)")
	for table, why := range map[string]string{
		"short": "it has no column v", "typed": "its column v is declared INTEGER, not TEXT", "keyed": "its primary key is (v), not (id)",
	} {
		_, err := f.Try(3, "create table "+table+"(id bigint primary key, v text)")
		require.Equal(t, ReasonDDL, sinktest.Stop(t, err).Reason)
		require.ErrorContains(t, err, why)
	}
	_, err := f.Try(4, `create table "FITS"(id bigint primary key, v text)`)
	require.ErrorContains(t, err, "which is already the replica of public.fits")
}

// The error names the statement, position, cause and remedy, and the sink is unchanged.
func TestUnsupportedChangesLeaveTheSinkUnchanged(t *testing.T) {
	for statement, why := range map[string]string{
		"create table x as select 1":                                      "the log does not carry those rows as changes",
		"do $$ begin end $$":                                              "its effect on tables cannot be determined from its text",
		"alter table t add x timestamptz default now()":                   "the source computed the value of column x in each existing row",
		"alter table t add id2 bigserial":                                 "the source computed the value of column id2",
		"alter table t add x inet default '10.0.0.1'":                     `the default "10.0.0.1" of column x of type inet is not supported`,
		"alter table t alter n type int using length(s)":                  "it computes new values of column n by an expression",
		"alter table t alter s type inet using s::inet":                   "conversion from text to inet is not supported",
		"alter table t alter s type int using s::int":                     "value a of column s",
		"alter table t add n text":                                        "column n already exists as INTEGER",
		"alter table t rename n to s":                                     "column s already exists",
		"alter table t drop constraint t_pkey, add primary key (nothing)": "column nothing of the new primary key does not exist",
		"alter table t drop constraint t_pkey, add primary key (n)":       "NULL values in the new primary key",
		"alter table t drop constraint t_pkey, add primary key (c, b)":    "NULL values",
		"alter table t drop s":                                            "SQLite rejected it",
		"alter table t rename to u":                                       `table "u" already exists`,
		"alter table t rename to weir_x":                                  "names that begin with weir_ or sqlite_ are reserved",
		"create table weir_x(id int)":                                     "names that begin with weir_ or sqlite_ are reserved",
		`create table x(a int, "A" int)`:                                  "SQLite cannot tell column A from a",
	} {
		t.Run(statement, func(t *testing.T) {
			f := withRows(t)
			query(t, f.path, "CREATE TABLE u (id INTEGER)")
			query(t, f.path, "CREATE INDEX users_index ON t(s)")
			layout, rows, metadata := layoutOf(t, f.path, "t"), allRows(t, f.path, "t"), query(t, f.path, "SELECT * FROM weir_columns, weir_tables")
			_, err := f.Try(10, statement)
			rejection := sinktest.Stop(t, err)
			require.Equal(t, ReasonDDL, rejection.Reason)
			require.Contains(t, rejection.Parts().Line(), why)
			require.Contains(t, rejection.Parts().Line(),
				fmt.Sprintf("the schema change %q at position 10/ddl cannot be applied to sqlite:%s", statement, f.path))
			require.Equal(t, layout, layoutOf(t, f.path, "t"))
			require.Equal(t, rows, allRows(t, f.path, "t"))
			require.Equal(t, metadata, query(t, f.path, "SELECT * FROM weir_columns, weir_tables"))
			_, remedy, found := strings.Cut(rejection.Parts().Line(), "resume the changefeed: ")
			require.True(t, found)
			query(t, f.path, remedy)
			done, err := f.Try(10, statement)
			require.NoError(t, err)
			require.True(t, done, "a manually recorded change is skipped")
		})
	}
}

// A conversion spans several pages of distinct values, and rolls back if the lease expires.
func TestChangeOfManyValues(t *testing.T) {
	f := newFeed(t, dbPath(t))
	f.Must(1, "create table t(id bigint primary key, n int, s text)")
	var rows [][]string
	for i := range 2*castPage + 7 {
		rows = append(rows, []string{fmt.Sprintf("id bigint %d", i), fmt.Sprintf("n integer %d", -i), "s text same"})
	}
	sinktest.Write(t, f.Table("t"), 2, sinktest.Rows(rows...)...)
	checks := 0
	_, err := f.Trigger.WriteDDL(t.Context(), sinktest.DDL(3, "alter table t alter n type numeric(9,1)"), func() error {
		checks++
		if checks == 2 {
			return ErrClosed
		}
		return nil
	})
	require.ErrorIs(t, err, ErrClosed)
	require.Equal(t, []string{"0"}, query(t, f.path, "SELECT max(n) FROM t"))
	f.Must(3, "alter table t alter n type numeric(9,1)")
	require.Equal(t, []string{fmt.Sprintf("%d|%d", len(rows), len(rows))},
		query(t, f.path, "SELECT count(*), sum(n = -id || '.0' OR (id = 0 AND n = '0.0')) FROM t"))
}
