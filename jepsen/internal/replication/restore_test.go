//go:build full

package replication

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

// restorable is a source on a server of its own, which a test can stop, start and return to a snapshot of its directory.
type restorable struct {
	*db
	// reader is the database as Weir's user.
	reader *db
	// tools has the snapshot in its directory.
	tools *standby
	dir   string
}

func newRestorable(t *testing.T, c *testCluster) *restorable {
	source, server := crashableServer(t, postgres15)
	source.pool.SetMaxIdleConns(0) // a connection to a stopped server would fail the first query after its start
	c.install(t, source).exec(t, orders)
	return &restorable{
		db: source, reader: source.role(t, "REPLICATION IN ROLE pg_read_all_data"), tools: planStandby(t, server),
		dir: filepath.Join(server.Folder, "data"),
	}
}

func (r *restorable) stop(t *testing.T, mode string) {
	r.tools.run(t, r.tools.program(t, "pg_ctl"), "stop", "-D", r.dir, "-m", mode)
}

func (r *restorable) start(t *testing.T) {
	runInBackground(t, r.tools.command(r.tools.program(t, "postgres"), slices.Concat(r.tools.args, []string{"-D", r.dir})...))
	r.await(t, "SELECT 1", "1")
}

func (r *restorable) restart(t *testing.T, mode string) {
	r.stop(t, mode)
	r.start(t)
}

// lockOut keeps Weir from seeing the server until admit is called.
func (r *restorable) lockOut(t *testing.T) { r.exec(t, "ALTER ROLE "+r.reader.at.User+" NOLOGIN") }

func (r *restorable) admit(t *testing.T) { r.exec(t, "ALTER ROLE "+r.reader.at.User+" LOGIN") }

// snapshot copies the directory of the idle or the stopped server. Weir is locked out of the copy.
func (r *restorable) snapshot(t *testing.T, stopped bool) {
	r.lockOut(t)
	r.exec(t, "CHECKPOINT")
	if stopped {
		r.stop(t, "fast")
	}
	r.tools.run(t, "cp", "-a", r.dir, r.tools.dir)
	r.tools.run(t, "rm", "-f", filepath.Join(r.tools.dir, "postmaster.pid"))
	if stopped {
		r.start(t)
	}
	r.admit(t)
}

func (r *restorable) restore(t *testing.T) {
	r.stop(t, "immediate")
	r.dir = r.tools.dir
	r.start(t)
}

// overtake writes more WAL than a test has lost.
func (r *restorable) overtake(t *testing.T) {
	r.exec(t, "INSERT INTO orders VALUES (4, 'after the restore')", "SELECT pg_logical_emit_message(true, 'noise', repeat('x', 20 << 20))")
}

func (f *feed) awaitFailure(t *testing.T, reason string) (s status) {
	t.Helper()
	eventually(t, waitLimit, func() error {
		if s = f.status(t); s.Status != "failed" {
			return fmt.Errorf("the changefeed has not failed: %+v", s)
		}
		return nil
	})
	require.Equal(t, reason, s.Reason, s.Detail)
	f.awaitStopped(t)
	return s
}

// outlastReplayWindow returns when the sink knows that the anchor has left its present position behind.
func (r *restorable) outlastReplayWindow(t *testing.T, f *feed) {
	query := "SELECT count(*) FROM weir_fence WHERE substring(session FROM 'mark=\\d+/\\d+/\\d+/\\d+/(\\d+)')::numeric > " +
		r.value(t, "SELECT pg_current_wal_insert_lsn() - '0/0'")
	eventually(t, waitLimit, func() error {
		r.exec(t, "SELECT pg_logical_emit_message(true, 'noise', repeat('x', 70000))", "CHECKPOINT")
		f.awaitWatermark(t)
		if f.sink.value(t, query) == "0" {
			return fmt.Errorf("the marks are %q", f.sink.rows(t, "SELECT session FROM weir_fence"))
		}
		return nil
	})
}

func TestARestoredSourceStopsAPausedChangefeed(t *testing.T) {
	t.Parallel()
	c := ownCluster(t, process.Weir(t), "WEIR_REPLAY_WINDOW=1s")
	for name, test := range map[string]struct {
		// stopped takes the snapshot while the server is down. old lets it outlast the replay window. restarts restarts the restored
		// server before Weir sees it.
		stopped, old, restarts bool
		plugin, evidence       string
	}{
		"stopped server": {stopped: true, restarts: true, plugin: "pgoutput", evidence: "before the start of the server"},
		"running server": {plugin: "pgoutput", evidence: "restarted with the WAL up to"},
		"old snapshot":   {old: true, restarts: true, plugin: "pgoutput", evidence: "restarted with the replication slot at"},
		"wal2json":       {plugin: "wal2json", evidence: "restarted with the WAL up to"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source := newRestorable(t, c)
			f := c.create(t, source.reader.with("plugin="+test.plugin), newDB(t, postgres), "--table", "public.*")
			f.source = source.db
			f.wait(t)
			f.pause(t)
			source.snapshot(t, test.stopped)
			f.run(t, "changefeed", "resume", f.name)
			source.exec(t, "INSERT INTO orders VALUES (3, 'lost')")
			if test.old {
				source.outlastReplayWindow(t, f)
			}
			f.requireEqualAfterWait(t)
			f.pause(t)

			source.restore(t)
			f.removeLater(t) // while the restored server still runs
			source.overtake(t)
			if test.restarts {
				source.restart(t, "fast")
			}
			source.admit(t)
			for range 2 { // the evidence outlasts a resume and a restart
				f.run(t, "changefeed", "resume", f.name)
				require.Contains(t, f.awaitFailure(t, "SOURCE_DIVERGED").Detail, test.evidence)
				source.restart(t, "fast")
			}
			require.Equal(t, "lost", f.sink.value(t, "SELECT v FROM orders WHERE id = 3"))
		})
	}
}

