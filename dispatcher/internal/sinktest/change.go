package sinktest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// Feed simulates a changefeed: it holds the trigger's writer and opens writers for tables.
type Feed struct {
	t       testing.TB
	fixture *Fixture
	Sink    dispatcher.Sink
	Trigger dispatcher.SpanWriter
	name    string
	Run     uint64
	Epoch   uint64
}

// NewFeed opens a changefeed with its trigger.
func NewFeed(t testing.TB, p *Fixture, name string) *Feed {
	t.Helper()
	f := &Feed{t: t, fixture: p, name: name, Run: 1, Sink: p.Sink(t, Hooks{})}
	f.OpenTrigger()
	return f
}

// OpenTrigger replaces the trigger's writer with one under the next epoch.
func (f *Feed) OpenTrigger() {
	f.t.Helper()
	f.Epoch++
	f.Trigger = f.fixture.Open(f.t, f.Sink, Target{Changefeed: f.name, Trigger: true, Run: f.Run})
	Claim(f.t, f.Trigger, f.Epoch, 1, fsm.Position{})
}

// Table claims a table of schema public.
func (f *Feed) Table(name string) dispatcher.SpanWriter {
	f.t.Helper()
	f.Epoch++
	w := f.fixture.Open(f.t, f.Sink, Target{Changefeed: f.name, Table: name, Run: f.Run})
	Claim(f.t, w, f.Epoch, 1, fsm.Position{})
	return w
}

// Try applies a DDL statement at ts, and reports whether it was already recorded.
func (f *Feed) Try(ts uint64, statement string) (done bool, err error) {
	event := DDL(ts, statement)
	event.Key.Changefeed, event.Key.Run = f.name, f.Run
	return f.Trigger.WriteDDL(f.t.Context(), event, Always)
}

// Must applies a DDL statement that must not be recorded yet.
func (f *Feed) Must(ts uint64, statement string) {
	f.t.Helper()
	done, err := f.Try(ts, statement)
	require.NoError(f.t, err, statement)
	require.False(f.t, done, statement)
}

func (p *Fixture) columns(t testing.TB, name string) string {
	t.Helper()
	return strings.Join(p.Columns(t, dispatcher.TableName{Schema: "public", Name: name}), ", ")
}

func (p *Fixture) rows(t testing.TB, table string, columns ...string) string {
	t.Helper()
	for i := range columns {
		columns[i] = p.Quote(columns[i])
	}
	rows := p.Query(t, "SELECT "+strings.Join(columns, ", ")+" FROM "+p.Table(dispatcher.TableName{Schema: "public", Name: table}))
	slices.Sort(rows)
	return strings.Join(rows, "; ")
}

func eventOnce(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	f.Must(5, "create table t(id bigint primary key, v text)")
	f.Must(6, "alter table t add note text default 'x'")
	old := f.Trigger
	f.OpenTrigger()
	done, err := f.Try(6, "alter table t add note text default 'x'")
	require.NoError(t, err)
	require.True(t, done, "the record of the first one is found")
	_, err = old.WriteDDL(t.Context(), DDL(7, "drop table t"), Always)
	var fenced *dispatcher.FencedError
	require.ErrorAs(t, err, &fenced)
	require.Equal(t, "id key, v, note", p.columns(t, "t"))
	require.Equal(t, []string{"5|2|1", "6|2|1"}, p.Query(t, "SELECT ts, stage, epoch FROM weir_ddl ORDER BY ts"))
	_, err = f.Trigger.WriteDDL(t.Context(), dispatcher.DDL{Key: dispatcher.DDLKey{Position: At(9)}}, Always)
	require.ErrorContains(t, err, "invalid barrier position 9/rows")
	require.ErrorContains(t, f.Trigger.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{Put(1, "a")}}, Always),
		"writes no rows")
	Write(t, f.Trigger, 10)
	require.Equal(t, At(10), Claim(t, f.Trigger, f.Epoch, 2, fsm.Position{}), "a trigger stores its progress")
}

