package sinktest

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// Hooks are the callbacks that a test installs in a sink.
type Hooks struct {
	Clock     func() int64
	OnWrite   func(replica.WriteEvent)
	OnRefused func(sqltoken.Refusal)
}

// Fixture is an empty database for one test.
type Fixture struct {
	// URI is the sink URI. Separator precedes any option that is appended to it.
	URI, Separator string
	// Fresh returns another empty database of the same kind.
	Fresh func(testing.TB) *Fixture
	// New creates a sink with its own connections, as another process would.
	New func(Hooks) (dispatcher.Sink, error)
	// Query runs a statement on a separate connection and formats each row, with | between columns and <nil> for NULL.
	Query func(t testing.TB, text string) []string
	// Columns returns a table's column names in any order, or none if the table does not exist.
	Columns func(t testing.TB, table dispatcher.TableName) []string
	// Layout formats the columns and types of a table in schema public, or returns "" if the table does not exist.
	Layout func(t testing.TB, table string) string
	// Table and Quote quote table and column names for queries.
	Table func(dispatcher.TableName) string
	Quote func(string) string
	// Hex returns the expression that formats a binary column in hexadecimal.
	Hex func(column string) string
	// Print formats a value of a source type as Query would.
	Print func(declared, text string) string

	common dispatcher.Sink
}

// Target selects a writer's table and span. The defaults are table public.t, changefeed shop and run 1.
type Target struct {
	Schema, Table, Changefeed, Session string
	Span                               fsm.Span
	Trigger, Ledger, Tracked           bool
	Run                                uint64
}

// Spec returns the SinkSpec for a target.
func (p *Fixture) Spec(x Target) dispatcher.SinkSpec {
	orElse := func(s, other string) string {
		if s == "" {
			return other
		}
		return s
	}
	uri := p.URI
	if x.Ledger {
		uri += p.Separator + "ledger=true"
	}
	return dispatcher.SinkSpec{
		URI: uri, Cluster: "c1", Changefeed: orElse(x.Changefeed, "shop"), Run: max(x.Run, 1), Span: x.Span, Trigger: x.Trigger,
		TrackCopies: x.Tracked, SyncPoints: true,
		Table: dispatcher.TableName{Schema: orElse(x.Schema, "public"), Name: orElse(x.Table, "t")}, Session: orElse(x.Session, "n1/1"),
	}
}

// Sink returns the fixture's shared sink, or a new one if any hook is set.
func (p *Fixture) Sink(t testing.TB, h Hooks) dispatcher.Sink {
	t.Helper()
	own := h.Clock != nil || h.OnWrite != nil || h.OnRefused != nil
	if !own && p.common != nil {
		return p.common
	}
	s, err := p.New(h)
	require.NoError(t, err)
	if !own {
		p.common = s
	}
	return s
}

// keep holds the shared sink's pool open across subtests.
func (p *Fixture) keep(t testing.TB) {
	t.Helper()
	p.Open(t, p.Sink(t, Hooks{}), Target{})
}

// Open opens a writer that is closed after the test.
func (p *Fixture) Open(t testing.TB, s dispatcher.Sink, x Target) dispatcher.SpanWriter {
	t.Helper()
	w, err := s.Open(t.Context(), p.Spec(x))
	require.NoError(t, err)
	t.Cleanup(func() {
		if err := w.Close(); err != nil {
			require.ErrorIs(t, err, replica.ErrClosed)
		}
	})
	return w
}

// printRow formats a row as Query would.
func (p *Fixture) printRow(row []dispatcher.Column) string {
	cells := make([]string, len(row))
	for i := range row {
		cells[i] = "<nil>"
		if row[i].Value.Kind != dispatcher.KindNull {
			cells[i] = p.Print(row[i].Type, row[i].Value.Text)
		}
	}
	return strings.Join(cells, "|")
}

// Claim claims the writer's span and returns the resume position.
func Claim(t testing.TB, w dispatcher.SpanWriter, epoch, number uint64, start fsm.Position) fsm.Position {
	t.Helper()
	p, err := w.Claim(t.Context(), dispatcher.Token{Epoch: fsm.Epoch(epoch), Claim: number}, start, Always)
	require.NoError(t, err)
	return p
}

// Write writes a batch whose resume position is ts.
func Write(t testing.TB, w dispatcher.SpanWriter, ts uint64, changes ...dispatcher.Change) {
	t.Helper()
	require.NoError(t, w.Write(t.Context(), dispatcher.Batch{Changes: changes, Resume: At(ts)}, Always))
}

// Stop asserts that err is a [dispatcher.StopError] and returns it.
func Stop(t testing.TB, err error) *dispatcher.StopError {
	t.Helper()
	e, ok := errors.AsType[*dispatcher.StopError](err)
	require.True(t, ok, "%v is not a StopError", err)
	return e
}

func background() context.Context { return context.Background() }