// A second start replaces the position at which the recovery of the snapshot has ended.
func TestARestoreThatASecondStartHidesIsFoundByAVerification(t *testing.T) {
	t.Parallel()
	for mode, remedy := range map[string][]string{"fast": {"table", "copy"}, "immediate": {"changefeed", "verify", "--repair"}} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := sharedCluster(t)
			source := newRestorable(t, c)
			f := c.create(t, source.reader, newDB(t, postgres), "--table", "public.*")
			f.source = source.db
			f.wait(t)
			source.snapshot(t, false)
			source.exec(t, "INSERT INTO orders VALUES (3, 'lost')")
			f.wait(t)

			source.restore(t)
			source.overtake(t)
			source.restart(t, mode)
			f.removeLater(t) // while the restored server still runs
			source.admit(t)
			require.Equal(t, "REPLICA_DIFFERS", c.rejected(t, "changefeed", "wait", f.name).Reason)
			require.Contains(t, f.awaitConcern(t, "public.orders", "REPLICA_DIFFERS").Cause, "restored from a snapshot")
			require.Equal(t, "lost", f.sink.value(t, "SELECT v FROM orders WHERE id = 3"))

			f.run(t, append(remedy, f.name, "--table", "orders")...)
			f.requireEqualAfterWait(t)
			f.awaitHealth(t, "ok")
		})
	}
}

func TestARestoredSourceCostsNoReplica(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	source := newRestorable(t, c)
	f := c.create(t, source.reader, newDB(t, postgres), "--table", "public.*")
	f.source = source.db
	f.wait(t)
	source.snapshot(t, true)
	source.exec(t, ordersAs("invoices"), ordersAs("refunds"), "SELECT pg_logical_emit_message(true, 'noise', repeat('x', 1 << 20))")
	f.requireEqualAfterWait(t)

	source.restore(t)
	f.removeLater(t) // while the restored server still runs
	source.admit(t)
	failure := f.awaitFailure(t, "START_BEYOND_WAL")
	require.Equal(t, "START_BEYOND_WAL", c.rejected(t, "changefeed", "wait", f.name).Reason)
	source.overtake(t)
	require.Equal(t, "START_BEYOND_WAL", c.rejected(t, "changefeed", "resume", f.name).Reason)
	f.run(t, "changefeed", "resume", f.name, "--force")
	f.awaitFailure(t, "SOURCE_DIVERGED")

	f.follow(t, failure.Detail)
	f.awaitEqual(t, "orders")
	f.await(t, func(status) error { // until a reconciliation has confirmed the difference
		if !slices.ContainsFunc(f.concerns(t), func(c concern) bool { return strings.Contains(c.Cause, "no longer has the table") }) {
			return fmt.Errorf("the concerns are %+v", f.concerns(t))
		}
		return nil
	})
	f.follow(t, f.awaitConcern(t, "public.invoices", "UNKNOWN_TABLE").Command)
	// The application's migrations create both tables again: one that the changefeed still lists, and one that it has dropped.
	source.exec(t, "CREATE TABLE invoices (id int PRIMARY KEY, v text)", "CREATE TABLE refunds (id int PRIMARY KEY, v text)",
		"INSERT INTO invoices VALUES (1, 'new'); INSERT INTO refunds VALUES (1, 'new')")
	for _, table := range []string{"invoices", "refunds"} {
		skipped := f.awaitSkipped(t, table)
		require.Equal(t, "SINK_HAS_ROWS", skipped.Reason)
		require.Equal(t, "2", f.sink.value(t, "SELECT count(*) FROM "+table+" WHERE v <> 'new'"))
		f.follow(t, skipped.Detail)
	}
	f.requireEqualAfterWait(t)
}

func TestRestartsOfTheSourceNeedNeitherACommandNorACopy(t *testing.T) {
	t.Parallel()
	c := ownCluster(t, process.Weir(t), "WEIR_REPLAY_WINDOW=1s")
	source := newRestorable(t, c)
	f := c.create(t, source.reader, newDB(t, postgres), "--table", "orders")
	f.source = source.db
	f.wait(t)
	source.outlastReplayWindow(t, f)
	for i, mode := range []string{"immediate", "fast"} {
		source.restart(t, mode)
		source.exec(t, fmt.Sprintf("INSERT INTO orders VALUES (%d)", 10+i))
		f.awaitEqual(t)
	}

	f.pause(t)
	source.lockOut(t)
	source.restart(t, "immediate")
	source.overtake(t)
	source.restart(t, "fast")
	f.removeLater(t) // while the server still runs
	source.admit(t)
	f.run(t, "changefeed", "resume", f.name)
	f.requireEqualAfterWait(t)
	require.Equal(t, "0", f.sink.value(t, "SELECT count(*) FROM weir_ddl"), "every new copy begins with a barrier")
}