// OneTruncate tests that a truncate takes effect once. Its writer dies before reporting it; the successor must not repeat it
// and lose later rows.
func OneTruncate(t *testing.T, p *Fixture) {
	t.Helper()
	f := NewFeed(t, p, "shop")
	f.Must(1, "create table t(id bigint primary key, v text)")
	w := f.Table("t")
	Write(t, w, 2, Put(1, "before"))
	f.Must(3, "truncate t")
	Write(t, w, 4, Put(2, "after"))
	f.OpenTrigger()
	done, err := f.Try(3, "truncate t")
	require.NoError(t, err)
	require.True(t, done)
	require.Equal(t, "2|after", p.rows(t, "t", "id", "v"))
}

func triggers(t *testing.T, p *Fixture) {
	shop, other := NewFeed(t, p, "shop"), NewFeed(t, p, "other")
	shop.Must(1, "create table a(id bigint primary key)")
	other.Must(1, "create table b(id bigint primary key)")
	require.Equal(t, []string{"weir_trigger/c1/other", "weir_trigger/c1/shop"},
		p.Query(t, "SELECT table_name FROM weir_fence ORDER BY table_name"))
	_, err := shop.Sink.Open(t.Context(), p.Spec(Target{Table: "weir_trigger/c1/shop"}))
	require.Equal(t, "SINK_TABLE_NAME", Stop(t, err).Reason, "the name is reserved")
	require.NoError(t, shop.Trigger.Delete(t.Context(), Always))
	require.Equal(t, []string{"other"}, p.Query(t, "SELECT changefeed FROM weir_ddl"), "its records are gone, and no others")
}

func syncPoint(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	event := dispatcher.DDL{Key: dispatcher.DDLKey{Changefeed: "shop", Run: 1, Position: fsm.Position{TS: 40, Stage: fsm.StageSyncPoint}}}
	for _, want := range []bool{false, true} {
		done, err := f.Trigger.WriteDDL(t.Context(), event, Always)
		require.NoError(t, err)
		require.Equal(t, want, done)
	}
	require.Equal(t, []string{"c1|shop|1|40|1|1"}, p.Query(t, "SELECT cluster, changefeed, run, ts, epoch, claim FROM weir_syncpoints"))
	require.Empty(t, p.Query(t, "SELECT ts FROM weir_ddl"))
	event.Key.Run = 2
	done, err := f.Trigger.WriteDDL(t.Context(), event, Always)
	require.NoError(t, err)
	require.False(t, done, "each run has its own record")
}

// column is a column of a two-row table, written "NAME TYPE VALUE;VALUE". An underscore is a space, and a trailing * in the
// name marks a key column.
type column struct {
	name, declared string
	values         []string
}

func columnOf(text string) column {
	f := strings.SplitN(text, " ", 3)
	return column{strings.ReplaceAll(f[0], "_", " "), strings.ReplaceAll(f[1], "_", " "), strings.Split(f[2], ";")}
}

// before returns the table's initial columns.
func before() []string {
	return []string{
		"id* bigint 1;2", "n integer 5;NULL", "d numeric(6,2) 1.50;-0.05", "s text a;NULL", "b boolean true;false", "c character(4) x   ;NULL",
	}
}

// edit modifies a column list: -NAME removes a column, NAME>COLUMN replaces one, and anything else is appended.
func edit(columns []string, edits ...string) []string {
	for _, e := range edits {
		at := func(name string) int {
			return slices.IndexFunc(columns, func(c string) bool { return strings.HasPrefix(c, name+" ") })
		}
		if name, gone := strings.CutPrefix(e, "-"); gone {
			columns = slices.Delete(columns, at(name), at(name)+1)
		} else if name, next, replaced := strings.Cut(e, ">"); replaced {
			columns[at(name)] = next
		} else {
			columns = append(columns, e)
		}
	}
	return columns
}

