package sinktest

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/verify"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// migrationKeepsRows: steps without Copy are applied in place, and only to the changefeed's tables.
func migrationKeepsRows(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	f.Replica("t", "id integer; old text; s character varying(3); n integer; at timestamp(3) without time zone",
		Rows([]string{"id integer 1", "old text x", "s character_varying(3) abc", "n integer 5", "at timestamp(3)_without_time_zone NULL"})...)
	f.Replica("emptied", Plain, Put(1, "a"))
	f.Add("dropped")
	f.Migrate(Step("dropped", "dropped", Plain))
	p.load(t, "unrelated")
	truncate := Step("emptied", "emptied", Plain)
	truncate.Truncate = true
	f.Migrate(truncate, Step("dropped", "", ""), Step("unrelated", "", ""), Step("", "created", Plain),
		Step("t", "u", "id bigint; v text; n text; at timestamp(6) without time zone; note text; b boolean; raw bytea; j jsonb; l integer[]",
			dropColumn("old"), renameColumn("s", "v"),
			Retype("id", "bigint"), Retype("v", "text"), Retype("n", "text"), Retype("at", "timestamp(6) without time zone"),
			AddColumn("note", "text", `it's \ ü?`), AddColumn("b", "boolean", "t"), AddColumn("raw", "bytea", `\x0027`),
			AddColumn("j", "jsonb", `{"a": 1}`), AddColumn("l", "integer[]", "{1,2}")))
	require.Equal(t, Complete, State(t, f.Follow("u")))
	require.Equal(t, []string{`1|abc|5|it's \ ü?|` + p.Print("boolean", "true") + `|0027|{"a": 1}|{1,2}`},
		p.Query(t, "SELECT id, v, n, note, b, "+p.Hex("raw")+", j, l FROM u"))
	require.Empty(t, p.columns(t, "t")+p.columns(t, "dropped")+p.rows(t, "emptied", "id"))
	require.Equal(t, "9|user", p.rows(t, "unrelated", "id", "v"))
	require.Equal(t, "id key, v", p.columns(t, "created"))
	require.Equal(t, []string{"public.created"}, p.Query(t, "SELECT table_name FROM weir_gaps"))

	f.Migrate(Step("u", "U", "id bigint"))
	w := f.Follow("U")
	require.Equal(t, "1", p.rows(t, "U", "id"))
	f.Migrate(schema.Step{From: public("U").Ref(), To: public("U").Ref(), Truncate: true})
	require.Empty(t, p.rows(t, "U", "id"), "a truncation needs no definition")
	require.Equal(t, Complete, State(t, w))
}

// migrationResets: a table is reset in place if the step needs a copy, or the table is incomplete or not as expected.
func migrationResets(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	p.Query(t, "CREATE TABLE t (id bigint PRIMARY KEY, v text NOT NULL, n bigint NOT NULL, mine bigint DEFAULT 7)")
	p.Query(t, "CREATE INDEX by_mine ON t (mine)")
	p.Query(t, "CREATE VIEW report AS SELECT mine FROM t")
	const definition = Plain + "; n bigint"
	row := Row(ID(1), Text("v", "a"), Typed("n", "bigint", "2"))
	w := f.Replica("t", definition, row)
	f.Migrate(Step("t", "t", definition, schema.Action{Kind: schema.ActionDropNotNull, Name: "n"}))
	require.Equal(t, Complete, State(t, w))
	require.NoError(t, f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{Put(2, "b")}}))
	expression := AddColumn("x", "bigint", "1 + 1")
	expression.Column.Default.Kind = schema.LiteralNumber
	for name, step := range map[string]schema.Step{
		"copy":             Recopy("t", definition, schema.CopyOwn),
		"existing column":  Step("t", "t", definition, AddColumn("n", "bigint", "3")),
		"missing column":   Step("t", "t", definition, renameColumn("unknown", "n")),
		"SQL as a default": Step("t", "t", definition+"; x bigint", expression),
	} {
		f.Migrate(step)
		require.Equal(t, Copying, State(t, w), name)
		require.Empty(t, p.rows(t, "t", "id"), name)
		f.Copy(w, definition, row, Row(ID(2)))
	}
	require.Equal(t, "7; 7", p.rows(t, "report", "mine"))

	require.NoError(t, f.Write(w, progress(At(0), dispatcher.Gap{After: "1"})))
	f.Migrate(Step("t", "u", definition))
	w = f.Follow("u")
	require.Equal(t, Copying, State(t, w), "a table with a gap")

	f.Copy(w, definition, row)
	f.Migrate(Recopy("u", "code uuid; name text; n date", schema.CopyOwn, dropColumn("id"), renameColumn("v", "name"), Retype("n", "date")))
	require.Equal(t, Copying, State(t, w))
	require.Subset(t, p.Columns(t, public("u")), []string{"code key", "name", "n", "mine"})
	require.NotContains(t, p.columns(t, "u"), "id")
	f.Copy(w, "code uuid", Rows([]string{"code uuid 00000000-0000-0000-0000-000000000001", "name text a", "n date 2026-01-02"})...)
	require.Equal(t, "a|2026-01-02", p.rows(t, "u", "name", "n"))
}

