//go:build full

package postgres

import (
	"math"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/fsm"
)

// countRoundTrips routes the fixture's sinks through a proxy. The result returns the fewest round trips of some calls, because
// a session that is new or has been idle needs more.
func countRoundTrips(t *testing.T, p *sinktest.Fixture) func(call func(n int)) int64 {
	at, err := url.Parse(p.URI)
	require.NoError(t, err)
	proxy := sinktest.NewProxy(t, at.Host)
	p.URI = strings.Replace(p.URI, at.Host, proxy.Address(), 1)
	return func(call func(n int)) int64 {
		fewest := int64(math.MaxInt64)
		for n := range 12 { // more than the pool's sessions
			before := proxy.RoundTrips()
			call(n)
			fewest = min(fewest, proxy.RoundTrips()-before)
		}
		return fewest
	}
}

func TestASmallWriteTakesTwoRoundTrips(t *testing.T) {
	p := newFixture(t)
	count := countRoundTrips(t, p)
	f := sinktest.NewTracked(t, p)
	w := f.Replica("t", sinktest.Plain)
	require.EqualValues(t, 2, count(func(n int) {
		require.NoError(t, f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(n+1, "a"), sinktest.Delete(n)}}))
	}))
	require.EqualValues(t, 2, count(func(int) { require.NoError(t, f.Write(w, dispatcher.Batch{})) }))
	require.Equal(t, []string{"12|a"}, p.Query(t, "SELECT * FROM t"))
}

// pipelining returns a writer of table t at position 10, whose next small write is pipelined.
func pipelining(t *testing.T) (*sinktest.Fixture, dispatcher.SpanWriter) {
	p := newFixture(t)
	w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	for ts := range uint64(3) {
		sinktest.Write(t, w, 8+ts, sinktest.Put(1, "a"))
	}
	return p, w
}

func put(t *testing.T, w dispatcher.SpanWriter, ts uint64) error {
	return w.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(1, "b")}, Resume: sinktest.At(ts)}, sinktest.Always)
}

func TestAPipelinedWriteChecksItsFenceRow(t *testing.T) {
	for _, change := range []string{"epoch = 2", "claim = 2", `end_key = '\x30'`, `start_key = '\x10'`, "released = 1"} {
		p, w := pipelining(t)
		p.Query(t, "UPDATE weir_fence SET "+change)
		require.ErrorAs(t, put(t, w, 11), new(*dispatcher.FencedError), change)
		require.Equal(t, []string{"a|10"}, p.Query(t, "SELECT v, resume_ts FROM t, weir_fence"), change)
	}
	_, w := pipelining(t)
	require.ErrorContains(t, put(t, w, 9), "would go back")
	require.NoError(t, put(t, w, 100))
	require.Equal(t, sinktest.At(100), sinktest.Claim(t, w, 1, 2, fsm.Position{}))
}

func TestAPipelinedWriteChecksItsTable(t *testing.T) {
	for change, reason := range map[string]string{
		"ALTER TABLE t ENABLE ALWAYS TRIGGER touch":             replica.ReasonSideEffect,
		"ALTER TABLE t ENABLE ALWAYS RULE keep":                 replica.ReasonSideEffect,
		"ALTER TABLE t ALTER v TYPE name":                       replica.ReasonMismatch,
		"ALTER TABLE t DROP v":                                  replica.ReasonMismatch,
		"ALTER TABLE t DROP CONSTRAINT t_pkey, ADD UNIQUE (id)": "",
		"ALTER TABLE t DROP CONSTRAINT t_pkey, ADD UNIQUE (v)":  replica.ReasonMismatch,
		"UPDATE weir_tables SET key_columns = '[]'":             "",
		"DROP TABLE t":                "",
		"ALTER TABLE t ADD extra int": "",
	} {
		p, w := pipelining(t)
		p.Query(t, createTrigger+createRule)
		sinktest.Write(t, w, 11, sinktest.Put(1, "a"))
		p.Query(t, change)
		if err := put(t, w, 12); reason != "" {
			require.Equal(t, reason, sinktest.Stop(t, err).Reason, change)
		} else {
			require.NoError(t, err, change)
			const written = "SELECT v, key_columns::jsonb #- '{0,identity}' FROM t, weir_tables"
			require.Equal(t, []string{`b|[{"name": "id", "type": "bigint"}]`}, p.Query(t, written), change)
		}
	}
}