// changesOfATable applies each change, then replays it in a second run.
func changesOfATable(t *testing.T, p *Fixture) {
	p.keep(t)
	for i, c := range []struct {
		statement string
		edits     []string
	}{
		{"alter table t add note text", []string{"note text NULL;NULL"}},
		{`alter table t add "größe" numeric(6,2) not null default 7`, []string{"größe numeric(6,2) 7.00;7.00"}},
		{"alter table t add ok bool default true, add n2 int default -1, drop n", []string{"ok boolean true;true", "n2 integer -1;-1", "-n"}},
		{
			"alter table t add j jsonb default '{}', add x bytea, add d2 date default '2026-02-03'",
			[]string{"j jsonb {};{}", "x bytea NULL;NULL", "d2 date 2026-02-03;2026-02-03"},
		},
		{"alter table t drop column n, drop column if exists nothing", []string{"-n"}},
		{`alter table t rename n to "N 2"`, []string{"n>N_2 integer 5;NULL"}},
		{"alter table t rename id to key", []string{"id*>key* bigint 1;2"}},
		{"alter table t alter n type bigint", []string{"n>n bigint 5;NULL"}},
		{"alter table t alter s type varchar(20)", []string{"s>s character_varying(20) a;NULL"}},
		{"alter table t alter n type text", []string{"n>n text 5;NULL"}},
		{
			"alter table t alter n type numeric(8,3), alter d type numeric(8,1)",
			[]string{"n>n numeric(8,3) 5.000;NULL", "d>d numeric(8,1) 1.5;-0.1"},
		},
		{"alter table t alter d type int, alter b type text", []string{"d>d integer 2;0", "b>b text true;false"}},
		{"alter table t alter n type double precision", []string{"n>n double_precision 5;NULL"}},
		{"alter table t alter c type text", []string{"c>c text x;NULL"}},
		{"alter table t alter id type text", []string{"id*>id* text 1;2"}},
		{"alter table t drop constraint t_pkey, add primary key (d, id)", []string{"d>d* numeric(6,2) 1.50;-0.05"}},
		{"alter table t drop id", []string{"-id*"}},
	} {
		t.Run(c.statement, func(t *testing.T) {
			name := fmt.Sprintf("t%d", i)
			statement := strings.NewReplacer("table t ", "table "+name+" ", "t_pkey", name+"_pkey").Replace(c.statement)
			f := NewFeed(t, p, name)
			f.Must(1, "create table "+name+"(id bigint primary key, n int, d numeric(6,2), s text, b bool, c char(4))")
			var rows [][]string
			for row := range 2 {
				var columns []string
				for _, text := range before() {
					c := columnOf(text)
					columns = append(columns, strings.TrimSuffix(c.name, "*")+" "+strings.ReplaceAll(c.declared, " ", "_")+" "+c.values[row])
				}
				rows = append(rows, columns)
			}
			Write(t, f.Table(name), 2, Rows(rows...)...)
			for run := uint64(1); run <= 2; run++ {
				f.Must(10, statement)
				p.check(t, name, edit(before(), c.edits...))
				f.Run = run + 1
				f.Epoch += 10
				f.OpenTrigger()
			}
		})
	}
}

// check compares a two-row table with the expected columns.
func (p *Fixture) check(t *testing.T, table string, want []string) {
	t.Helper()
	var names, quoted []string
	rows := make([][]dispatcher.Column, 2)
	for _, text := range want {
		c := columnOf(text)
		name, key := strings.CutSuffix(c.name, "*")
		quoted = append(quoted, p.Quote(name))
		if key {
			name += " key"
		}
		names = append(names, name)
		for i := range rows {
			cell := Typed(name, c.declared, c.values[i])
			if c.values[i] == "NULL" {
				cell.Value = dispatcher.Value{Kind: dispatcher.KindNull}
			}
			rows[i] = append(rows[i], cell)
		}
	}
	require.ElementsMatch(t, names, p.Columns(t, dispatcher.TableName{Schema: "public", Name: table}))
	require.ElementsMatch(t, []string{p.printRow(rows[0]), p.printRow(rows[1])},
		p.Query(t, "SELECT "+strings.Join(quoted, ", ")+" FROM "+table))
}

