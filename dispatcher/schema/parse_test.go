package schema

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// statements returns realistic SQL and the expected changes. An expectation that ends in "..." is a prefix.
func statements() [][2]string {
	return [][2]string{
		// create table
		{
			"create table orders(id bigint primary key, customer text not null, amount numeric(12,2) not null, state text not " +
				"null, updated timestamptz default now())",
			"create table public.orders; id bigint not null; customer text not null; amount numeric(12,2) not null; state text not " +
				"null; updated timestamp with time zone computed; key(id)",
		},
		{
			"create table order_items(order_id bigint, line int, sku text, qty int, primary key(order_id,line))",
			"create table public.order_items; order_id bigint; line integer; sku text; qty integer; key(order_id,line)",
		},
		{
			"CREATE TABLE IF NOT EXISTS sales.T (\n  A INT8 NOT NULL, -- the first\n  b varchar(20) DEFAULT 'it''s' /* a /* nested " +
				"*/ comment */,\n  CONSTRAINT t_pk PRIMARY KEY (A)\n) WITH (fillfactor = 70) TABLESPACE fast;",
			`create table sales.t unless there; a bigint not null; b character varying(20) = "it's"; key(a)`,
		},
		{
			`create table "Straße €"."Größe ""x"""("Id" int primary key, "naïve name" text, 日本 text)`,
			`create table Straße €.Größe "x"; Id integer not null; naïve name text; 日本 text; key(Id)`,
		},
		{"create table a.b.c(x int)", "create table b.c; x integer; key()"},
		{`create table U&"d\0061t\+000061"(x int, U&"!0041" uescape '!' text)`, "create table public.data; x integer; A text; key()"},
		{"create table t()", "create table public.t; key()"},
		{
			"create table types(a smallint, b int2, c integer, d int4, e int8, f oid, g real, h float4, i float8, j float, k " +
				"float(10), l float(53), m double precision, n bool)",
			"create table public.types; a smallint; b smallint; c integer; d integer; e bigint; f oid; g real; h real; i double " +
				"precision; j double precision; k real; l double precision; m double precision; n boolean; key()",
		},
		{
			"create table types(a numeric, b numeric(5), c decimal(12,2), d dec(3), e char, f char(3), g character varying, h " +
				"varchar(9), i national character(4), j bpchar, k bpchar(2), l \"char\", m name, n national char varying(3), o nchar varying(4))",
			`create table public.types; a numeric; b numeric(5,0); c numeric(12,2); d numeric(3,0); e character(1); f character(3); g character varying; h character varying(9); i character(4); j character varying; k character(2); l char; m name; n character varying(3); o character varying(4); key()`,
		},
		{
			"create table types(a timestamp, b timestamp(3) without time zone, c timestamptz(3), d timestamp with time zone, e " +
				"time, f timetz, g time(2) with time zone, h date, i interval, j interval day to second(3), k interval(2))",
			"create table public.types; a timestamp without time zone; b timestamp(3) without time zone; c timestamp(3) with time " +
				"zone; d timestamp with time zone; e time without time zone; f time with time zone; g time(2) with time zone; h date; " +
				"i interval; j interval; k interval(2); key()",
		},
		{
			"create table types(a int[], b text[][3], c int array, d integer array[4], e numeric(4,1)[], f json, g jsonb, h uuid, " +
				"i bytea, j inet, k bit(3), l bit varying(5), m varbit, n xml, o tsvector, p public.posint, q app.\"Mood\", r mood, s " +
				"pg_catalog.int4, t geometry(Point,4326), u bit)",
			`create table public.types; a integer[]; b text[]; c integer[]; d integer[]; e numeric(4,1)[]; f json; g jsonb; h uuid; i bytea; j inet; k bit(3); l bit varying(5); m bit varying; n xml; o tsvector; p public.posint; q app."Mood"; r mood; s integer; t geometry(point,4326); u bit(1); key()`,
		},
		{
			"create table t(id bigserial primary key, a serial, b smallserial, c int generated always as identity, d int generated " +
				"by default as identity (start 5) primary key, e int generated always as (a * 2) stored)",
			"create table public.t; id bigint not null computed; a integer not null computed; b smallint not null computed; c " +
				"integer computed; d integer not null computed; e integer computed; key(d)",
		},
		{
			"create table t(a int default 3, b int default -3, c int default (3), d numeric default 1.50, e text default " +
				"'x'::text, f text default E'a\\tb\\u00e9', g text default $q$it's$q$, h bool default true, i text default null not " +
				"null, j date default date '2020-01-02', k text default current_user, l int default 1+1, m text default " +
				"('a')::character varying(3) check (m <> ''), n jsonb default '{}'::jsonb, o int[] default '{}', p timestamptz " +
				"default now() not null, q float default 1e3)",
			`create table public.t; a integer = "3"; b integer = "-3"; c integer = "3"; d numeric = "1.50"; e text = "x"; f text = "a\tbé"; g text = "it's"; h boolean = "true"; i text not null = ""null; j date = "2020-01-02"; k text computed; l integer computed; m text = "a"; n jsonb = "{}"; o integer[] = "{}"; p timestamp with time zone not null computed; q double precision computed; key()`,
		},
		{
			"create table t(id int constraint pk primary key using index tablespace x, a int unique, b int references o(id) on " +
				"delete cascade deferrable initially deferred, c text collate \"C\" not null, check (a > 0), unique (a, b), foreign " +
				"key (b) references o(id), exclude using gist (c with =), constraint k check (b is not null))",
			"create table public.t; id integer not null; a integer; b integer; c text not null; key(id)",
		},
		{
			"create table t(exclude int, key text, \"primary\" text, primary key (\"primary\", exclude) include (key))",
			"create table public.t; exclude integer; key text; primary text; key(primary,exclude)",
		},
		{
			"create table p(id int, at date, primary key (id, at)) partition by range (at)",
			"create table public.p; id integer; at date; key(id,at)",
		},
		{"create temp table t(id int)", "nothing"},
		{"create unlogged table t(id int)", "nothing"},
		{"create table t as select 1", "unsupported public.t: its columns and rows come from a query..."},
		{"create table t(a, b) as select 1, 2 with no data", "unsupported public.t: its rows come from a query..."},
		{"create table t(like o including all)", "unsupported public.t: its columns come from another table (LIKE)"},
		{"create table t(a int, like o)", "unsupported public.t: its columns come from another table (LIKE)"},
		{
			"create table t partition of p for values from (1) to (2)",
			"unsupported public.t: its columns come from the partitioned table (PARTITION OF)",
		},
		{"create table t(a int) inherits (p)", "unsupported public.t: some of its columns..."},
		{"create table t of address", "unsupported public.t: its columns come from a composite type..."},
		// drop, rename, truncate
		{"drop table lines", "drop table public.lines"},
		{"DROP TABLE IF EXISTS a, \"B\", s.c CASCADE;", "drop table public.a, public.B, s.c"},
		{"alter table order_items rename to lines", "rename table public.order_items to public.lines"},
		{"alter table if exists only s.\"Old\" rename to \"New\"", "rename table s.Old to s.New"},
		{"alter table t set schema archive", "rename table public.t to archive.t"},
		{"alter table s.t set schema public", "rename table s.t to public.t"},
		{"truncate t", "truncate public.t"},
		{"truncate t, public.t", "truncate public.t"},
		{"truncate table only a, s.b *, c restart identity cascade", "truncate public.a, s.b, public.c"},
		// alter table
		{"alter table orders add column note text", "alter table public.orders; add note text"},
		{
			"ALTER TABLE ONLY t ADD a int, ADD COLUMN IF NOT EXISTS b text DEFAULT 'x' NOT NULL, DROP COLUMN c, DROP d CASCADE, " +
				"ALTER COLUMN e TYPE bigint, ALTER f SET DATA TYPE varchar(9) COLLATE \"C\" USING f::varchar(9)",
			`alter table public.t; add a integer; add b text not null = "x"; drop c; drop d; type e bigint; type f character varying(9)`,
		},
		{"alter table t alter a type int using (a::int)", "alter table public.t; type a integer"},
		{"alter table t alter a type int using length(a)", "alter table public.t; type a integer using"},
		{"alter table t alter a type int using b::int", "alter table public.t; type a integer using"},
		// A default is not a constant if a cast to another type may round or truncate it.
		{"alter table t add a numeric default 1.7::int", "alter table public.t; add a numeric computed"},
		{"alter table t add a numeric default 1.75::numeric(3,1)", "alter table public.t; add a numeric computed"},
		{"alter table t add a float8 default 0.1::real", "alter table public.t; add a double precision computed"},
		{"alter table t add a text default 'abc'::varchar(2)", "alter table public.t; add a text computed"},
		{"alter table t add a text default '2020-01-02 03:04'::date", "alter table public.t; add a text computed"},
		{"alter table t add a numeric default 2::int", `alter table public.t; add a numeric = "2"`},
		{"alter table t add a numeric(3,1) default 1.5::numeric(3,1)", `alter table public.t; add a numeric(3,1) = "1.5"`},
		{"alter table t add a jsonb default '{}'::json", `alter table public.t; add a jsonb = "{}"`},
		// A cast through another type computes new values, unless it cannot change them.
		{"alter table t alter a type numeric using a::int", "alter table public.t; type a numeric using"},
		{"alter table t alter a type timestamp using a::date", "alter table public.t; type a timestamp without time zone using"},
		{"alter table t alter a type text using (a::varchar(2))::text", "alter table public.t; type a text using"},
		{"alter table t alter a type numeric(9,2) using a::numeric(9,0)", "alter table public.t; type a numeric(9,2) using"},
		{"alter table t alter a type numeric(9,2) using a::numeric", "alter table public.t; type a numeric(9,2)"},
		{"alter table t alter a type bigint using a::int", "alter table public.t; type a bigint"},
		{"alter table t alter a type bool using a::int::bool", "alter table public.t; type a boolean"},
		{`alter table t alter a type public.mood using a::"text"::mood`, "alter table public.t; type a public.mood"},
		{"alter table t alter a type mood[] using a::varchar[]::mood[]", "alter table public.t; type a mood[]"},
		{"alter table t rename column a to b", "alter table public.t; rename a to b"},
		{"alter table t rename a to \"B c\"", "alter table public.t; rename a to B c"},
		{"alter table only public.t add constraint t_pkey primary key (a, b)", "alter table public.t; key(a,b)"},
		{"alter table t add id bigserial primary key", "alter table public.t; add id bigint not null computed; key(id)"},
		{"alter table t add primary key using index t_i", "unsupported public.t: its primary key is defined by an index..."},
		{
			"alter table t add constraint x check (a > 0), alter a set not null, alter a drop default, alter b set default 5, " +
				"owner to bob, replica identity full, enable row level security, set (fillfactor = 5), drop constraint y, validate " +
				"constraint z, alter c set statistics 5, add unique (a)", "nothing",
		},
		{"alter table t replica identity nothing", "unsupported public.t: updates and deletes of the table are no longer logged"},
		{"alter table t rename constraint a to b", "nothing"},
		{"alter table p attach partition p1 for values in (1)", "nothing"},
		{"alter table p detach partition p1 concurrently", "nothing"},
		{"alter table t alter a set default 5, add b int", "alter table public.t; add b integer"},
		{"alter table t set logged", "unsupported public.t: rows that were written while..."},
		{"alter table t alter a set expression as (b * 2)", "unsupported public.t: it recomputes the column..."},
		{"alter table t split partition p into (partition a, partition b)", "unsupported public.t: unrecognized ALTER TABLE action"},
		{"alter table all in tablespace a set tablespace b", "nothing"},
		// other statements
		{"create unique index concurrently i on t(a)", "nothing"},
		{"create or replace view v as select * from t", "nothing"},
		{"create function f() returns trigger language plpgsql as $$ begin drop table t; end $$", "nothing"},
		{"create type mood as enum ('a', 'b')", "nothing"},
		{"alter type mood add value 'c'", "nothing"},
		{"alter type addr drop attribute zip", "unsupported: it changes the fields of a type..."},
		{"comment on table t is 'drop table t;'", "nothing"},
		{"grant select on t to bob", "nothing"},
		{"analyze t", "nothing"},
		{"create schema s", "nothing"},
		{"create schema s create table t(a int)", "unsupported: it creates tables inside a CREATE SCHEMA..."},
		{"drop schema s", "nothing"},
		{"drop schema s cascade", "unsupported: it drops dependent objects..."},
		{"alter schema s rename to r", "unsupported: it renames the schema of all its tables..."},
		{"drop extension postgis cascade", "unsupported: it drops dependent objects..."},
		{"drop index i", "nothing"},
		{"import foreign schema s from server x into y", "nothing"},
		{"do $$ begin create table t(a int); end $$", "unsupported: its effect on tables cannot be determined from its text"},
		{"select make_partitions()", "unsupported: its effect on tables cannot be determined from its text"},
		{"with x as (select 1) select * into t from x", "unsupported: its effect on tables cannot be determined from its text"},
		// syntax errors
		{"create table t(a int", "unsupported: parse error: a closing parenthesis..."},
		{"create table t(a int))", "unsupported: parse error: the end of the statement is expected at..."},
		{"create table t(a int big)", `unsupported: parse error: a comma or a constraint of column a is expected at "big)"`},
		{"create table", "unsupported: parse error: a table name is expected at end of input"},
		{"alter table t rename a b", `unsupported: parse error: TO is expected at "b"`},
		{"drop table 'x'", `unsupported: parse error: a table name is expected at "'x'"`},
		{"drop table \"x", "unsupported: parse error: the \" at byte 11 is not closed"},
		{"/* drop table t", "unsupported: parse error: the comment at byte 0 is not closed"},
		{"", "unsupported: the message contains no statement"},
		{"drop table a b", `unsupported: parse error: the end of the statement is expected at "b"`},
	}
}

func TestStatements(t *testing.T) {
	for _, s := range statements() {
		got := show(Message{SQL: s[0]}.Change())
		got = strings.TrimSpace(strings.Replace(got, "unsupported :", "unsupported:", 1))
		if begin, ok := strings.CutSuffix(s[1], "..."); ok {
			require.True(t, strings.HasPrefix(got, begin), "%s\nis %s", s[0], got)
			continue
		}
		require.Equal(t, s[1], got, s[0])
	}
}
