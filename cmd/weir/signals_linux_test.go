//go:build full

package main

import (
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
)

// singleServer is a weir dev with one server and no agents.
type singleServer struct {
	pid     int
	address string
	api     *client.Client
}

func startSingleServer(t *testing.T) singleServer {
	t.Helper()
	_, state := startDev(t, 0, t.TempDir())
	api, err := client.New(client.Config{Addresses: state.Servers})
	require.NoError(t, err)
	t.Cleanup(api.Close)
	return singleServer{pid: state.Processes[0].PID, address: state.Servers[0], api: api}
}

// supervise starts a supervised agent in a new process group and waits until it holds a lease.
func (s singleServer) supervise(t *testing.T, name string) (supervisor *process.Process, agent int) {
	t.Helper()
	cmd := process.Command(t, "agent", "--supervise", "--node", name, "--data", t.TempDir(), "--servers", s.address)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	supervisor = process.Launch(t, cmd)
	var node *weirv1.Node
	require.Eventually(t, func() bool {
		node, _ = s.api.Node(t.Context(), name, nil)
		return node.GetLease().GetGateOpen()
	}, process.WaitLimit, 50*time.Millisecond)
	agent, err := strconv.Atoi(regexp.MustCompile(`\d+$`).FindString(node.GetAddress()))
	require.NoError(t, err)
	return supervisor, agent
}

// pause sends SIGSTOP and waits until it has taken effect, so that the process cannot answer the test's next step.
func pause(t *testing.T, pid int) {
	t.Helper()
	require.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
	require.Eventually(t, func() bool { return process.Paused(pid) }, process.WaitLimit, time.Millisecond)
}

func TestSupervisedAgentSignals(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t)
	// Pausing the server keeps the agent in its graceful shutdown until the second signal has arrived.
	signalTwice := func(t *testing.T, supervisor *process.Process, first, second int) (resume func()) {
		pause(t, s.pid)
		require.NoError(t, syscall.Kill(first, syscall.SIGTERM))
		supervisor.AwaitOutput(t, "weir: terminated")
		require.NoError(t, syscall.Kill(second, syscall.SIGTERM))
		return func() { require.NoError(t, syscall.Kill(s.pid, syscall.SIGCONT)) }
	}
	t.Run("SIGTERM to every process stops gracefully", func(t *testing.T) {
		supervisor, agent := s.supervise(t, "n1")
		resume := signalTwice(t, supervisor, -supervisor.PID(), agent)
		time.Sleep(100 * time.Millisecond)
		resume()
		supervisor.RequireExit(t, 0)
		node, err := s.api.Node(t.Context(), "n1", nil)
		require.NoError(t, err)
		require.NotEqual(t, weirv1.NodeStatus_NODE_STATUS_LIVE, node.GetStatus())
	})
	t.Run("a second SIGTERM to the supervisor stops at once", func(t *testing.T) {
		supervisor, _ := s.supervise(t, "n2")
		resume := signalTwice(t, supervisor, supervisor.PID(), supervisor.PID())
		supervisor.AwaitOutput(t, "forced shutdown")
		resume()
		supervisor.RequireExit(t, 1)
	})
}

func TestDevRestartsItsOnlyServer(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t)
	before, err := s.api.Status(t.Context(), false, nil)
	require.NoError(t, err)
	require.NoError(t, syscall.Kill(s.pid, syscall.SIGKILL))
	require.Eventually(t, func() bool {
		after, _ := s.api.Status(t.Context(), false, nil)
		return after.GetTerm() > before.GetTerm()
	}, process.WaitLimit, 50*time.Millisecond)
}