// rowsAfterAChange tests that open writers see a new layout immediately.
func rowsAfterAChange(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	f.Must(1, "create table t(id bigint primary key, n int)")
	w := f.Table("t")
	Write(t, w, 2, Rows([]string{"id bigint 1", "n integer 1"})...)
	f.Must(3, "alter table t add v text default 'old'")
	Write(t, w, 4, Rows([]string{"id bigint 2", "n integer 2", "v text new"})...)
	f.Must(5, "alter table t alter n type text, drop v")
	Write(t, w, 6, Rows([]string{"id bigint 3", "n text three"})...)
	f.Must(7, "alter table t rename id to key")
	Write(t, w, 8, Rows([]string{"key bigint 4", "n text four"})...)
	require.Equal(t, "1|1; 2|2; 3|three; 4|four", p.rows(t, "t", "key", "n"))
	require.NoError(t, w.Delete(t.Context(), Always))
	require.Empty(t, p.rows(t, "t", "key"), "the key is known by its new name")
}

// createdAgain tests that a recreated table inherits neither the rows nor the resume position of the old one.
func createdAgain(t *testing.T, p *Fixture) {
	for i, away := range []string{"drop table %s", "alter table %s rename to t2"} {
		name := fmt.Sprintf("again%d", i)
		f := NewFeed(t, p, name)
		f.Must(1, "create table "+name+"(id bigint primary key, v text)")
		old := f.Table(name)
		Write(t, old, 10, Put(1, "old"))
		f.Must(20, fmt.Sprintf(away, name))
		f.Must(30, "create table "+name+"(id text primary key)")
		f.Epoch++
		again := p.Open(t, f.Sink, Target{Changefeed: name, Table: name})
		start := fsm.Position{TS: 30, Stage: fsm.StageDDL}
		require.Equal(t, start, Claim(t, again, f.Epoch, 1, start), "the old one's resume position is before")
		var fenced *dispatcher.FencedError
		require.ErrorAs(t, old.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{Put(2, "zombie")}, Resume: At(40)}, Always),
			&fenced)
		Write(t, again, 31, Rows([]string{"id text new"})...)
		require.Equal(t, "new", p.rows(t, name, "id"))
		require.Equal(t, At(31), Claim(t, again, f.Epoch, 2, start))
	}
}

func tablesOfOthers(t *testing.T, p *Fixture) {
	p.Query(t, "CREATE TABLE mine (id BIGINT PRIMARY KEY, v VARCHAR(20))")
	other := NewFeed(t, p, "other")
	other.Must(1, "create table theirs(id bigint primary key, v text)")
	Write(t, other.Table("theirs"), 2, Put(1, "a"))
	f := NewFeed(t, p, "shop")
	for i, name := range []string{"mine", "theirs"} {
		for j, statement := range []string{"alter table %s add x int", "truncate %s", "alter table %s rename to gone", "drop table %s"} {
			f.Must(uint64(10+10*i+j), fmt.Sprintf(statement, name))
		}
		require.Equal(t, "id key, v", p.columns(t, name))
	}
	require.Equal(t, "1|a", p.rows(t, "theirs", "id", "v"))
	other.Must(9, "drop table theirs")
	require.Empty(t, p.columns(t, "theirs"), "the owning changefeed can drop it")
}

// runBeforeRename rewinds to before a rename. Replayed rows recreate the old table, and the renamed table with its later
// changes must survive.
func runBeforeRename(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	f.Must(1, "create table a(id bigint primary key, v text)")
	Write(t, f.Table("a"), 5, Put(1, "first"))
	f.Must(10, "alter table a rename to b")
	Write(t, f.Table("b"), 15, Put(2, "second"))
	f.Must(20, "alter table b add x int")
	f.Run = 2
	f.OpenTrigger()
	Write(t, f.Table("a"), 5, Put(1, "first"))
	f.Must(10, "alter table a rename to b")
	require.Equal(t, "1|first|<nil>; 2|second|<nil>", p.rows(t, "b", "id", "v", "x"))
	require.Empty(t, p.columns(t, "a"))
	f.Must(20, "alter table b add x int")
	Write(t, f.Table("b"), 25, Rows([]string{"id bigint 2", "v text second", "x integer 1"})...)
	f.Run = 3
	f.OpenTrigger()
	f.Must(1, "create table a(id bigint primary key, v text)")
	f.Must(10, "alter table a rename to b")
	require.Equal(t, "1|first|<nil>; 2|second|1", p.rows(t, "b", "id", "v", "x"))
}

