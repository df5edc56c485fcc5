package sinktest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// Tracked simulates changefeed shop with TrackCopies. Positions and epochs increase with each use.
type Tracked struct {
	t         *testing.T
	p         *Fixture
	trigger   dispatcher.SpanWriter
	run       uint64
	stages    bool
	timeline  dispatcher.Timeline // for the next claims, if set
	epoch, ts uint64
	tables    []dispatcher.TableName
}

// NewTracked opens the changefeed with its trigger.
func NewTracked(t *testing.T, p *Fixture) *Tracked {
	t.Helper()
	f := &Tracked{t: t, p: p, run: 1, ts: 10}
	f.trigger = f.claim(Target{Trigger: true}, fsm.Position{})
	return f
}

func (f *Tracked) claim(x Target, start fsm.Position) dispatcher.SpanWriter {
	f.t.Helper()
	x.Tracked, x.Run = true, f.run
	w := f.p.Open(f.t, f.p.Sink(f.t, Hooks{}), x)
	if f.stages {
		stagerOf(f.t, w).StageCopies()
	}
	if keeper, ok := w.(dispatcher.ReplicaWriter); ok && f.timeline != nil {
		keeper.KeepTimeline(f.timeline)
	}
	f.epoch++
	Claim(f.t, w, f.epoch, 1, start)
	if !x.Trigger {
		f.tables = append(f.tables, public(x.Table))
	}
	return w
}

// copyStart returns the start position of a table that is added now.
func (f *Tracked) copyStart() fsm.Position {
	f.ts++
	return fsm.Position{TS: f.ts}
}

// Add claims a table that begins with a copy.
func (f *Tracked) Add(table string) dispatcher.SpanWriter {
	f.t.Helper()
	return f.claim(Target{Table: table}, f.copyStart())
}

// Follow claims a table at the current position, without a copy.
func (f *Tracked) Follow(table string) dispatcher.SpanWriter {
	f.t.Helper()
	return f.claim(Target{Table: table}, At(f.ts))
}

// Replica adds a table and copies the rows.
func (f *Tracked) Replica(table, definition string, rows ...dispatcher.Change) dispatcher.SpanWriter {
	f.t.Helper()
	w := f.Add(table)
	f.Copy(w, definition, rows...)
	return w
}

// Copy completes the copy of a whole table.
func (f *Tracked) Copy(w dispatcher.SpanWriter, definition string, rows ...dispatcher.Change) {
	f.t.Helper()
	done := &dispatcher.CopyProgress{Done: true, Table: new(Define(definition))}
	require.NoError(f.t, f.Write(w, dispatcher.Batch{Changes: rows, Copy: done}))
}

// Write writes a batch at the next position.
func (f *Tracked) Write(w dispatcher.SpanWriter, batch dispatcher.Batch) error {
	f.ts++
	batch.Resume = At(f.ts)
	return w.Write(f.t.Context(), batch, Always)
}

func (f *Tracked) barrier(steps ...schema.Step) dispatcher.DDL {
	f.ts++
	change := schema.Migration(steps)
	return dispatcher.DDL{
		Key:    dispatcher.DDLKey{Changefeed: "shop", Run: f.run, Position: fsm.Position{TS: f.ts, Stage: fsm.StageDDL}},
		Change: change, Statement: "migration", Spec: change.Spec("migration"), Tables: f.tables, CommitTimeMS: int64(f.ts),
	}
}

// Migrate applies a migration.
func (f *Tracked) Migrate(steps ...schema.Step) {
	f.t.Helper()
	f.apply(f.barrier(steps...))
}

func (f *Tracked) apply(ddl dispatcher.DDL) {
	f.t.Helper()
	_, err := f.trigger.WriteDDL(f.t.Context(), ddl, Always)
	require.NoError(f.t, err)
}

// Gaps returns a writer's gaps.
func Gaps(t *testing.T, w dispatcher.SpanWriter) []dispatcher.Gap {
	t.Helper()
	tracker, ok := w.(dispatcher.ReplicaWriter)
	require.True(t, ok)
	gaps, err := tracker.Gaps(t.Context())
	require.NoError(t, err)
	return gaps
}

// The results of State, apart from the reason of a skipped table.
const (
	Complete = "complete"
	Copying  = "copying"
)

// State summarizes the gaps of a writer that has at most one.
func State(t *testing.T, w dispatcher.SpanWriter) string {
	t.Helper()
	switch gaps := Gaps(t, w); {
	case len(gaps) == 0:
		return Complete
	case len(gaps) > 1 || gaps[0].After != "":
		return fmt.Sprint(gaps)
	case gaps[0].Reason == "":
		return Copying
	default:
		return gaps[0].Reason
	}
}

// Plain is the definition of the default test table.
const Plain = "id bigint; v text"

// Define parses "NAME TYPE; NAME TYPE". The first column is the key.
func Define(definition string) schema.Table {
	var table schema.Table
	for column := range strings.SplitSeq(definition, "; ") {
		name, declared, _ := strings.Cut(column, " ")
		table.Columns = append(table.Columns, schema.Column{Name: name, Type: declared})
	}
	table.Key = []string{table.Columns[0].Name}
	return table
}

// Step returns a step between two names in schema public. An empty from creates the table, and an empty to drops it.
func Step(from, to, definition string, actions ...schema.Action) schema.Step {
	s := schema.Step{Actions: actions, Copy: schema.CopyOwn}
	if from != "" {
		s.From, s.Copy = public(from).Ref(), 0
	}
	if to != "" {
		s.To, s.Table = public(to).Ref(), Define(definition)
	}
	return s
}

// Recopy returns a step that copies a table again.
func Recopy(table, definition string, mode schema.CopyMode, actions ...schema.Action) schema.Step {
	s := Step(table, table, definition, actions...)
	s.Copy = mode
	return s
}

// AddColumn returns an action whose default, unless empty, is a printed value.
func AddColumn(name, declared, printed string) schema.Action {
	a := schema.Action{Kind: schema.ActionAddColumn, Column: schema.Column{Name: name, Type: declared}}
	if printed != "" {
		a.Column.Default = &schema.Literal{Kind: schema.LiteralPrinted, Text: printed}
	}
	return a
}

// Retype returns an action that changes a column's type.
func Retype(name, declared string) schema.Action {
	return schema.Action{Kind: schema.ActionAlterType, Column: schema.Column{Name: name, Type: declared}}
}

func dropColumn(name string) schema.Action {
	return schema.Action{Kind: schema.ActionDropColumn, Name: name}
}

func renameColumn(from, to string) schema.Action {
	return schema.Action{Kind: schema.ActionRenameColumn, Name: from, To: to}
}

// load creates a table with the row 9|user, as a user would.
func (p *Fixture) load(t *testing.T, table string) {
	t.Helper()
	p.Query(t, "CREATE TABLE "+table+" (id bigint PRIMARY KEY, v text)")
	p.Query(t, "INSERT INTO "+table+" VALUES (9, 'user')")
}
