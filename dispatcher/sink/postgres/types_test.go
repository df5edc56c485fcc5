//go:build full

package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/fsm"
)

// values returns source types, each followed by sample values.
func values() [][]string {
	return [][]string{
		{"smallint", "-32768"},
		{"integer", "2147483647"},
		{"bigint", "-9223372036854775808"},
		{"numeric(12,2)", "6.00"},
		{"numeric", "123456789012345678901234567890.1234567890", "NaN"},
		{"real", "0.1", "3.4028235e+38"},
		{"double precision", "0.1", "5e-324", "-Infinity", "NaN"},
		{"boolean", "true", "false"},
		{"money", "$1,234.50"},
		{"text", "", `it's "ü" \ 😀`, "a\nb"},
		{"character varying(20)", "a b "},
		{"character(4)", "x   "},
		{`"char"`, "x"},
		{"name", "weir"},
		{"uuid", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"},
		{"json", `{"b": 1,  "a": [1.50, null]}`},
		{"jsonb", `{"a": [1.50, null], "b": 1}`},
		{"xml", "<a>1</a>"},
		{"date", "2026-12-01", "infinity", "0044-03-15 BC"},
		{"timestamp without time zone", "2026-12-01 13:10:18.351343", "infinity"},
		{"timestamp(0) without time zone", "2026-12-01 13:10:18"},
		{"timestamp with time zone", "2026-12-01 13:10:18.5+00"},
		{"time without time zone", "24:00:00"},
		{"time with time zone", "13:10:18+02"},
		{"interval", "1 year 2 mons 3 days 04:05:06.5", "-00:00:01"},
		{"inet", "10.0.0.1/8"},
		{"cidr", "10.0.0.0/8"},
		{"macaddr", "08:00:2b:01:02:03"},
		{"bit(3)", "101"},
		{"bit varying(5)", "10101"},
		{"integer[]", "{1,NULL,-3}", "{{1,2},{3,4}}", "[0:1]={1,2}"},
		{"text[]", `{"a,b","c\"d",NULL,"NULL"}`},
		{"numeric(12,2)[]", "{1.50}"},
		{"int4range", "[1,5)", "empty"},
		{"tstzrange", `["2026-12-01 00:00:00+00",)`},
		{"int4multirange", "{[1,3),[5,7)}"},
		{"point", "(1.5,2)"},
		{"polygon", "((0,0),(1,1),(1,0))"},
		{"tsvector", "'a':1 'b':2A"},
		{"tsquery", "'a' & 'b'"},
		{"pg_lsn", "16/B374D848"},
		{"bytea", "\x00\xffa", ""},
	}
}

// Built-in types are preserved and their values round-trip.
func TestBuiltInTypesArePreserved(t *testing.T) {
	p := newFixture(t)
	w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	var rows []dispatcher.Change
	var layout, columns []string
	for _, v := range values() {
		layout = append(layout, fmt.Sprintf("c%d|%s|f", len(columns), v[0]))
		columns = append(columns, fmt.Sprintf("c%d", len(columns)))
	}
	for n := range 4 {
		row := []dispatcher.Column{sinktest.ID(n)}
		for i, v := range values() {
			c := dispatcher.Column{Name: columns[i], Type: v[0], Value: dispatcher.Value{Kind: dispatcher.KindNull}}
			if n+1 < len(v) {
				c = sinktest.Typed(columns[i], v[0], v[n+1])
			}
			row = append(row, c)
		}
		rows = append(rows, sinktest.Row(row...))
	}
	sinktest.Write(t, w, 1, rows...)
	require.Equal(t, "id|bigint|t, "+strings.Join(layout, ", "), p.Layout(t, "t"))
	for i, v := range values() {
		want := []string{"<nil>", "<nil>", "<nil>", "<nil>"}
		for n, text := range v[1:] {
			want[n] = p.Print(v[0], text)
			if v[0] == "bytea" {
				want[n] = fmt.Sprintf(`\x%x`, text)
			}
		}
		require.Equal(t, want, p.Query(t, "SELECT "+columns[i]+" FROM t ORDER BY id"), v[0])
	}
}

// Enums, domains and extension types are stored as text.
func TestCustomTypesAreStoredAsText(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewFeed(t, p, "shop")
	f.Must(1, `create table t(id bigint primary key, mood app.mood default 'ok', moods mood[], at geometry(Point,4326), owner regclass)`)
	require.Equal(t, "id|bigint|t, mood|text|f, moods|text[]|f, at|text|f, owner|text|f", p.Layout(t, "t"))
	w := f.Table("t")
	sinktest.Write(t, w, 2, sinktest.Row(sinktest.ID(1), sinktest.Typed("mood", "app.mood", "sad"),
		sinktest.Typed("moods", "mood[]", `{sad,"so so"}`), sinktest.Typed("at", "geometry(Point,4326)", "0101")))
	f.Must(3, "alter table t alter mood type mood2 using mood::text::mood2, add extra mood default 'ok'")
	require.Equal(t, []string{`1|sad|{sad,"so so"}|0101|ok`}, p.Query(t, "SELECT id, mood, moods, at, extra FROM t"))
}

// An existing table is accepted if it stores the source's values losslessly.
func TestExistingTables(t *testing.T) {
	for columns, text := range map[string]string{
		"id bigint PRIMARY KEY": `no column v, which the source sends as text; add it at the sink: ALTER TABLE "public"."t" ADD COLUMN "v" text`,
		"id bigint, v text":     "its primary key is (), the source's is (id)",
		"id bigint PRIMARY KEY, v varchar(3)": "column v is declared character varying(3), which would " +
			"change values of the source's type text; declare it text",
		"id integer PRIMARY KEY, v text":                            "column id is declared integer",
		"id numeric PRIMARY KEY, v varchar, extra int DEFAULT 7":    "",
		"id bigint PRIMARY KEY, v text, CHECK (v <> 'a')":           `its constraint t_v_check rejects rows`,
		"id bigint PRIMARY KEY, v text, extra int NOT NULL":         `constraint`,
		"id bigint PRIMARY KEY, v text UNIQUE, w text DEFAULT 'ok'": "",
	} {
		p := newFixture(t)
		p.Query(t, "CREATE TABLE t ("+columns+")")
		w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
		sinktest.Claim(t, w, 1, 1, fsm.Position{})
		err := w.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(1, "a")}, Resume: sinktest.At(1)}, sinktest.Always)
		if text == "" {
			require.NoError(t, err, columns)
			continue
		}
		require.Equal(t, "SCHEMA_MISMATCH", sinktest.Stop(t, err).Reason, columns)
		require.ErrorContains(t, err, text)
		require.Equal(t, []string{"0"}, p.Query(t, "SELECT count(*) FROM t"))
	}
}

