//go:build full

package main

import (
	"fmt"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/jepsen/database"
)

// commandsAt returns a function that runs commands at the weir dev that has printed out.
func commandsAt(t *testing.T, out *output) func(args ...string) string {
	servers := regexp.MustCompile(`grpc ([\d.:]+)`).FindStringSubmatch(out.String())[1]
	return func(args ...string) string {
		printed := newOutput()
		require.NoError(t, program(t, printed, append(args, "--servers", servers, "--timeout", "60s")...).Run(), printed)
		return printed.String()
	}
}

// quickStart runs a temporary weir dev until its changefeed is ok.
func quickStart(t *testing.T, source, sink string, flags ...string) (*exec.Cmd, *output) {
	t.Helper()
	out := newOutput()
	cluster := program(t, out, "dev", "--servers", "1", "--agents", "1", "--port", "0")
	cluster.Env = append(cluster.Env, "TMPDIR="+t.TempDir())
	require.NoError(t, cluster.Start())
	out.waitFor(t, "it stays up until Ctrl-C")
	run := commandsAt(t, out)
	run("source", "install", source)
	run(append([]string{"changefeed", "create", "app", "--source", source, "--sink", sink, "--table", "t"}, flags...)...)
	inspectedAndOK := regexp.MustCompile(`(?ms)^health +ok.*^retained WAL +\d+ MiB`)
	deadline := time.Now().Add(time.Minute)
	for state := ""; !inspectedAndOK.MatchString(state); state = run("changefeed", "get", "app") {
		require.True(t, time.Now().Before(deadline), state)
		time.Sleep(100 * time.Millisecond)
	}
	return cluster, out
}

func TestATemporaryClusterLeavesNothingAtTheSource(t *testing.T) {
	server, err := database.Start(t.Context(), database.Logical)
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	source, err := server.Create(t.Context(), "app")
	require.NoError(t, err)
	db, err := source.Open()
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	_, err = db.ExecContext(t.Context(), "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
	require.NoError(t, err)
	sink := "sqlite:" + filepath.Join(t.TempDir(), "sink.db")

	cluster, out := quickStart(t, source.URL(), sink)
	closeTerminal := syscall.SIGHUP
	if signal.Ignored(syscall.SIGHUP) { // the cluster inherits that from nohup
		closeTerminal = syscall.SIGINT
	}
	require.NoError(t, cluster.Process.Signal(closeTerminal))
	require.NoError(t, cluster.Wait(), out)
	var left int
	require.NoError(t, db.QueryRowContext(t.Context(),
		"SELECT (SELECT count(*) FROM pg_replication_slots) + (SELECT count(*) FROM pg_publication)").Scan(&left))
	require.Zero(t, left, out)

	// The second cluster becomes ok only if the first has released the sink. It then exits while the source hangs.
	cluster, out = quickStart(t, source.URL(), sink, "--existing-rows", "replace")
	slots, err := postgres.Slots(t.Context(), source.URL())
	require.NoError(t, err)
	require.NoError(t, server.Freeze())
	defer func() { require.NoError(t, server.Thaw()) }()
	require.NoError(t, cluster.Process.Signal(syscall.SIGINT))
	out.waitFor(t, "are being removed")
	require.NoError(t, cluster.Process.Signal(syscall.SIGINT))
	require.NoError(t, cluster.Wait(), out)
	require.Contains(t, out.String(), fmt.Sprintf(`WHERE slot_name = '%s'" -c "DROP PUBLICATION IF EXISTS %[1]s"`, slots[0].Name))
}
