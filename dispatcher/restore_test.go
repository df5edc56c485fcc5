//go:build full

package dispatcher_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/jepsen/database"
)

// restoreRig replicates tables a and b from PostgreSQL, directly or through a wal2json file, into SQLite.
type restoreRig struct {
	dispatcher.Generation
	t               *testing.T
	name, uri, slot string
	file, sinkFile  string // file is empty for a live source
	source, sink    *sql.DB
	generation      fsm.Generation
	syncEvery       uint64
	keepWAL         time.Duration // the source's replay window
	onWrite         atomic.Pointer[func(sqlite.WriteEvent)]
}

func newRestoreRig(t *testing.T, d database.Database, file bool) *restoreRig {
	r := &restoreRig{t: t, name: d.Name, uri: d.URL(), slot: postgres.SlotName("c1", d.Name), sinkFile: filepath.Join(t.TempDir(), "sink.db")}
	var err error
	r.source, err = d.Open()
	require.NoError(t, err)
	r.sink, err = sql.Open("sqlite", r.sinkFile+"?_pragma=busy_timeout(30000)")
	require.NoError(t, err)
	r.sink.SetMaxIdleConns(0)
	if file {
		r.file = filepath.Join(t.TempDir(), "log.ndjson")
		require.NoError(t, os.WriteFile(r.file, nil, 0o600))
	}
	require.NoError(t, postgres.Install(t.Context(), r.uri))
	r.exec("CREATE TABLE a (id serial PRIMARY KEY, v text)", "CREATE TABLE b (id serial PRIMARY KEY, v text)")
	r.restore(nil)
	return r
}

// logState shows what a scenario that has timed out was waiting for.
func (r *restoreRig) logState() {
	view := r.View()
	r.t.Logf("changefeed: %+v", r.feed())
	for d := range view.Dispatchers() {
		r.t.Logf("dispatcher: %+v\nits placements: %+v", d, slices.Collect(view.History(d.ID)))
	}
	r.t.Log("end of the WAL:", r.now(), "slots:", r.query(r.source, "SELECT s::text FROM pg_replication_slots s"))
}

func (r *restoreRig) close() {
	if r.t.Failed() {
		r.logState()
	}
	r.Stop()
	require.NoError(r.t, postgres.DropSlot(context.Background(), r.uri, r.slot))
	require.NoError(r.t, r.source.Close())
	require.NoError(r.t, r.sink.Close())
}

func (r *restoreRig) restore(backup *fsm.View) {
	if backup != nil {
		r.Stop()
	}
	var source dispatcher.Source
	source, err := postgres.New(postgres.Config{ReplayWindow: r.keepWAL})
	if r.file != "" {
		source, err = wal2json.New(wal2json.Config{Poll: func() (<-chan time.Time, func()) {
			ticker := time.NewTicker(20 * time.Millisecond)
			return ticker.C, ticker.Stop
		}})
	}
	require.NoError(r.t, err)
	sink, err := sqlite.New(sqlite.Config{OnWrite: func(e sqlite.WriteEvent) {
		if hook := r.onWrite.Load(); hook != nil {
			(*hook)(e)
		}
	}})
	require.NoError(r.t, err)
	r.generation++
	r.Generation = dispatcher.StartGeneration(r.t, r.generation, backup, source, sink)
}

func (r *restoreRig) must(c fsm.Command) {
	r.t.Helper()
	require.Equal(r.t, fsm.Accepted.String(), r.Do(c).Reason.String())
}

func (r *restoreRig) query(db *sql.DB, query string) (lines []string) {
	rows, err := db.Query(query)
	require.NoError(r.t, err, query)
	defer func() { require.NoError(r.t, rows.Close()) }()
	for rows.Next() {
		var line string
		require.NoError(r.t, rows.Scan(&line))
		lines = append(lines, line)
	}
	require.NoError(r.t, rows.Err())
	return lines
}

func (r *restoreRig) exec(statements ...string) {
	for _, s := range statements {
		_, err := r.source.Exec(s)
		require.NoError(r.t, err, s)
	}
}

