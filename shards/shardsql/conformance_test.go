//go:build full

package shardsql_test

import (
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

// The conformance test pauses a stale owner before and after each of its statements in turn, and lets its successor commit meanwhile.
// The stale owner's clock has stopped, and its function ignores errors, so only the database can keep it from writing. The test uses
// no newer API than Tx, so that it can also run against release 0.3.0.
func TestConformance(t *testing.T) {
	const wal = "&_pragma=journal_mode(wal)"
	variants := []target{
		{name: "sqlite-wal", parameters: wal},
		{name: "sqlite-wrapped", opaque: true},
		{name: "sqlite-wal-wrapped", parameters: wal, opaque: true},
	}
	each(t, slices.Concat(targets, variants), func(t *testing.T, r *rig) {
		on := r.target
		t.Run("claim", func(t *testing.T) { pauseEverywhere(newRig(t, on), failure{}, false) })
		t.Run("claim and new count", func(t *testing.T) { pauseEverywhere(newRig(t, on), failure{}, true) })
		for _, f := range failuresOf(on) {
			t.Run(f.name, func(t *testing.T) {
				var at database.Database
				if !on.isSQLite() {
					at = database.New(t, on.kind)
				}
				if on.isPostgres() && f.name == "serialization" {
					r.exec("ALTER DATABASE " + at.Name + " SET default_transaction_isolation = 'repeatable read'")
				}
				pauseEverywhere(newRigAt(t, on, at), f, false)
			})
		}
		if on.isMySQL() {
			t.Run("rollback on timeout", func(t *testing.T) {
				server, err := database.StartWith(t.Context(), on.kind, database.Options{Args: []string{"--innodb-rollback-on-timeout"}})
				require.NoError(t, err)
				t.Cleanup(func() { assert.NoError(t, server.Stop()) })
				at, err := server.Create(t.Context(), "app")
				require.NoError(t, err)
				pauseEverywhere(newRigAt(t, on, at), failure{want: "1205", inject: func(r *rig, tx *sql.Tx) error {
					_, _ = tx.Exec("SET innodb_lock_wait_timeout = 0") // MySQL raises that to one second
					return whileLocked(lockSecond)(r, tx)
				}}, false)
			})
		}
	})
}

// pauseEverywhere uses another shard for each point of the pause. With newCount, the successors have other names for the same keys.
func pauseEverywhere(r *rig, f failure, newCount bool) {
	const count = 56
	r.createAccounts()
	stale, depose := r.own("old", count)
	depose()
	offset := 0
	if newCount {
		r.removeGroup()
		offset = count
	}
	successors, _ := r.own("new", offset+count)
	successors = successors[offset:]
	p := &pauses{rig: r, failure: f, successorPool: r.pool(1), probe: r.pool(1)}
	p.stalePool = r.intercepted(p.around)
	require.NoError(r.t, r.write(p.stalePool, stale[0])) // creates the tables
	for point := 1; point < count; point++ {
		if !p.run(point, stale[point], successors[point]) {
			require.Greater(r.t, point, 10)
			r.t.Logf("paused at %d points", point-1)
			return
		}
	}
	r.t.Fatal("the owner has more statements than the test has shards")
}

type pauses struct {
	*rig
	failure                         failure
	stalePool, successorPool, probe *sql.DB
	countdown                       int
	pause                           func(where string)
}

func (p *pauses) around(statement string, send func() error) error {
	p.reach("before " + statement)
	defer p.reach("after " + statement)
	return send()
}

func (p *pauses) reach(where string) {
	p.countdown--
	if p.countdown == 0 {
		p.pause(where)
	}
}

// mustWait reports whether the paused owner holds a lock of SQLite, which nobody can take from it.
func (p *pauses) mustWait() bool {
	if !p.isSQLite() {
		return false
	}
	_, err := p.probe.Exec("BEGIN EXCLUSIVE; ROLLBACK")
	return err != nil
}

// run returns false if the owner has finished before the point.
func (p *pauses) run(point int, stale, successor *shards.Shard) bool {
	t := p.t
	staleRows := fmt.Sprint("SELECT count(*) FROM writes WHERE token = ", stale.Token())
	if p.failure.inject != nil { // the pauses in a claim have their own cases
		require.NoError(t, shardsql.Tx(t.Context(), p.stalePool, stale, func(*sql.Tx) error { return nil }))
	}
	var seen int
	var paused string
	var takeover sync.WaitGroup
	p.countdown, p.pause = point, func(where string) {
		paused = where
		blocked := p.mustWait()
		takeover.Go(func() {
			assert.NoError(t, shardsql.Tx(t.Context(), p.successorPool, successor, func(tx *sql.Tx) error {
				return errors.Join(tx.QueryRow(staleRows).Scan(&seen), insert(tx, successor))
			}), "the successor of an owner that is paused %s", where)
		})
		if !blocked {
			takeover.Wait()
		}
	}
	var injected error
	err := shardsql.Tx(t.Context(), p.stalePool, stale, func(tx *sql.Tx) error {
		_ = insert(tx, stale)
		if p.failure.inject != nil {
			injected = p.failure.inject(p.rig, tx)
		}
		_ = insert(tx, stale)
		return nil
	})
	takeover.Wait()
	written := p.number(staleRows)
	if paused != "" {
		require.Equal(t, seen, written, "stale write by an owner that was paused %s", paused)
		require.Error(t, p.write(p.stalePool, stale))
	} else {
		require.Regexp(t, p.failure.want, fmt.Sprint(injected))
	}
	switch {
	case err == nil:
		require.Equal(t, 2, written, "a part of a transaction is missing after a pause %s", paused)
	case !p.failure.breaksAtomicity && !strings.Contains(err.Error(), "SHARD_COMMIT_UNKNOWN"):
		assert.Zero(t, written, "a transaction that failed with %q has written, after a pause %s", err, paused)
	}
	return paused != ""
}