func TestValuesThatTheServerRejects(t *testing.T) {
	p := newFixture(t)
	w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	for declared, text := range map[string]string{"integer": "99999999999", "text": "a\x00b", "date": "2026-13-01", "jsonb": "{"} {
		err := w.Write(t.Context(), dispatcher.Batch{
			Changes: []dispatcher.Change{sinktest.Row(sinktest.ID(1), sinktest.Typed("v", declared, text))}, Resume: sinktest.At(1),
		}, sinktest.Always)
		require.Equal(t, "VALUE_UNSUPPORTED", sinktest.Stop(t, err).Reason, declared)
	}
}

// Unlike the other sinks, PostgreSQL can evaluate defaults and USING expressions as the source did.
func TestDefaultsAndUsingExpressionsAreEvaluated(t *testing.T) {
	for i, c := range []struct{ statement, column, want string }{
		{"alter table t alter s type int using length(s) * 2", "s", "4; <nil>"},
		{"alter table t alter s type jsonb using ('[' || length(s) || ']')::jsonb", "s", "[2]; <nil>"},
		{"alter table t add x interval default '1 day'", "x", "1 day; 1 day"},
		{"alter table t add x inet default '10.0.0.1'", "x", "10.0.0.1; 10.0.0.1"},
		{"alter table t add x int[] default '{1,2}'", "x", "{1,2}; {1,2}"},
		{"alter table t add x timestamptz default '2026-12-01 13:00:00+02'", "x", "2026-12-01 11:00:00+00; 2026-12-01 11:00:00+00"},
		{`alter table t add x text default 'it''s \ "x"'`, "x", `it's \ "x"; it's \ "x"`},
		{"alter table t add x int default 1.5", "x", "2; 2"},
		{"alter table t add x timestamptz default '2026-12-01 13:00:00'", "", "is not supported"},
		{"alter table t add x date default 'today'", "", "is not supported"},
		{"alter table t alter s type text using s || now()", "", "may evaluate differently at the sink"},
		{"alter table t alter s type text using s || random()", "", "may evaluate differently at the sink"},
		{"alter table t alter s type int using nothing(s)", "", "may evaluate differently at the sink"},
	} {
		t.Run(c.statement, func(t *testing.T) {
			p := newFixture(t)
			f := sinktest.NewFeed(t, p, "shop")
			f.Must(1, "create table t(id bigint primary key, s text)")
			sinktest.Write(t, f.Table("t"), 2, sinktest.Rows([]string{"id bigint 1", "s text ab"}, []string{"id bigint 2", "s text NULL"})...)
			if c.column == "" {
				_, err := f.Try(uint64(i+10), c.statement)
				require.ErrorContains(t, err, c.want)
				require.Equal(t, "id|bigint|t, s|text|f", p.Layout(t, "t"))
				return
			}
			f.Must(uint64(i+10), c.statement)
			require.Equal(t, c.want, strings.Join(p.Query(t, "SELECT "+c.column+" FROM t ORDER BY id"), "; "))
			require.Equal(t, []string{"0"}, p.Query(t, "SELECT count(*) FROM pg_attrdef"), "no default stays")
		})
	}
}

