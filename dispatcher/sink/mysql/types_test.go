//go:build full

package mysql

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/fsm"
)

// TestTypes checks the declared type and the stored value for each source type.
func TestTypes(t *testing.T) {
	p := newFixture(t)
	w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	long := strings.Repeat("x", 70_000)
	row := []dispatcher.Column{sinktest.ID(1)}
	var layout, names, want []string
	for i, c := range [][4]string{
		{"smallint", "smallint", "-32768", "-32768"},
		{"integer", "int", "2147483647", "2147483647"},
		{"bigint", "bigint", "-9223372036854775808", "-9223372036854775808"},
		{"numeric(12,2)", "decimal(12,2)", "6.00", "6.00"},
		{
			"numeric(65,30)", "decimal(65,30)", "-12345678901234567890123456789012345.123456789012345678901234567890",
			"-12345678901234567890123456789012345.123456789012345678901234567890",
		},
		{"numeric", "decimal(65,30)", "1.5", "1.500000000000000000000000000000"},
		{"numeric(70,2)", "decimal(65,30)", "2.50", "2.500000000000000000000000000000"},
		{"real", "double", "0.1", "0.1"},
		{"double precision", "double", "2.2250738585072014e-308", "2.2250738585072014e-308"},
		{"boolean", "tinyint(1)", "true", "1"},
		{"text", "longtext", "it's \"ü\" \\ 😀\n", "it's \"ü\" \\ 😀\n"},
		{"character varying(20)", "varchar(20)", "a ", "a "},
		{"character(4)", "varchar(4)", "x   ", "x   "},
		{"character varying(769)", "longtext", "a", "a"},
		{"character varying(2)[]", "longtext", "{ab,cd}", "{ab,cd}"},
		{"mood as enum", "varchar(63)", "sad", "sad"},
		{"code as character varying(2)", "varchar(2)", "😀😀", "😀😀"},
		{"cents as numeric(10,2)", "decimal(10,2)", "1.50", "1.50"},
		{"flag as boolean", "tinyint(1)", "t", "1"},
		{"scan as bytea", "longblob", `\x6869`, "hi"},
		{"text", "longtext", long, long},
		{"date", "date", "2026-12-01", "2026-12-01"},
		{"time without time zone", "time(6)", "24:00:00", "24:00:00.000000"},
		{"timestamp without time zone", "datetime(6)", "2026-12-01 13:10:18.35", "2026-12-01 13:10:18.350000"},
		{"timestamp(0) without time zone", "datetime(6)", "0044-03-15 00:00:00", "0044-03-15 00:00:00.000000"},
		{"timestamp with time zone", "datetime(6)", "2026-12-31 23:10:18.5-05:30", "2027-01-01 04:40:18.500000"},
		{"timestamp with time zone", "datetime(6)", "1890-01-01 00:00:00+00:19:32", "1889-12-31 23:40:28.000000"},
		{"time with time zone", "longtext", "13:10:18+02", "13:10:18+02"},
		{"interval", "longtext", "1 day", "1 day"},
		{"jsonb", "longtext", `{"a": 1.50}`, `{"a": 1.50}`},
		{"uuid", "varchar(36)", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"},
		{"integer[]", "longtext", "{1,NULL}", "{1,NULL}"},
		{"mood", "longtext", "sad", "sad"},
		{"bytea", "longblob", "\x00\xff'\\", "\x00\xff'\\"},
	} {
		name := fmt.Sprintf("c%d", i)
		row = append(row, sinktest.Typed(name, c[0], c[2]))
		layout, names, want = append(layout, fmt.Sprintf("%s|%s|YES|source type: %s", name, c[1], c[0])), append(names, name), append(want, c[3])
	}
	sinktest.Write(t, w, 1, sinktest.Row(row...))
	require.Equal(t, "id|bigint|NO|source type: bigint, "+strings.Join(layout, ", "), p.Layout(t, "t"))
	for i, name := range names {
		require.Equal(t, []string{want[i]}, p.Query(t, "SELECT "+name+" FROM t"), row[i+1].Type)
	}
}

// With VARCHAR for all strings, these tables would exceed InnoDB's limit and the server's limit on the size of a row.
func TestWideTablesOfStrings(t *testing.T) {
	for _, length := range []int{60, 700} {
		p := newFixture(t)
		w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
		sinktest.Claim(t, w, 1, 1, fsm.Position{})
		row, value := []dispatcher.Column{sinktest.ID(1)}, strings.Repeat("😀", length)
		for i := range 60 {
			row = append(row, sinktest.Typed(fmt.Sprintf("c%d", i), fmt.Sprintf("character varying(%d)", length), value))
		}
		sinktest.Write(t, w, 1, sinktest.Row(row...))
		require.Regexp(t, `c0\|varchar.*c59\|longtext`, p.Layout(t, "t"))
		require.Equal(t, []string{value + "|" + value}, p.Query(t, "SELECT c0, c59 FROM t"))
	}
}

func TestValuesThatDoNotFit(t *testing.T) {
	p := newFixture(t)
	w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	for i, c := range [][2]string{
		{"integer", "2147483648"},
		{"numeric", "NaN"},
		{"numeric", "0.1234567890123456789012345678901"},
		{"numeric", strings.Repeat("9", 36)},
		{"double precision", "Infinity"},
		{"real", "NaN"},
		{"date", "infinity"},
		{"date", "0044-03-15 BC"},
		{"timestamp without time zone", "-infinity"},
		{"timestamp with time zone", "infinity"},
		{"timestamp without time zone", "10000-01-01 00:00:00"},
	} {
		change := sinktest.Row(sinktest.ID(1), sinktest.Typed(fmt.Sprintf("c%d", i), c[0], c[1]))
		err := w.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{change}, Resume: sinktest.At(1)}, sinktest.Always)
		require.Equal(t, "VALUE_UNSUPPORTED", sinktest.Stop(t, err).Reason, c)
		p.Query(t, "DROP TABLE t")
		sinktest.Claim(t, w, 1, 1, fsm.Position{})
	}
}

