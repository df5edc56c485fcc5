//go:build full

package main

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
)

// commandsAt returns a function that runs commands at a weir dev.
func commandsAt(t *testing.T, cluster *process.Process) func(args ...string) string {
	servers := regexp.MustCompile(`grpc ([\d.:]+)`).FindStringSubmatch(cluster.Output())[1]
	return func(args ...string) string {
		return process.Run(t, 0, process.Command(t, append(args, "--servers", servers, "--timeout", "60s")...))
	}
}

// quickStart runs a temporary weir dev until its changefeed is ok.
func quickStart(t *testing.T, source, sink string, flags ...string) *process.Process {
	t.Helper()
	cmd := process.Command(t, "dev", "--servers", "1", "--agents", "1", "--port", "0")
	cmd.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
	cluster := process.Launch(t, cmd)
	cluster.AwaitOutput(t, "it stays up until Ctrl-C")
	run := commandsAt(t, cluster)
	run("source", "install", source)
	run(append([]string{"changefeed", "create", "app", "--source", source, "--sink", sink, "--table", "t"}, flags...)...)
	inspectedAndOK := regexp.MustCompile(`(?ms)^health +ok.*^retained WAL +\d+ MiB`)
	deadline := time.Now().Add(time.Minute)
	for state := ""; !inspectedAndOK.MatchString(state); state = run("changefeed", "get", "app") {
		require.True(t, time.Now().Before(deadline), state)
		time.Sleep(100 * time.Millisecond)
	}
	return cluster
}

func TestATemporaryClusterLeavesNothingAtTheSource(t *testing.T) {
	t.Parallel()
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

	cluster := quickStart(t, source.URL(), sink)
	require.NoError(t, cluster.Signal(closeTerminal()))
	cluster.RequireExit(t, 0)
	var left int
	require.NoError(t, db.QueryRowContext(t.Context(),
		"SELECT (SELECT count(*) FROM pg_replication_slots) + (SELECT count(*) FROM pg_publication)").Scan(&left))
	require.Zero(t, left)

	// The second cluster becomes ok only if the first has released the sink. It then exits while the source hangs.
	cluster = quickStart(t, source.URL(), sink, "--existing-rows", "replace")
	slots, err := postgres.Slots(t.Context(), source.URL())
	require.NoError(t, err)
	require.NoError(t, server.Freeze())
	defer func() { require.NoError(t, server.Thaw()) }()
	require.NoError(t, cluster.Signal(syscall.SIGINT))
	cluster.AwaitOutput(t, "are being removed")
	require.NoError(t, cluster.Signal(syscall.SIGINT))
	cluster.RequireExit(t, 0)
	require.Contains(t, cluster.Output(), fmt.Sprintf(`WHERE slot_name = '%s'" -c "DROP PUBLICATION IF EXISTS %[1]s"`, slots[0].Name))
}

// closeTerminal returns the signal that a process gets when its terminal closes. If the tests run under nohup, every process that
// they start ignores SIGHUP too, so SIGINT takes its place.
func closeTerminal() syscall.Signal {
	if signal.Ignored(syscall.SIGHUP) {
		return syscall.SIGINT
	}
	return syscall.SIGHUP
}