// runBeforeCreate rewinds to before a CREATE TABLE. The table has been altered since, so it must be recreated empty.
func runBeforeCreate(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	f.Must(1, "create table a(id bigint primary key, v text)")
	Write(t, f.Table("a"), 5, Put(1, "first"))
	f.Must(10, "alter table a drop v")
	f.Run = 2
	f.OpenTrigger()
	f.Must(1, "create table a(id bigint primary key, v text)")
	require.Equal(t, "id key, v", p.columns(t, "a"))
	Write(t, f.Table("a"), 5, Put(1, "first"))
	f.Must(10, "alter table a drop v")
	require.Equal(t, "1", p.rows(t, "a", "id"))
}

func keyOfASplitTable(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	f.Must(1, "create table t(id bigint primary key, n int)")
	for i, span := range []fsm.Span{Between(0, 10), Between(10, 0)} {
		Claim(t, p.Open(t, f.Sink, Target{Span: span}), uint64(10+i), 1, fsm.Position{})
	}
	for _, statement := range []string{"alter table t drop constraint t_pkey, add primary key (n)", "alter table t alter id type text"} {
		_, err := f.Try(5, statement)
		require.ErrorContains(t, err, "which is split into 2 spans; merge the spans")
	}
	f.Must(6, "alter table t alter id type int")
}

// unsupportedChange tests that the error names the statement, position, cause and remedy, and that the sink is unchanged.
func unsupportedChange(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	f.Must(1, "create table t(id bigint primary key, n int, s text)")
	Write(t, f.Table("t"), 2, Rows([]string{"id bigint 1", "n integer NULL", "s text a"})...)
	p.Query(t, "CREATE TABLE u (id INTEGER)")
	defer func() {
		f.Must(99, "drop table u")
		require.Equal(t, "id", p.columns(t, "u"), "it is not a replica")
	}()
	ts := uint64(10)
	for statement, why := range map[string]string{
		"create table x as select 1":                                      "the log does not carry those rows as changes",
		"do $$ begin end $$":                                              "its effect on tables cannot be determined from its text",
		"alter table t add x timestamptz default now()":                   "the source computed the value of column x in each existing row",
		"alter table t add id2 bigserial":                                 "the source computed the value of column id2",
		"alter table t alter s type int using s::int":                     "s", // the message depends on the database
		"alter table t rename n to s":                                     "column s already exists",
		"alter table t drop constraint t_pkey, add primary key (nothing)": "column nothing of the new primary key does not exist",
		"alter table t drop constraint t_pkey, add primary key (n)":       "NULL values in the new primary key",
		"alter table t rename to u":                                       "already exists",
		"alter table t rename to weir_x":                                  "names that begin with weir_",
		"create table weir_x(id int)":                                     "names that begin with weir_",
		"create table u(a text primary key)":                              "is incompatible",
	} {
		t.Run(statement, func(t *testing.T) {
			ts++
			layout, rows, metadata := p.columns(t, "t"), p.rows(t, "t", "id", "n", "s"), p.Query(t, "SELECT * FROM weir_tables")
			_, err := f.Try(ts, statement)
			rejection := Stop(t, err)
			require.Equal(t, dispatcher.ReasonDDLUnsupported, rejection.Reason)
			require.Contains(t, rejection.Parts().Line(), why)
			require.Contains(t, rejection.Parts().Line(), fmt.Sprintf("the schema change %q at position %d/ddl cannot be applied to %s", statement, ts, p.URI))
			require.Equal(t, layout, p.columns(t, "t"))
			require.Equal(t, rows, p.rows(t, "t", "id", "n", "s"))
			require.Equal(t, metadata, p.Query(t, "SELECT * FROM weir_tables"))
			_, remedy, found := strings.Cut(rejection.Parts().Line(), "resume the changefeed: ")
			require.True(t, found)
			p.Query(t, remedy)
			done, err := f.Try(ts, statement)
			require.NoError(t, err)
			require.True(t, done, "a manually recorded change is skipped")
		})
	}
}