func TestTableNames(t *testing.T) {
	p := newFixture(t)
	s := p.Sink(t, sinktest.Hooks{})
	for name, want := range map[dispatcher.TableName]string{
		{Name: "orders"}: "public.orders", {Schema: "sales", Name: "orders"}: "sales.orders",
		{Schema: "public", Name: "sales.orders"}: `public."sales.orders"`,
		{Schema: "a.b", Name: `c"d`}:             `"a.b"."c""d"`, {Schema: "order", Name: "select"}: "order.select",
		{Schema: "Ü b", Name: "X y"}: "Ü b.X y",
	} {
		w, err := s.Open(t.Context(), p.Spec(sinktest.Target{Schema: name.Schema, Table: name.Name}))
		require.NoError(t, err)
		sinktest.Claim(t, w, 1, 1, fsm.Position{})
		sinktest.Write(t, w, 1, sinktest.Put(1, "a"))
		require.NoError(t, w.Close())
		known, err := sinkTable(name)
		require.NoError(t, err)
		require.Equal(t, want, known)
		require.Equal(t, []string{"1"}, p.Query(t, "SELECT id FROM "+quote(name.Ref().Schema)+"."+quote(name.Name)))
	}
	for name, why := range map[dispatcher.TableName]string{
		{Name: ""}: "has no name", {Name: "weir_x"}: "are reserved", {Schema: "pg_catalog", Name: "x"}: "system schema",
		{Name: "a\x00b"}: "zero byte",
	} {
		_, err := s.Open(t.Context(), dispatcher.SinkSpec{URI: p.URI, Cluster: "c", Changefeed: "f", Table: name})
		require.Equal(t, "SINK_TABLE_NAME", sinktest.Stop(t, err).Reason)
		require.ErrorContains(t, err, why)
	}
}

// If a key type has several text representations, the rows of a partial span cannot be identified.
func TestKeysPrintedInMoreThanOneWay(t *testing.T) {
	p := newFixture(t)
	s := p.Sink(t, sinktest.Hooks{})
	row := sinktest.Row(sinktest.Typed("k", "timestamp with time zone", "2026-12-01 13:10:18+02"))
	whole := p.Open(t, s, sinktest.Target{})
	sinktest.Claim(t, whole, 1, 1, fsm.Position{})
	sinktest.Write(t, whole, 1, row)
	part := p.Open(t, s, sinktest.Target{Span: fsm.Span{Start: row.Key}})
	sinktest.Claim(t, part, 2, 1, fsm.Position{})
	require.ErrorContains(t, part.Delete(t.Context(), sinktest.Always), "delete them manually, or delete the whole table")
	again := p.Open(t, s, sinktest.Target{})
	sinktest.Claim(t, again, 3, 1, fsm.Position{})
	require.NoError(t, again.Delete(t.Context(), sinktest.Always))
	require.Equal(t, []string{"0"}, p.Query(t, "SELECT count(*) FROM t"))
}
