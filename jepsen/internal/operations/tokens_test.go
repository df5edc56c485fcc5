//go:build nightly

package operations

import (
	"database/sql"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/sqltoken" //nolint:depguard // the test acts as a stale writer, which reaches a sink through this guard
)

// fencedSink is the sink of a changefeed and the claims that it accepted before a restore.
type fencedSink struct {
	changefeed string
	db         *sql.DB
	dialect    sqltoken.Dialect
	claims     map[claim]bool
}

type claim struct {
	table string
	keys  sqltoken.Range
	token sqltoken.Token
}

func postgresSink(changefeed string, db *sql.DB) *fencedSink {
	return &fencedSink{changefeed, db, sqltoken.PostgreSQL(), map[claim]bool{}}
}

func sqliteSink(t *testing.T, changefeed string) *fencedSink {
	db, err := sql.Open("sqlite", "file:"+workPath(changefeed+".db")+"?_pragma=busy_timeout(60000)")
	require.NoError(t, err)
	return &fencedSink{changefeed, db, sqltoken.SQLite(), map[claim]bool{}}
}

// collectTokens records every token that has written, and the current token of each span.
func (s *fencedSink) collectTokens(t *testing.T) {
	const selection = "SELECT table_name, start_key, coalesce(end_key, ''), epoch, claim FROM "
	rows, err := s.db.Query(selection + "weir_ledger UNION " + selection + "weir_fence")
	require.NoError(t, err)
	for rows.Next() {
		var c claim
		require.NoError(t, rows.Scan(&c.table, &c.keys.Start, &c.keys.End, &c.token.Epoch, &c.token.Claim))
		s.claims[c] = true
	}
	require.NoError(t, errors.Join(rows.Err(), rows.Close()))
}

// tryOlderTokens repeats every collected claim without a lease check, like a writer whose clock has stopped.
func (c *testCluster) tryOlderTokens(s *fencedSink) (rejected int) {
	c.awaitRunning(s.changefeed)
	owner := sqltoken.Owner{Cluster: c.status().GetCluster(), Changefeed: s.changefeed, Session: "stale writer"}
	for old := range s.claims {
		guard, err := sqltoken.New(sqltoken.Config{DB: s.db, Dialect: s.dialect, Table: old.table, Range: old.keys, Owner: owner})
		require.NoError(c.t, err)
		_, err = guard.Claim(c.t.Context(), old.token, sqltoken.Position{}, func() error { return nil })
		if _, stale := errors.AsType[*sqltoken.StaleError](err); stale {
			rejected++
		} else {
			c.t.Errorf("%s: token %v of table %s was not rejected as stale: %v", s.changefeed, old.token, old.table, err)
		}
	}
	return rejected
}
