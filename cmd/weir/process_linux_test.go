//go:build full

package main

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
)

// smallCluster is the command lines of one server and one supervised agent, which share no process with the test.
type smallCluster struct {
	server, agent             []string
	serverHealth, agentHealth string
	api                       *client.Client
}

func newSmallCluster(t *testing.T, flags ...string) smallCluster {
	a := process.FreeAddresses(t, 4)
	api, err := client.New(client.Config{Addresses: a[1:2]})
	require.NoError(t, err)
	t.Cleanup(api.Close)
	return smallCluster{
		server: append([]string{
			"server", "--plaintext", "--id", "s1", "--data", t.TempDir(), "--peer", "s1=" + a[0] + "=" + a[1], "--health", a[2], "--disk-reserve", "0",
		}, flags...),
		agent: append([]string{
			"agent", "--supervise", "--node", "n1", "--data", t.TempDir(), "--servers", a[1], "--health", a[3],
		}, flags...),
		serverHealth: a[2], agentHealth: a[3], api: api,
	}
}

func awaitProbe(t *testing.T, address, path string, status int) {
	t.Helper()
	require.Eventually(t, func() bool {
		response, err := http.Get("http://" + address + path)
		return err == nil && response.Body.Close() == nil && response.StatusCode == status
	}, process.WaitLimit, 20*time.Millisecond, "%s%s did not return %d", address, path, status)
}

// liveAgent waits until an agent process other than previous holds a lease, and returns its id.
func (c smallCluster) liveAgent(t *testing.T, previous int) (pid int) {
	t.Helper()
	require.Eventually(t, func() bool {
		node, _ := c.api.Node(t.Context(), "n1", nil)
		pid, _ = strconv.Atoi(regexp.MustCompile(`\d+$`).FindString(node.GetAddress()))
		return node.GetLease().GetGateOpen() && pid != previous
	}, process.WaitLimit, 20*time.Millisecond)
	return pid
}

// fullPipe returns both ends of a pipe that accepts no further byte.
func fullPipe(t *testing.T) (read, write *os.File) {
	read, write, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { _ = errors.Join(read.Close(), write.Close()) })
	size, err := unix.FcntlInt(write.Fd(), unix.F_GETPIPE_SZ, 0)
	require.NoError(t, err)
	_, err = write.Write(make([]byte, size))
	require.NoError(t, err)
	return read, write
}

func TestProcessesWorkWithoutAReaderOfTheirLog(t *testing.T) {
	t.Parallel()
	for _, reader := range []string{"stalled", "gone"} {
		t.Run(reader, func(t *testing.T) {
			t.Parallel()
			read, write := fullPipe(t)
			if reader == "gone" {
				require.NoError(t, read.Close())
			}
			start := func(args []string) *process.Process {
				cmd := process.Command(t, args...)
				cmd.Stderr = write
				return process.Launch(t, cmd)
			}
			c := newSmallCluster(t, "--log-level", "debug")
			server, supervisor := start(c.server), start(c.agent)
			first := c.liveAgent(t, 0)
			require.NoError(t, syscall.Kill(first, syscall.SIGKILL))
			c.liveAgent(t, first)

			require.NoError(t, supervisor.Kill()) // nothing reports this exit, so the leader must expire the node
			require.Eventually(t, func() bool {
				node, _ := c.api.Node(t.Context(), "n1", nil)
				return node.GetStatus() == weirv1.NodeStatus_NODE_STATUS_EXPIRED
			}, process.WaitLimit, 20*time.Millisecond)
			require.NoError(t, server.Signal(syscall.SIGTERM))
			server.RequireExit(t, 0)
		})
	}
}

func TestReadinessFollowsTheLease(t *testing.T) {
	t.Parallel()
	c := newSmallCluster(t)
	startWeir(t, c.agent...)
	awaitProbe(t, c.agentHealth, "/healthz", http.StatusOK)
	awaitProbe(t, c.agentHealth, "/readyz", http.StatusServiceUnavailable)
	server := startWeir(t, c.server...)
	awaitProbe(t, c.serverHealth, "/readyz", http.StatusOK)
	awaitProbe(t, c.agentHealth, "/readyz", http.StatusOK)
	require.NoError(t, server.Kill())
	awaitProbe(t, c.agentHealth, "/readyz", http.StatusServiceUnavailable)
	awaitProbe(t, c.agentHealth, "/healthz", http.StatusOK)
}

func TestServerWithoutAQuorumIsAliveButNotReady(t *testing.T) {
	t.Parallel()
	a := process.FreeAddresses(t, 2)
	c := newSmallCluster(t)
	startWeir(t, append(c.server, "--peer", "s2="+a[0]+"="+a[1])...).AwaitOutput(t, "serving")
	awaitProbe(t, c.serverHealth, "/healthz", http.StatusOK)
	for range 10 {
		response, err := http.Get("http://" + c.serverHealth + "/readyz")
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		require.NoError(t, errors.Join(err, response.Body.Close()))
		require.Equal(t, "unavailable\n", string(body))
		time.Sleep(50 * time.Millisecond)
	}
}

func TestHangupReloadsTheLogLevel(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "weir.yaml")
	configure := func(text string) { require.NoError(t, os.WriteFile(config, []byte("log-format: json\n"+text), 0o600)) }
	configure("log-level: error\nprofile: fast\n")
	c := newSmallCluster(t, "--config", config, "--profile", "normal")
	server, supervisor := startWeir(t, c.server...), startWeir(t, c.agent...)
	first := c.liveAgent(t, 0)
	hangUp := func(expect string) {
		require.NoError(t, server.Signal(syscall.SIGHUP))
		require.NoError(t, supervisor.Signal(syscall.SIGHUP))
		server.AwaitOutput(t, expect)
		require.Eventually(t, func() bool { return strings.Count(supervisor.Output(), expect) == 2 }, process.WaitLimit,
			20*time.Millisecond, "the supervisor and its child both reload")
	}
	configure("log-level: loud\n")
	hangUp("reload failed")
	require.NotContains(t, server.Output(), "request admitted")

	configure("log-level: info\nstop-timeout: 5s\n")
	hangUp(`restart the process to apply the changes to stop-timeout"`)
	require.Equal(t, first, c.liveAgent(t, 0))
	require.NoError(t, syscall.Kill(first, syscall.SIGKILL))
	c.liveAgent(t, first)
	server.AwaitOutput(t, "request admitted")
	supervisor.AwaitOutput(t, "the agent exited unexpectedly")
	require.Eventually(t, func() bool { return strings.Count(supervisor.Output(), "the log level is info") == 3 }, process.WaitLimit,
		20*time.Millisecond, "a restarted child gets the new level too")

	for _, p := range []*process.Process{supervisor, server} {
		require.NoError(t, p.Signal(syscall.SIGTERM))
		p.RequireExit(t, 0)
	}
	require.Contains(t, server.Output(), "--profile overrides profile")
	for line := range strings.Lines(server.Output() + supervisor.Output()) {
		var record map[string]any
		require.NoError(t, json.Unmarshal([]byte(line), &record), line)
		require.NotEmpty(t, record["@message"], line)
	}
}