// migrationSparesForeignRows: only a request to replace or merge touches a table with rows of others.
func migrationSparesForeignRows(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	names := []string{"altered", "dropped", "renamed", "created", "occupied"}
	for _, name := range names {
		p.load(t, name)
	}
	altered := f.Add("altered")
	f.Add("dropped")
	f.Add("renamed")
	f.Replica("t", Plain, Put(1, "a"))
	Write(t, NewFeed(t, p, "other").Table("theirs"), 1, Put(9, "user"))
	f.Migrate(Recopy("altered", "id bigint", schema.CopyOwn, dropColumn("v")), Step("dropped", "", ""), Step("renamed", "free", Plain),
		Step("", "created", Plain), Step("t", "occupied", Plain), Step("", "theirs", Plain))
	created, occupied := f.Follow("created"), f.Follow("occupied")
	f.Migrate(Recopy("created", Plain, schema.CopyOwn))
	for _, name := range append(names, "theirs") {
		require.Equal(t, "9|user", p.rows(t, name, "id", "v"), name)
	}
	for _, w := range []dispatcher.SpanWriter{altered, created, occupied} {
		require.Equal(t, dispatcher.ReasonSinkHasRows, State(t, w))
	}
	require.Equal(t, Copying, State(t, f.Follow("free")))

	f.Migrate(Recopy("created", Plain, schema.CopyReplace), Recopy("occupied", Plain+"; n bigint", schema.CopyMerge),
		Recopy("altered", "id bigint; v bytea", schema.CopyMerge))
	require.Equal(t, Copying, State(t, created))
	require.Empty(t, p.rows(t, "created", "id"))
	require.Equal(t, Copying, State(t, occupied))
	require.Equal(t, "9|user|<nil>", p.rows(t, "occupied", "id", "v", "n"))
	require.Equal(t, "9|user", p.rows(t, "altered", "id", "v"), "a merge converts no value")
}

// migrationSparesALostTable: a table that gets the name of one whose end was not logged replaces its rows only on request.
func migrationSparesALostTable(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	for _, name := range []string{"created", "renamed", "replaced", "t"} {
		f.Replica(name, Plain, Put(1, "only"))
	}
	f.Migrate(Step("", "created", Plain), Step("t", "renamed", Plain), Recopy("replaced", Plain, schema.CopyOwn))
	require.Equal(t, Copying, State(t, f.Follow("replaced")))
	f.Migrate(Recopy("created", Plain, schema.CopyOwn))
	for _, name := range []string{"created", "renamed"} {
		require.Equal(t, dispatcher.ReasonSinkHasRows, State(t, f.Follow(name)), name)
		require.Equal(t, "1|only", p.rows(t, name, "id", "v"), name)
	}

	f.Migrate(Recopy("created", Plain, schema.CopyReplace))
	require.Equal(t, Copying, State(t, f.Follow("created")))
	require.Empty(t, p.rows(t, "created", "id"))
}

