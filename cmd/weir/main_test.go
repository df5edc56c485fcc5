//go:build full

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/dev"
	"github.com/weir-project/weir/internal/testing/process"
)

func TestMain(m *testing.M) { os.Exit(process.Main(m, 4)) }

// startWeir starts a weir command, which is killed at the end of the test.
func startWeir(t *testing.T, args ...string) *process.Process {
	t.Helper()
	return process.Launch(t, process.Command(t, args...))
}

// startDev starts a weir dev with one server, and waits until it is ready. It shuts down gracefully at the end of the test.
func startDev(t *testing.T, agents int, dir string) (*process.Process, dev.State) {
	t.Helper()
	cmd := process.Command(t, "dev", "--servers", "1", "--agents", strconv.Itoa(agents), "--port", "0", "--dir", dir)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cluster := process.Launch(t, cmd)
	cluster.AwaitOutput(t, "it stays up until Ctrl-C")
	state, err := dev.ReadState(dir)
	require.NoError(t, err)
	require.Equal(t, cluster.PID(), state.PID)
	return cluster, state
}

// startSmallestDev starts one server and one agent, and returns their process ids too.
func startSmallestDev(t *testing.T) (cluster *process.Process, pids []int) {
	t.Helper()
	cluster, state := startDev(t, 1, t.TempDir())
	for _, p := range state.Processes {
		require.True(t, isAlive(p.PID), "%s is not running", p.Name)
		pids = append(pids, p.PID)
	}
	require.Len(t, pids, 2)
	return cluster, pids
}

// isAlive reports whether the process is running. A zombie is not.
func isAlive(pid int) bool {
	if syscall.Kill(pid, 0) != nil {
		return false
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return os.IsNotExist(err) && !procfs()
	}
	_, after, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(after, "Z") && !strings.HasPrefix(after, "X")
}

func procfs() bool {
	_, err := os.Stat("/proc/self/stat")
	return err == nil
}

func requireGone(t *testing.T, pids []int) {
	t.Helper()
	require.Eventually(t, func() bool { return !slices.ContainsFunc(pids, isAlive) },
		process.WaitLimit, 20*time.Millisecond, "children outlived weir dev: %v", pids)
}

// Children exit even if weir dev is killed with SIGKILL.
func TestChildrenDieWithDev(t *testing.T) {
	t.Parallel()
	cluster, pids := startSmallestDev(t)
	require.NoError(t, cluster.Signal(syscall.SIGKILL))
	requireGone(t, pids)
}

// A signal shuts everything down gracefully, with exit code 0.
func TestDevShutsDownGracefully(t *testing.T) {
	t.Parallel()
	cluster, pids := startSmallestDev(t)
	require.NoError(t, cluster.Signal(syscall.SIGINT))
	cluster.RequireExit(t, 0)
	require.Contains(t, cluster.Output(), "everything has stopped")
	requireGone(t, pids)
}

// A paused agent is killed, because it might hold a SQLite lock.
func TestDevKillsAStalledAgent(t *testing.T) {
	t.Parallel()
	cluster, pids := startSmallestDev(t)
	agent := pids[1]
	require.NoError(t, syscall.Kill(agent, syscall.SIGSTOP))
	cluster.AwaitOutput(t, "killed to release its SQLite locks")
	requireGone(t, []int{agent})
	require.NoError(t, cluster.Signal(syscall.SIGTERM))
	cluster.RequireExit(t, 0)
	requireGone(t, pids)
}

// A child stops on EOF of its standard input, which works on every platform.
func TestAgentStopsWhenItsParentExits(t *testing.T) {
	t.Parallel()
	cmd := process.Command(t, "agent", "--stop-on-stdin-eof", "--node", "n1", "--data", t.TempDir(),
		"--servers", process.FreeAddresses(t, 1)[0], "--stop-timeout", "1s")
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	agent := process.Launch(t, cmd)
	agent.AwaitOutput(t, "agent")
	require.NoError(t, in.Close())
	agent.AwaitExit(t) // the exit code does not matter here
	require.Contains(t, agent.Output(), "the parent process exited")
}

// A process that cannot start prints one error and exits.
func TestBadStart(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args []string
		says string
	}{
		{[]string{"server", "--id", "s1", "--data", filepath.Join(t.TempDir(), "d"), "--peer", "s1=192.0.2.1:1=192.0.2.1:2"}, "TLS_REQUIRED"},
		{[]string{"node", "list", "--servers", process.FreeAddresses(t, 1)[0], "--timeout", "2s"}, "UNREACHABLE"},
	} {
		p := startWeir(t, c.args...)
		require.NotZero(t, p.AwaitExit(t))
		require.Contains(t, p.Output(), c.says)
	}
}
