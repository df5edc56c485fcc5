//go:build full

package postgres

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// server is an empty database with the event trigger, and a source that reads it.
type server struct {
	t      *testing.T
	uri    string
	db     *sql.DB
	source *Source
}

func newServer(t *testing.T) *server { return newServerOf(t, database.Logical) }

func newServerOf(t *testing.T, kind database.Kind) *server { return serverAt(t, database.New(t, kind)) }

func serverAt(t *testing.T, d database.Database) *server {
	db, err := d.Open()
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	source, err := New(Config{})
	require.NoError(t, err)
	s := &server{t: t, uri: d.URL(), db: db, source: source}
	require.NoError(t, Install(t.Context(), s.uri))
	t.Cleanup(func() {
		require.Empty(t, s.source.upstreams, "every reader has been closed")
		for _, slot := range s.slots() {
			require.NoError(t, DropSlot(context.Background(), s.uri, slot.Name))
		}
	})
	return s
}

func (s *server) exec(statements ...string) {
	s.t.Helper()
	for _, statement := range statements {
		_, err := s.db.ExecContext(context.Background(), statement)
		require.NoError(s.t, err, statement)
	}
}

func (s *server) slots() []Slot {
	slots, err := Slots(context.Background(), s.uri)
	require.NoError(s.t, err)
	return slots
}

func (s *server) wal2jsonURI() string { return s.uri + "&plugin=wal2json" }

// begin creates a wal2json anchor and returns the start position for an initial copy.
func (s *server) begin() fsm.Position {
	at, err := Begin(s.t.Context(), s.wal2jsonURI(), "cluster", "feed")
	require.NoError(s.t, err)
	return at.Start
}

func (s *server) spec(table string, start fsm.Position) dispatcher.SourceSpec {
	return dispatcher.SourceSpec{
		URI: s.uri, Cluster: "cluster", Changefeed: "feed", Table: dispatcher.TableName{Schema: "public", Name: table}, Span: fsm.WholeTable(),
		Start: start, Trigger: table == "",
	}
}

// testReader wraps a reader and records its transactions.
type testReader struct {
	t *testing.T
	dispatcher.Reader
	seen []dispatcher.Transaction
}

func (s *server) open(spec dispatcher.SourceSpec) *testReader {
	s.t.Helper()
	r, err := s.source.Open(s.t.Context(), spec)
	require.NoError(s.t, err)
	out := &testReader{t: s.t, Reader: r}
	s.t.Cleanup(func() { require.NoError(s.t, out.Close()) })
	return out
}

// until reads until the last of r.lines has the given prefix.
func (r *testReader) until(last string) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), 20*time.Second)
	defer cancel()
	for {
		lines := r.lines()
		if n := len(lines); n > 0 && strings.HasPrefix(lines[n-1], last) {
			return
		}
		tx, err := r.Next(ctx)
		require.NoError(r.t, err, "waiting for %q after %q", last, lines)
		r.seen = append(r.seen, tx)
	}
}

// lines formats the row changes and DDL events delivered so far.
func (r *testReader) lines() (lines []string) {
	for _, tx := range r.seen {
		if tx.Event != nil {
			lines = append(lines, "event "+tx.Event.Statement)
		}
		for _, c := range tx.Changes {
			lines = append(lines, printChange(c))
		}
	}
	return lines
}

// inOrder checks that positions are constant during the copy and strictly increase afterwards.
func (r *testReader) inOrder() {
	r.t.Helper()
	for i := 1; i < len(r.seen); i++ {
		before, tx := &r.seen[i-1], &r.seen[i]
		if tx.Copied {
			require.Equal(r.t, before.Position, tx.Position)
			continue
		}
		require.True(r.t, before.Position.Less(tx.Position), "%v comes after %v", tx.Position, before.Position)
	}
}

// closedReader replaces a reader that the test has already closed.
type closedReader struct{ dispatcher.Reader }

func (closedReader) Close() error { return nil }

// onlyT lists the table that most tests use.
func onlyT() []dispatcher.TableName { return []dispatcher.TableName{{Schema: "public", Name: "t"}} }
