//go:build full

package main

import (
	"os/exec"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/dev"
)

// singleServer is a weir dev with one server and no agents.
type singleServer struct {
	pid     int
	address string
	api     *client.Client
}

func startSingleServer(t *testing.T) singleServer {
	t.Helper()
	dir, out := t.TempDir(), newOutput()
	cmd := program(t, out, "dev", "--servers", "1", "--agents", "0", "--port", "0", "--dir", dir)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	out.waitFor(t, "Ctrl-C")
	state, err := dev.ReadState(dir)
	require.NoError(t, err)
	api, err := client.New(client.Config{Addresses: state.Servers})
	require.NoError(t, err)
	t.Cleanup(api.Close)
	return singleServer{pid: state.Processes[0].PID, address: state.Servers[0], api: api}
}

// supervise starts a supervised agent in a new process group and waits until it holds a lease.
func (s singleServer) supervise(t *testing.T, name string) (supervisor *exec.Cmd, out *output, agent int) {
	t.Helper()
	out = newOutput()
	supervisor = program(t, out, "agent", "--supervise", "--node", name, "--data", t.TempDir(), "--servers", s.address)
	supervisor.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, supervisor.Start())
	var node *weirv1.Node
	require.Eventually(t, func() bool {
		node, _ = s.api.Node(t.Context(), name, nil)
		return node.GetLease().GetGateOpen()
	}, time.Minute, 50*time.Millisecond)
	agent, err := strconv.Atoi(regexp.MustCompile(`\d+$`).FindString(node.GetAddress()))
	require.NoError(t, err)
	return supervisor, out, agent
}

func TestSupervisedAgentSignals(t *testing.T) {
	s := startSingleServer(t)
	// Pausing the server keeps the agent in its graceful shutdown until the second signal has arrived.
	signalTwice := func(t *testing.T, out *output, first, second int) (resume func()) {
		require.NoError(t, syscall.Kill(s.pid, syscall.SIGSTOP))
		require.NoError(t, syscall.Kill(first, syscall.SIGTERM))
		out.waitFor(t, "weir: terminated")
		require.NoError(t, syscall.Kill(second, syscall.SIGTERM))
		return func() { require.NoError(t, syscall.Kill(s.pid, syscall.SIGCONT)) }
	}
	t.Run("SIGTERM to every process stops gracefully", func(t *testing.T) {
		supervisor, out, agent := s.supervise(t, "n1")
		resume := signalTwice(t, out, -supervisor.Process.Pid, agent)
		time.Sleep(100 * time.Millisecond)
		resume()
		require.NoError(t, supervisor.Wait(), "%s", out)
		node, err := s.api.Node(t.Context(), "n1", nil)
		require.NoError(t, err)
		require.NotEqual(t, weirv1.NodeStatus_NODE_STATUS_LIVE, node.GetStatus())
	})
	t.Run("a second SIGTERM to the supervisor stops at once", func(t *testing.T) {
		supervisor, out, _ := s.supervise(t, "n2")
		resume := signalTwice(t, out, supervisor.Process.Pid, supervisor.Process.Pid)
		out.waitFor(t, "forced shutdown")
		resume()
		require.EqualError(t, supervisor.Wait(), "exit status 1")
	})
}

func TestDevRestartsItsOnlyServer(t *testing.T) {
	s := startSingleServer(t)
	before, err := s.api.Status(t.Context(), false, nil)
	require.NoError(t, err)
	require.NoError(t, syscall.Kill(s.pid, syscall.SIGKILL))
	require.Eventually(t, func() bool {
		after, _ := s.api.Status(t.Context(), false, nil)
		return after.GetTerm() > before.GetTerm()
	}, 30*time.Second, 50*time.Millisecond)
}
