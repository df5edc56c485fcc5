//go:build full

package postgres

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// replica models a span at a sink: its rows, by key and column, and its resume position.
type replica struct {
	span fsm.Span
	rows map[string]map[string]string
	at   fsm.Position
	read *testReader
}

func (r *replica) apply(t *testing.T, tx *dispatcher.Transaction) {
	t.Helper()
	require.True(t, r.at.Less(tx.Position) || (tx.Copied && r.at == tx.Position), "%v after %v", tx.Position, r.at)
	r.at = tx.Position
	for _, c := range tx.Changes {
		require.True(t, r.span.Contains(c.Key))
		if c.Op == dispatcher.OpDelete {
			delete(r.rows, c.Key)
			continue
		}
		row := r.rows[c.Key]
		if row == nil {
			row = map[string]string{}
			r.rows[c.Key] = row
		}
		for _, col := range c.Columns {
			row[col.Name] = col.Value.Text
		}
	}
}

// Rows, some with TOASTed values, change continuously while readers restart at random from their resume positions, even
// mid-copy. The replicas must converge to the table.
func TestSpanReplicasConvergeUnderRandomRestarts(t *testing.T) {
	seed := testflag.Seed()
	defer func() {
		if t.Failed() {
			t.Logf("go test -tags full ./dispatcher/source/postgres -run '^%s$' -seed %d", t.Name(), seed)
		}
	}()
	rng := rand.New(rand.NewPCG(seed, 0))
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, v int, long text)", "ALTER TABLE t ALTER long SET STORAGE EXTERNAL",
		"ALTER TABLE t REPLICA IDENTITY FULL",
		"INSERT INTO t SELECT n, 0, repeat(n::text, 1000) FROM generate_series(1, 3000) n")
	start := s.begin()
	cuts, err := SplitKeys(t.Context(), s.uri, dispatcher.TableName{Name: "t"}, 2)
	require.NoError(t, err)
	replicas := []*replica{{span: fsm.Span{End: cuts[0]}}, {span: fsm.Span{Start: cuts[0]}}}
	for _, r := range replicas {
		r.rows, r.at = map[string]map[string]string{}, start
		r.read = s.open(s.specOf(r))
	}
	restarts := 0
	for range 250 {
		r := replicas[rng.IntN(len(replicas))]
		switch n := rng.IntN(100); {
		case n < 40:
			s.exec(randomChange(rng))
		case n < 43:
			require.NoError(t, r.read.Close())
			r.read.Reader = closedReader{}
			r.read = s.open(s.specOf(r))
			restarts++
		default:
			r.step(t, false)
		}
	}
	s.exec("INSERT INTO t VALUES (-1, 0, 'end'), (100000, 0, 'end')")
	want := s.rows()
	for _, r := range replicas {
		for !r.ended() {
			r.step(t, true)
		}
	}
	got := map[string]map[string]string{}
	for _, r := range replicas {
		for _, row := range r.rows {
			require.NotContains(t, got, row["id"])
			got[row["id"]] = row
		}
	}
	require.Equal(t, want, got)
	t.Logf("%d rows after %d restarts, seed %d", len(got), restarts, seed)
}

func (s *server) specOf(r *replica) dispatcher.SourceSpec {
	spec := s.spec("t", r.at)
	spec.Span, spec.Written = r.span, r.at
	return spec
}

// step applies the next transaction, if there is one. With wait set, there must be one.
func (r *replica) step(t *testing.T, wait bool) {
	t.Helper()
	timeout := 5 * time.Millisecond
	if wait {
		timeout = time.Minute
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	tx, err := r.read.Next(ctx)
	if err == nil {
		r.apply(t, &tx)
		return
	}
	require.False(t, wait, "%v", err)
	var stop *dispatcher.StopError
	require.NotErrorAs(t, err, &stop) // any other error is the timeout
}

func (r *replica) ended() bool {
	for _, row := range r.rows {
		if row["long"] == "end" {
			return true
		}
	}
	return false
}

func randomChange(rng *rand.Rand) string {
	id, other := rng.IntN(3500), rng.IntN(3500)
	switch rng.IntN(6) {
	case 0:
		return fmt.Sprintf("INSERT INTO t VALUES (%d, 1, repeat('n', 5000)) ON CONFLICT (id) DO UPDATE SET v = t.v + 1", id)
	case 1:
		return fmt.Sprintf("DELETE FROM t WHERE id BETWEEN %d AND %d", id, id+3)
	case 2:
		return fmt.Sprintf("UPDATE t SET id = %d WHERE id = %d AND NOT EXISTS (SELECT FROM t WHERE id = %d)", other, id, other)
	case 3:
		return fmt.Sprintf("BEGIN; UPDATE t SET v = v + 1 WHERE id = %d; DELETE FROM t WHERE id = %d; INSERT INTO t VALUES "+
			"(%d, 5, 'x'); COMMIT", id, other, other)
	case 4:
		return fmt.Sprintf("BEGIN; UPDATE t SET v = -1; DELETE FROM t WHERE id > %d; ROLLBACK", id)
	default:
		return fmt.Sprintf("UPDATE t SET v = v + 1 WHERE id %% 97 = %d", id%97)
	}
}

// rows reads the table, by the text of its ids.
func (s *server) rows() map[string]map[string]string {
	rows, err := s.db.QueryContext(s.t.Context(), "SELECT id::text, v::text, long FROM t")
	require.NoError(s.t, err)
	defer rows.Close() //nolint:errcheck // Err is checked
	out := map[string]map[string]string{}
	for rows.Next() {
		var id, v, long string
		require.NoError(s.t, rows.Scan(&id, &v, &long))
		out[id] = map[string]string{"id": id, "v": v, "long": long}
	}
	require.NoError(s.t, rows.Err())
	return out
}
