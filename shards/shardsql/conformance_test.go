//go:build full

package shardsql_test

import (
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// setup is a column of the conformance table.
type setup struct {
	target

	client client
}

func TestConformance(t *testing.T) {
	t.Parallel()
	const wal = "&_pragma=journal_mode(wal)"
	variants := []target{
		{name: "sqlite-wal", parameters: wal},
		{name: "sqlite-traced", traced: true},
		mysql8.withXA(),
		mariadb.withXA(),
	}
	conform(t, slices.Concat(setupsOf(standard, targets...), setupsOf(standard, variants...), setupsOf(nativePgx, postgres15, pooled)))
}

// The nightly run has the other combinations.
func TestConformanceOfPython(t *testing.T) {
	t.Parallel()
	python := newPythonPackage(t, repository)
	conform(t, []setup{
		{postgres15, python.client("psycopg2", "session")},
		{pooled, python.client("psycopg", "cursor")},
		{mariadb, python.client("pymysql", "cursor")},
		{sqliteFile, python.client("sqlite3", "cursor")},
		{postgres15, python.client("asyncpg", "cursor")},
		{postgres15, python.djangoOnPostgres()},
	})
}

// This is the control: the package of release 0.4.0 noticed the end of a transaction only before its own commit.
func TestTableFindsTheStaleWritesOfPython040(t *testing.T) {
	t.Parallel()
	python := releasedPythonPackage(t, "0.4.0")
	for name, s := range map[string]setup{
		"failed flush":         {postgres15, python.client("psycopg2", "session")},
		"invalidate":           {sqliteFile, python.client("sqlite3", "session")},
		"ROLLBACK in a script": {postgres15, python.client("psycopg2", "cursor")},
		"pipeline":             {postgres15, python.client("psycopg", "cursor")},
		"reconnect":            {mariadb, python.client("pymysql", "cursor")},
		"executescript":        {sqliteFile, python.client("sqlite3", "cursor")},
	} {
		t.Run(name, func(t *testing.T) {
			requireStaleWrite(t, s, fenceCases[slices.IndexFunc(fenceCases, func(c fenceCase) bool { return c.name == name })])
		})
	}
}

func setupsOf(c client, list ...target) (all []setup) {
	for _, on := range list {
		all = append(all, setup{on, c})
	}
	return all
}

// conform runs the table for all setups at the same time, because they mostly wait.
func conform(t *testing.T, setups []setup) {
	var running sync.WaitGroup
	for _, s := range setups {
		running.Go(func() {
			t.Run(s.name+"-"+s.client.driver+"-"+s.client.layer, func(t *testing.T) {
				for _, c := range fenceCases {
					if c.where == nil || c.where(s) {
						t.Run(c.name, func(t *testing.T) { checkCase(t, s, c) })
					}
				}
			})
		})
	}
	running.Wait()
}

// runningCases bounds the memory of the tests, since each case has a cluster and a database of its own.
var runningCases = make(chan struct{}, 8)

func checkCase(t *testing.T, s setup, c fenceCase) {
	runningCases <- struct{}{}
	t.Cleanup(func() { <-runningCases })
	if c.instead != nil {
		c.instead(t, s)
		return
	}
	complete := 2
	if c.rewinds && inSQLAlchemy(s) {
		complete = 1
	}
	for o := range pauseEverywhere(t, s, c) {
		require.False(t, o.isStale(), "stale write: %v", o)
		switch {
		case o.err == nil:
			require.Equal(t, complete, o.written, "a part of a transaction is missing: %v", o)
		case !o.isUnknown():
			require.Zero(t, o.written, "a failed transaction has written: %v", o)
		}
		if o.paused == "" {
			require.Regexp(t, c.want, o.eventError)
			require.True(t, o.err == nil || c.first == nil || c.want != "", "%v", o)
		}
	}
}

func requireStaleWrite(t *testing.T, s setup, c fenceCase) outcome {
	for o := range pauseEverywhere(t, s, c) {
		if o.isStale() {
			t.Logf("stale write: %v", o)
			return o
		}
	}
	t.Fatal("no pause has led to a stale write")
	return outcome{}
}