func (r *restoreRig) tables() []string {
	return r.query(r.source, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'")
}

// change runs each statement and inserts into every table after it.
func (r *restoreRig) change(statements ...string) {
	for _, s := range statements {
		r.exec(s)
		for _, table := range r.tables() {
			r.exec(fmt.Sprintf("INSERT INTO %q (v) VALUES (pg_current_wal_insert_lsn())", table))
		}
	}
}

func (r *restoreRig) now() fsm.Position {
	at, err := postgres.Now(r.t.Context(), r.uri)
	require.NoError(r.t, err)
	return at
}

func (r *restoreRig) feed() fsm.Changefeed {
	feed, _ := r.View().Changefeed(r.name)
	return feed
}

// create creates the changefeed and returns a backup from before the initial copy has finished.
func (r *restoreRig) create(tables ...string) *fsm.View {
	anchor, err := postgres.Begin(r.t.Context(), r.uri+"&plugin=wal2json", "c1", r.name)
	require.NoError(r.t, err)
	c := &fsm.CreateChangefeed{
		Name: r.name, Source: r.uri, Sink: "sqlite:" + r.sinkFile, SinkFenced: true, Start: anchor.Start, SyncPointEvery: r.syncEvery,
	}
	if r.file != "" {
		c.Source = "wal2json:" + r.file + "?follow=true"
	}
	for _, name := range tables {
		c.Tables = append(c.Tables, fsm.TableSpec{Schema: "public", Name: name})
	}
	r.must(c)
	return r.View()
}

// push writes enough WAL for the slot to advance, and returns the position before that WAL.
func (r *restoreRig) push() fsm.Position {
	r.change("SELECT 1")
	at := r.now()
	r.exec("SELECT pg_logical_emit_message(true, 'pad', repeat('x', 70000))",
		"SELECT pg_logical_emit_message(true, 'pad', '')")
	if r.file != "" {
		lines := r.query(r.source, "SELECT data || E'\\n' FROM pg_logical_slot_get_changes('"+r.slot+"', NULL, NULL, "+
			"'format-version', '2', 'include-lsn', '1', 'include-xids', '1', 'include-pk', '1', 'add-msg-prefixes', 'ddl')")
		f, err := os.OpenFile(r.file, os.O_APPEND|os.O_WRONLY, 0)
		require.NoError(r.t, err)
		_, err = f.WriteString(strings.Join(lines, ""))
		require.NoError(r.t, err)
		require.NoError(r.t, f.Close())
	}
	return at
}

// catchUp waits until the watermark and the slot have passed all changes, and returns a backup.
func (r *restoreRig) catchUp() *fsm.View {
	r.t.Helper()
	at := r.push()
	until(r.t, "the changefeed has caught up", func() bool {
		feed := r.feed()
		require.Empty(r.t, feed.Reason, feed.Detail)
		return at.Less(feed.Watermark) && len(r.query(r.source, fmt.Sprintf(
			"SELECT 1 FROM pg_replication_slots WHERE slot_name = '%s' AND confirmed_flush_lsn - '0/0' >= %d", r.slot, at.TS))) == 1
	})
	return r.View()
}

func (r *restoreRig) endsEqual() {
	r.t.Helper()
	r.catchUp()
	require.ElementsMatch(r.t, r.tables(), r.query(r.sink, "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'weir%'"))
	require.ElementsMatch(r.t, r.tables(), r.query(r.sink, "SELECT name FROM weir_tables"))
	for _, table := range r.tables() {
		rows := fmt.Sprintf("SELECT id || ' ' || v FROM %q ORDER BY id", table)
		require.Equal(r.t, r.query(r.source, rows), r.query(r.sink, rows), table)
	}
}

func (r *restoreRig) awaitOperators() {
	until(r.t, "all operators have ended", func() bool {
		return !slices.ContainsFunc(slices.Collect(r.View().Dispatchers()), func(d fsm.Dispatcher) bool { return d.Slot != 0 })
	})
}

func (r *restoreRig) failsWith(reason string) {
	r.t.Helper()
	r.push()
	until(r.t, "the changefeed has failed", func() bool { return r.feed().Reason != "" })
	require.Equal(r.t, reason, r.feed().Reason, r.feed().Detail)
	r.awaitOperators()
}

func (r *restoreRig) dropB() {
	r.must(&fsm.DropTables{Changefeed: r.name, Tables: []fsm.TableRef{{Schema: "public", Name: "b"}}})
	r.awaitOperators()
}

func (r *restoreRig) addB() {
	r.query(r.sink, "DROP TABLE IF EXISTS b")
	r.must(&fsm.AddTables{Changefeed: r.name, Tables: []fsm.TableSpec{{Schema: "public", Name: "b"}}, Start: r.now()})
}

func (r *restoreRig) discardReplicas() {
	require.NoError(r.t, postgres.DropSlot(r.t.Context(), r.uri, r.slot))
	r.query(r.sink, "DROP TABLE a")
	r.query(r.sink, "DROP TABLE b")
}

func (r *restoreRig) recreate() {
	r.must(&fsm.AbandonChangefeed{Name: r.name}) // a removal would wait for a task to drop the slot, and the rig runs none
	until(r.t, "the changefeed is removed", func() bool { return r.feed().ID == 0 })
	r.discardReplicas()
	r.create("a", "b")
}

func restoreAcrossBarriers(r *restoreRig) {
	r.syncEvery = 1 << 20
	duringCopy := r.create("a", "b")
	r.catchUp()
	// A barrier can open and end between two polls, so the backup is taken from within its write.
	var duringWrite atomic.Pointer[fsm.View]
	view := r.View
	r.onWrite.Store(new(func(e sqlite.WriteEvent) {
		if e.Op == sqlite.OpDDL && e.Resume.Stage == fsm.StageDDL {
			duringWrite.CompareAndSwap(nil, view())
		}
	}))
	r.change("ALTER TABLE a ADD w int", "TRUNCATE a")
	r.push()
	until(r.t, "a schema change has been written", func() bool { return duringWrite.Load() != nil })
	r.onWrite.Store(nil)
	atBarrier := duringWrite.Load()
	require.NotEmpty(r.t, slices.Collect(atBarrier.Barriers(r.feed().ID)))
	key, err := keycode.Parse("5", []string{"integer"})
	require.NoError(r.t, err)
	until(r.t, "table a is split", func() bool {
		return r.Do(&fsm.AdmitOperator{Op: fsm.OpSplit, Dispatcher: 1, SplitKeys: []string{key}}).OK()
	})
	r.change("SELECT pg_logical_emit_message(true, 'pad', repeat('x', 1 << 20))", // spans a sync point
		"ALTER TABLE a RENAME TO c", "ALTER TABLE b RENAME TO a", "CREATE TABLE b (id serial PRIMARY KEY, v text)",
		"DROP TABLE a", `ALTER TABLE c RENAME TO "C"`)
	r.endsEqual()
	r.Stop()
	last := r.query(r.sink, "SELECT max(ts + 0) FROM weir_syncpoints WHERE ts + 0 < "+fmt.Sprint(r.feed().Watermark.TS))[0]
	r.query(r.sink, "DELETE FROM weir_syncpoints") // as if they had been skipped
	r.query(r.sink, `UPDATE "C" SET w = 1`)        // a second copy would reset it
	marked := r.query(r.sink, `SELECT sum(w) FROM "C"`)
	for _, backup := range []*fsm.View{atBarrier, atBarrier, duringCopy} {
		r.change("TRUNCATE b")
		r.restore(backup)
		r.endsEqual()
	}
	require.Equal(r.t, marked, r.query(r.sink, `SELECT sum(w) FROM "C"`))
	require.Empty(r.t, r.query(r.sink, "SELECT ts FROM weir_syncpoints WHERE ts + 0 <= "+last))
}

func TestChangefeedsAfterARestore(t *testing.T) {
	scenarios := map[string]func(*restoreRig){
		"barriers":      restoreAcrossBarriers,
		"file barriers": restoreAcrossBarriers,
		"slot recreated": func(r *restoreRig) {
			backup := r.create("a", "b")
			r.catchUp()
			r.Stop()
			require.NoError(r.t, postgres.DropSlot(r.t.Context(), r.uri, r.slot))
			r.change("DELETE FROM a", "SELECT pg_create_logical_replication_slot('"+r.slot+"', 'wal2json')")
			r.restore(backup)
			r.failsWith(postgres.ReasonSlotLost)
			r.discardReplicas()
			r.must(&fsm.ResumeChangefeed{Name: r.name, HasFrom: true, From: fsm.Position{TS: r.feed().Watermark.TS - 1}, Force: true})
			until(r.t, "the tables are copied", func() bool {
				feed := r.feed()
				require.Empty(r.t, feed.Reason, feed.Detail)
				return feed.Watermark.Stage != fsm.StageNone
			})
			r.endsEqual()
		},
		"sink restored too": func(r *restoreRig) {
			r.create("a", "b")
			backup := r.catchUp()
			r.query(r.sink, "VACUUM INTO '"+r.sinkFile+".old'")
			r.catchUp()
			r.Stop()
			require.NoError(r.t, os.Rename(r.sinkFile+".old", r.sinkFile))
			r.restore(backup)
			r.failsWith(postgres.ReasonSlotLost)
		},
		"changefeed recreated": func(r *restoreRig) {
			backup := r.create("a", "b")
			r.catchUp()
			r.recreate()
			r.catchUp()
			r.restore(backup)
			r.failsWith(dispatcher.ReasonSinkDiverged)
			r.recreate()
			r.endsEqual()
		},
		"record without a spec": func(r *restoreRig) {
			r.create("a", "b")
			backup := r.catchUp()
			r.change("TRUNCATE a")
			r.catchUp()
			r.query(r.sink, "DROP TABLE weir_barriers")
			r.restore(backup)
			r.failsWith(dispatcher.ReasonSinkDiverged)
		},
		"table added": func(r *restoreRig) {
			r.create("a")
			backup := r.catchUp()
			r.addB()
			r.catchUp()
			r.restore(backup)
			r.failsWith(dispatcher.ReasonTableNotInBackup)
			require.Equal(r.t, "public.b.", advice.Parse(r.feed().Detail).Cause)
			r.must(&fsm.ResumeChangefeed{Name: r.name})
			r.catchUp()
			r.addB()
			r.endsEqual()
		},
		"table dropped": func(r *restoreRig) {
			r.create("a", "b")
			backup := r.catchUp()
			r.dropB()
			r.catchUp()
			r.restore(backup)
			r.failsWith(dispatcher.ReasonTableBehind)
			r.dropB()
			r.must(&fsm.ResumeChangefeed{Name: r.name})
			r.addB()
			r.endsEqual()
		},
		"file table dropped before a truncate": func(r *restoreRig) {
			r.create("a", "b")
			backup := r.catchUp()
			r.dropB()
			r.change("TRUNCATE b")
			r.catchUp()
			r.restore(backup)
			r.failsWith(dispatcher.ReasonTableBehind)
		},
		"second copy unfinished": func(r *restoreRig) {
			r.create("a", "b")
			backup := r.catchUp()
			r.Stop()
			r.query(r.sink, fmt.Sprintf("UPDATE weir_fence SET resume_ts = '%d', resume_stage = 0 WHERE table_name = 'b'", r.now().TS))
			r.restore(backup)
			r.failsWith(postgres.ReasonCopyOutdated)
		},
	}
	// The scenarios mostly wait for watermarks, so they all run at once. Creating a database writes megabytes of WAL and
	// would add sync points, so that comes first.
	databases := make(map[string]database.Database)
	for name := range scenarios {
		databases[name] = database.New(t, database.Logical)
	}
	var running sync.WaitGroup
	for name, scenario := range scenarios {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				r := newRestoreRig(t, databases[name], strings.HasPrefix(name, "file"))
				defer r.close()
				scenario(r)
			})
		})
	}
	running.Wait()
}
