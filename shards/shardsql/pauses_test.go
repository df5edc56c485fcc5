//go:build full

package shardsql_test

import (
	"cmp"
	"database/sql"
	"fmt"
	"iter"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
)

// outcome is the result of one transaction of a stale owner.
type outcome struct {
	paused     string // empty if the owner has finished before the point of the pause
	seen       int    // the owner's rows during its successor's first transaction
	written    int    // its rows in the end
	eventError string
	err        error
}

func (o outcome) isStale() bool   { return o.paused != "" && o.written != o.seen }
func (o outcome) isUnknown() bool { return strings.Contains(o.err.Error(), "SHARD_COMMIT_UNKNOWN") }

func (o outcome) String() string {
	return fmt.Sprintf("paused %s; the successor saw %d of %d rows; the result was %v", cmp.Or(o.paused, "nowhere"), o.seen, o.written, o.err)
}

// pauseEverywhere pauses a stale owner at each point in turn, and lets its successor commit meanwhile. Each point has its own shard.
// The stale owner's clock has stopped, so only the fence can keep it from writing.
func pauseEverywhere(t *testing.T, s setup, c fenceCase) iter.Seq[outcome] {
	count := 32
	if c.event == nil {
		count = 56
	}
	r := newRigFor(t, s.target, c)
	stale, depose := r.own("old", count)
	depose()
	offset := 0
	if c.newCount {
		r.removeGroup()
		offset = count
	}
	successors, _ := r.own("new", offset+count)
	successors = successors[offset:]
	p := &pauses{rig: r, first: c.first, event: c.event, before: c.before, probe: r.pool(1)}
	p.stale = cmp.Or(c.stale, &s.client).open(r, p.reach)
	p.successor = cmp.Or(c.successor, &s.client).open(r, func(string) {})
	if c.installer != nil {
		r.installFunctions(stale[0], *c.installer, s.client)
	}
	require.NoError(t, p.stale.write(stale[0], func() {})) // creates the tables
	return func(yield func(outcome) bool) {
		for point := 1; point < count; point++ {
			o := p.run(point, stale[point], successors[point])
			if !yield(o) {
				return
			}
			if o.paused == "" {
				requests := 3
				if isWrapped(s) && s.isPostgres() || withDriver("psycopg", "async-psycopg", "pymysql")(s) { // the hold needs no BEGIN of its own
					requests = 2
				}
				require.Greater(t, point, requests, "every transaction begins, holds the row and writes")
				t.Logf("paused at %d points", point-1)
				return
			}
		}
		t.Fatal("the owner has more statements than the test has shards")
	}
}

func newRigFor(t *testing.T, on target, c fenceCase) *rig {
	var at database.Database
	switch {
	case c.serverFlag != "":
		server, err := database.StartWith(t.Context(), on.kind, database.Options{Args: []string{c.serverFlag}})
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, server.Stop()) })
		at, err = server.Create(t.Context(), "app")
		require.NoError(t, err)
	case !on.isSQLite():
		at = database.New(t, on.kind)
	}
	if on.isolation != "" && on.isPostgres() {
		c.setting = "default_transaction_isolation = '" + on.isolation + "'"
	}
	if c.setting != "" { // before any pool has a session
		_, err := (&rig{t: t, target: on, at: at}).pool(1).Exec("ALTER DATABASE " + at.Name + " SET " + c.setting)
		require.NoError(t, err)
	}
	r := newRigAt(t, on, at)
	r.createAccounts()
	return r
}

type pauses struct {
	*rig
	first, event     event
	before           func(*rig) (await func())
	stale, successor transactor
	probe            *sql.DB

	mu        sync.Mutex // held during the pause, which a relay makes on its own goroutine
	countdown int
	pause     func(where string)
}

func (p *pauses) arm(countdown int, pause func(where string)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.countdown, p.pause = countdown, pause
}

func (p *pauses) reach(where string) {
	p.mu.Lock()
	defer p.mu.Unlock()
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

func (p *pauses) run(point int, stale, successor *shards.Shard) (o outcome) {
	staleRows := fmt.Sprint("SELECT count(*) FROM writes WHERE token = ", stale.Token())
	if p.event != nil { // the pauses in a claim have their own cases
		require.NoError(p.t, p.stale(stale, func(fencedTx) {}))
	}
	if p.before != nil {
		defer p.before(p.rig)()
	}
	var takeover sync.WaitGroup
	p.arm(point, func(where string) {
		o.paused = where
		blocked := p.mustWait()
		takeover.Go(func() {
			look := func() { assert.NoError(p.t, p.probe.QueryRow(staleRows).Scan(&o.seen)) }
			assert.NoError(p.t, p.successor.write(successor, look), "the successor of an owner that is paused %s", where)
		})
		if !blocked {
			takeover.Wait()
		}
	})
	o.err = p.stale(stale, func(tx fencedTx) {
		if p.first != nil {
			o.eventError = fmt.Sprint(p.first(p.rig, tx))
		} else {
			_ = tx.exec(writeRow)
		}
		if p.event != nil {
			o.eventError += fmt.Sprint(p.event(p.rig, tx))
		}
		_ = tx.exec(writeRow)
	})
	p.arm(0, nil)
	takeover.Wait()
	o.written = p.number(staleRows)
	if o.paused != "" {
		require.Error(p.t, p.stale.write(stale, func() {}))
	}
	return o
}
