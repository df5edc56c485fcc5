package operations

import (
	"database/sql"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/sqltoken" //nolint:depguard // the test plays a stale writer, which reaches a sink through this guard
	"github.com/weir-project/weir/jepsen/evidence"
)

// rejectsOlderTokens claims a span with every token that the sink accepted in an earlier generation. The claim has no
// lease check, like a writer whose clock has stopped.
func (c *testCluster) rejectsOlderTokens(changefeed string, db *sql.DB, dialect sqltoken.Dialect, minimum int) {
	t, status := c.t, c.status()
	c.awaitRunning(changefeed)
	entries, err := evidence.SinkOf(db).Entries(t.Context())
	require.NoError(t, err)
	tried := map[evidence.Entry]bool{}
	for _, e := range entries {
		key := evidence.Entry{Table: e.Table, Span: e.Span, Epoch: e.Epoch, Claim: e.Claim}
		if tried[key] || e.Epoch.Generation() == status.GetGeneration() {
			continue
		}
		tried[key] = true
		guard, err := sqltoken.New(sqltoken.Config{
			DB: db, Dialect: dialect, Table: e.Table, Range: keyRange(t, e.Span),
			Owner: sqltoken.Owner{Cluster: status.GetCluster(), Changefeed: changefeed, Session: e.Session},
		})
		require.NoError(t, err)
		_, err = guard.Claim(t.Context(), sqltoken.Token{Epoch: uint64(e.Epoch), Claim: e.Claim}, sqltoken.Position{}, func() error { return nil })
		if _, stale := errors.AsType[*sqltoken.StaleError](err); !stale {
			t.Errorf("%s: token %v of table %s was not rejected as stale: %v", changefeed, e.Epoch, e.Table, err)
		}
	}
	count(t, "older tokens tried at the "+dialect.Name+" sink of "+changefeed, len(tried), minimum)
}

func keyRange(t *testing.T, span evidence.Span) sqltoken.Range {
	start, startErr := hex.DecodeString(span.From)
	end, endErr := hex.DecodeString(span.To)
	require.NoError(t, errors.Join(startErr, endErr))
	return sqltoken.Range{Start: string(start), End: string(end)}
}

func (c *testCluster) postgresRejectsOlderTokens(changefeed string, db *sql.DB) {
	c.rejectsOlderTokens(changefeed, db, sqltoken.PostgreSQL(), 3)
}

func (c *testCluster) sqliteRejectsOlderTokens(changefeed string, minimum int) {
	db, err := sql.Open("sqlite", "file:"+workPath(changefeed+".db")+"?_pragma=busy_timeout(10000)")
	require.NoError(c.t, err)
	c.rejectsOlderTokens(changefeed, db, sqltoken.SQLite(), minimum)
	require.NoError(c.t, db.Close())
}