// The server's default collations ignore case, accents and trailing spaces.
func TestKeysCompareByTheirBytes(t *testing.T) {
	p := newFixture(t)
	w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	var rows []dispatcher.Change
	for _, k := range []string{"a", "A", "ä", "a ", "a\t", "ss", "ß", "", " ", "é", "e\u0301"} {
		rows = append(rows, sinktest.Row(sinktest.Text("k", k), sinktest.Text("v", k)))
	}
	sinktest.Write(t, w, 1, rows...)
	require.Equal(t, []string{fmt.Sprint(len(rows))}, p.Query(t, "SELECT count(*) FROM t WHERE BINARY k = BINARY v"))
	gone := rows[1]
	gone.Op, gone.Columns = dispatcher.OpDelete, nil
	sinktest.Write(t, w, 2, gone)
	require.Equal(t, []string{"a"}, p.Query(t, "SELECT k FROM t WHERE BINARY k IN ('a', 'A')"))
	for _, long := range []string{strings.Repeat("ü", 768), strings.Repeat("ü", 769)} {
		err := w.Write(t.Context(), dispatcher.Batch{
			Changes: []dispatcher.Change{sinktest.Row(sinktest.Text("k", long))}, Resume: sinktest.At(3),
		}, sinktest.Always)
		if len(long) == 2*768 {
			require.NoError(t, err)
			continue
		}
		require.Equal(t, "VALUE_UNSUPPORTED", sinktest.Stop(t, err).Reason)
	}
}

// An existing table is accepted if it stores the source's values losslessly.
func TestExistingTables(t *testing.T) {
	json := map[bool]string{true: "declared json"}[*useMySQL] // it is a text type in MariaDB
	for columns, text := range map[string]string{
		"id BIGINT PRIMARY KEY": "no column v, which the source sends as text; " +
			"add it at the sink: ALTER TABLE `t` ADD COLUMN `v` longtext",
		"id BIGINT, v TEXT":                                                   "its primary key is (), the source's is (id)",
		"id BIGINT PRIMARY KEY, v JSON":                                       json,
		"id INT PRIMARY KEY, v TEXT":                                          "column id is declared int",
		"id BIGINT PRIMARY KEY, v INT":                                        "column v is declared int",
		"id BIGINT PRIMARY KEY, v VARCHAR(5) UNIQUE":                          "",
		"ID BIGINT AUTO_INCREMENT PRIMARY KEY, V VARCHAR(5), x INT DEFAULT 7": "",
	} {
		p := newFixture(t)
		p.Query(t, "CREATE TABLE t ("+columns+")")
		w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
		sinktest.Claim(t, w, 1, 1, fsm.Position{})
		err := w.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(0, "7")}, Resume: sinktest.At(1)}, sinktest.Always)
		if text == "" {
			require.NoError(t, err, columns)
			require.Equal(t, []string{"0|7"}, p.Query(t, "SELECT id, v FROM t"))
			continue
		}
		require.Equal(t, "SCHEMA_MISMATCH", sinktest.Stop(t, err).Reason, columns)
		require.ErrorContains(t, err, text)
		require.Equal(t, []string{"0"}, p.Query(t, "SELECT count(*) FROM t"))
	}
	p := newFixture(t)
	p.Query(t, "CREATE TABLE t (k VARCHAR(20) COLLATE utf8mb4_general_ci PRIMARY KEY)")
	w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	err := w.Write(t.Context(), dispatcher.Batch{
		Changes: []dispatcher.Change{sinktest.Row(sinktest.Text("k", "a"))}, Resume: sinktest.At(1),
	}, sinktest.Always)
	require.ErrorContains(t, err, "column k is declared varchar(20) collate utf8mb4_general_ci, which would change values")
}

func TestDomainsInTextColumns(t *testing.T) { sinktest.DomainsInTextColumns(t, newFixture(t)) }