// migrationSkipsATable: a table that cannot be replicated stops no other, and starts again with its next step.
func migrationSkipsATable(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	p.load(t, "t")
	f.Follow("t")
	broken := f.Replica("broken", Plain, Put(1, "a"))
	keyless := Step("t", "u", "name text", dropColumn("id"), renameColumn("v", "name"))
	keyless.Table.Key, keyless.Reason, keyless.Detail = nil, "NO_KEY", "add one"
	f.Migrate(Step("broken", "broken", Plain+"; a\x00 text", AddColumn("a\x00", "text", "")), keyless)
	w := f.Follow("u")
	require.Equal(t, []dispatcher.Gap{{Reason: "NO_KEY", Detail: "add one"}}, Gaps(t, w))
	p.readBack(t, func(sink verify.Sink) error {
		state, err := sink.State(t.Context(), public("u").Ref())
		require.NoError(t, err)
		require.Equal(t, "NO_KEY", state.Incomplete.Reason)
		require.NotContains(t, state.Incomplete.Detail, "add one", "a reader's wait would show it")
		return nil
	})
	require.Equal(t, "user", p.rows(t, "u", "name"))
	require.Equal(t, replica.ReasonColumnName, State(t, broken))
	require.Contains(t, Gaps(t, broken)[0].Detail, "broken")

	f.Migrate(Step("u", "u", "name text"), Step("broken", "broken", Plain))
	require.Equal(t, Copying, State(t, w))
	require.Equal(t, "name key", p.columns(t, "u"))
	require.Equal(t, Copying, State(t, broken))
}

// forgedTypes: a type name is never executed.
func forgedTypes(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	p.load(t, "victim")
	w := f.Replica("t", Plain, Put(1, "a"))
	for _, declared := range []string{
		"interval;DROP TABLE victim;--", "interval);DROP TABLE victim;--", "numeric(1;DROP TABLE victim)", "text';DROP TABLE victim;--",
		"interval_kind",
	} {
		definition, using := Plain+"; x "+declared, Retype("v", "text")
		using.Using, using.Expression = true, "'forged'"
		f.Migrate(Step("t", "t", definition, using, AddColumn("x", declared, "1")), Step("", "created", definition))
		require.Equal(t, Complete, State(t, w), declared)
		require.Equal(t, "1|a", p.rows(t, "t", "id", "v"), declared)
		require.Equal(t, "id key, v, x", p.columns(t, "created"), declared)
		f.Follow("created")
		f.Migrate(Step("t", "t", Plain, dropColumn("x")), Step("created", "", ""))
	}
	require.Equal(t, "9|user", p.rows(t, "victim", "id", "v"))
}

// migrationReplayed: a later run finds the table under its new name, and resets it.
func migrationReplayed(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	f.Replica("t", Plain, Put(1, "a"))
	w := f.Replica("same", Plain, Put(1, "a"))
	ddl := f.barrier(Step("t", "u", Plain), Step("same", "same", Plain))
	f.apply(ddl)
	f.apply(ddl)
	require.Equal(t, Complete, State(t, f.Follow("u")))
	require.Equal(t, Complete, State(t, w))
	f.run, ddl.Key.Run = 2, 2
	f.trigger = f.claim(Target{Trigger: true}, fsm.Position{})
	require.NoError(t, f.Write(f.Follow("t"), dispatcher.Batch{Changes: []dispatcher.Change{Put(2, "b")}}))
	f.apply(ddl)
	require.Equal(t, Copying, State(t, f.Follow("u")))
	require.Equal(t, Copying, State(t, f.Follow("same")))
	require.Empty(t, p.columns(t, "t")+p.rows(t, "u", "id"))
}

// migrationInterrupted: wherever an attempt ends, its successor leaves the table complete or ready for a copy.
func migrationInterrupted(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	gone := errors.New("gone")
	for cut := 1; ; cut++ {
		from, to := "t"+strings.Repeat("x", cut), "u"+strings.Repeat("x", cut)
		f.Replica(from, Plain, Put(1, "a"))
		ddl, checks := f.barrier(Step(from, to, "id bigint; v bigint", dropColumn("v"), AddColumn("v", "bigint", "5"))), 0
		_, err := f.trigger.WriteDDL(t.Context(), ddl, func() error {
			checks++
			if checks >= cut {
				return gone
			}
			return nil
		})
		f.apply(ddl)
		require.Contains(t, []string{Complete + " 1|5", Copying + " "}, State(t, f.Follow(to))+" "+p.rows(t, to, "id", "v"), "at %d", cut)
		require.Empty(t, p.columns(t, from), "at %d", cut)
		if err == nil {
			require.Greater(t, cut, 2)
			return
		}
		require.ErrorIs(t, err, gone)
	}
}
