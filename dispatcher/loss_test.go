//go:build full

package dispatcher_test

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// snapshot returns a function that takes the sink back to its present state, under the open connections of the node.
func (r *restoreRig) snapshot() (goBack func()) {
	saved := r.sinkFile + ".saved"
	r.query(r.sink, "VACUUM INTO '"+saved+"'")
	return func() {
		r.removeSink()
		require.NoError(r.t, os.Rename(saved, r.sinkFile))
	}
}

func (r *restoreRig) removeSink() {
	for _, suffix := range []string{"-wal", "-shm", ""} {
		require.NoError(r.t, os.RemoveAll(r.sinkFile+suffix))
	}
}

// whilePaused runs do between two placements of every dispatcher.
func (r *restoreRig) whilePaused(do func()) {
	r.must(&fsm.PauseChangefeed{Name: r.name})
	r.awaitOperators()
	do()
	r.must(&fsm.ResumeChangefeed{Name: r.name})
}

// atNextWrite runs do once, right after a write for which when holds. Until then the other dispatchers may be writing.
func (r *restoreRig) atNextWrite(when func(sqlite.WriteEvent) bool, do func()) {
	var once sync.Once
	done := make(chan struct{})
	r.onWrite.Store(new(func(e sqlite.WriteEvent) {
		if e.Err == nil && when(e) {
			once.Do(func() {
				do()
				close(done)
			})
		}
	}))
	r.t.Cleanup(func() {
		select {
		case <-done:
		default:
			r.t.Error("the awaited write has not happened")
		}
	})
}

// awaitFailure makes no change at the source.
func (r *restoreRig) awaitFailure(reason, detail string) {
	r.t.Helper()
	until(r.t, "the changefeed has failed", func() bool { return r.feed().Reason != "" })
	require.Equal(r.t, reason, r.feed().Reason, r.feed().Detail)
	require.Contains(r.t, r.feed().Detail, detail)
	r.awaitOperators()
}

// loseRows replicates some changes, and returns a function that makes the sink lose them.
func (r *restoreRig) loseRows() (goBack func()) {
	r.exec("INSERT INTO a (v) SELECT g FROM generate_series(1, 10) g")
	r.settle()
	goBack = r.snapshot()
	r.change("DELETE FROM a WHERE id < 3", "UPDATE a SET v = 'changed'")
	r.settle()
	return goBack
}

// lostRowsOfAFile has a source that is really idle. The WAL of a shared server never is.
func lostRowsOfAFile(r *restoreRig) {
	r.create("a", "b")
	r.catchUp()
	goBack := r.snapshot()
	r.catchUp()
	want := r.query(r.sink, "SELECT id FROM b")
	goBack()
	until(r.t, "the lost rows are written again", func() bool { return len(r.query(r.sink, "SELECT id FROM b")) == len(want) })
	r.endsEqual()
}

func lostPagesOfACopy(r *restoreRig) {
	r.exec("INSERT INTO a (v) SELECT repeat('x', 200) FROM generate_series(1, 5000)")
	pages := 0
	r.atNextWrite(func(e sqlite.WriteEvent) bool {
		if e.Table.Name != "a" || e.Rows == 0 {
			return false
		}
		pages++
		if pages == 1 {
			for _, table := range []string{"a", "weir_gaps", "weir_fence"} {
				r.query(r.sink, fmt.Sprintf("CREATE TABLE saved_%s AS SELECT * FROM %[1]s", table))
			}
		}
		return pages == 2
	}, func() {
		r.query(r.sink, `BEGIN IMMEDIATE; DELETE FROM a; INSERT INTO a SELECT * FROM saved_a;
			REPLACE INTO weir_gaps SELECT * FROM saved_weir_gaps WHERE table_name = 'public.a';
			REPLACE INTO weir_fence SELECT * FROM saved_weir_fence WHERE table_name = 'a'; COMMIT`)
	})
	r.createTracked()
	r.requireEqual("a")
}

func TestASinkThatGoesBack(t *testing.T) {
	scenarios := map[string]func(*restoreRig){
		"file source": lostRowsOfAFile,
		"copy pages":  lostPagesOfACopy,
		"while running": func(r *restoreRig) {
			r.createTracked()
			r.loseRows()()
			r.change("SELECT 1")
			r.requireEqual("a", "b")
		},
		"between placements": func(r *restoreRig) {
			r.createTracked()
			r.whilePaused(r.loseRows())
			r.requireEqual("a", "b")
		},
		"beyond the WAL": func(r *restoreRig) {
			r.keepWAL = 0
			r.restore(r.View())
			r.createTracked()
			goBack := r.loseRows()
			r.catchUp()
			r.whilePaused(goBack)
			r.awaitFailure(dispatcher.ReasonSinkDiverged, "the source no longer has them")
		},
		"before a schema change": func(r *restoreRig) {
			r.createTracked()
			goBack := r.loseRows()
			r.exec("TRUNCATE b")
			r.settle()
			goBack()
			r.awaitFailure(dispatcher.ReasonSinkDiverged, "schema change")
			r.must(&fsm.ResumeChangefeed{Name: r.name})
			r.awaitFailure(dispatcher.ReasonSinkDiverged, "schema change")
		},
		"by a schema change alone": func(r *restoreRig) {
			r.createTracked()
			r.settle()
			r.atNextWrite(func(e sqlite.WriteEvent) bool { return e.Op == sqlite.OpDDL }, func() { r.query(r.sink, "DELETE FROM weir_ddl") })
			r.exec("TRUNCATE b")
			r.awaitFailure(dispatcher.ReasonSinkDiverged, "schema change")
		},
		"to nothing": func(r *restoreRig) {
			r.createTracked()
			r.settle()
			r.removeSink()
			r.awaitFailure(dispatcher.ReasonSinkReplaced, "weir changefeed remove")
			require.Empty(r.t, r.query(r.sink, "SELECT name FROM sqlite_schema WHERE name IN ('a', 'b')"))
		},
	}
	var running sync.WaitGroup
	for name, scenario := range scenarios {
		d := database.New(t, database.Logical)
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				r := newRestoreRig(t, d, name == "file source")
				defer r.close()
				r.keepWAL = time.Hour
				r.restore(r.View())
				scenario(r)
			})
		})
	}
	running.Wait()
}
