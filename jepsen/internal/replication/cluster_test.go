//go:build full

package replication

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/cluster"
)

const (
	// waitLimit bounds each wait. Only a failing test reaches it.
	waitLimit = process.WaitLimit
	// commandTimeout replaces the CLI's default. Parallel tests share one cluster, and a request is checked again each time that
	// another test creates a changefeed meanwhile.
	commandTimeout = "60s"
)

// eventually retries check until it succeeds.
func eventually(t *testing.T, within time.Duration, check func() error) {
	t.Helper()
	for end, pause := time.Now().Add(within), 50*time.Millisecond; ; pause = min(pause*3/2, time.Second) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("after %v: %v", within, err)
		}
		time.Sleep(pause)
	}
}

// testCluster is one server and two agents.
type testCluster struct {
	*cluster.Cluster
	// cli is the binary that runs commands.
	cli string
	// peak is the largest resident set that notePeak has seen, in MiB.
	peak int
}

var shared struct {
	sync.Mutex
	cluster *testCluster
}

// sharedCluster is for tests that leave the processes alone.
func sharedCluster(t *testing.T) *testCluster {
	shared.Lock()
	defer shared.Unlock()
	if shared.cluster == nil {
		shared.cluster = startCluster(t, process.Weir(t))
	}
	return shared.cluster
}

func ownCluster(t *testing.T, binary string, env ...string) *testCluster {
	c := startCluster(t, binary, env...)
	t.Cleanup(func() { c.Stop(0) })
	return c
}

func startCluster(t *testing.T, binary string, env ...string) *testCluster {
	//nolint:usetesting // the shared cluster outlives its first test, and the logs outlive a failure
	dir, err := os.MkdirTemp(workDir, strings.ReplaceAll(t.Name(), "/", "-")+"-")
	require.NoError(t, err)
	c := &testCluster{cli: binary}
	c.Cluster, err = cluster.New(cluster.Config{Dir: dir, Binary: binary, Servers: 1, Agents: 2, Env: env})
	require.NoError(t, err)
	require.NoError(t, c.Start())
	c.awaitAgents(t)
	return c
}

func (c *testCluster) awaitAgents(t *testing.T) {
	eventually(t, waitLimit, func() error {
		out, err := c.try(t, "node", "list")
		if err == nil && strings.Count(out, " live ") != len(c.Agents) {
			err = fmt.Errorf("not every agent is live:\n%s", out)
		}
		return err
	})
}

// command runs a program with weir in its PATH. Cleanups use it too, so it ignores the test's context.
func (c *testCluster) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "WEIR_SERVERS="+c.Addresses()[0], "PATH="+filepath.Dir(c.cli)+":"+os.Getenv("PATH"))
	return cmd
}

// try runs weir and returns its standard output. The error includes the standard error.
func (c *testCluster) try(t *testing.T, args ...string) (string, error) {
	t.Helper()
	var stderr bytes.Buffer
	cmd := c.command(c.cli, append(args, "--timeout", commandTimeout)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("weir %s: %w: %s", strings.Join(args[:2], " "), err, &stderr)
	}
	return string(out), err
}

func (c *testCluster) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.try(t, args...)
	require.NoError(t, err)
	return out
}

func (c *testCluster) read(t *testing.T, into any, args ...string) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(c.run(t, append(args, "-o", "json")...)), into))
}

// rejection is a command's error.
type rejection struct{ Reason, Message string }

// rejected runs a command that must fail with a reason code.
func (c *testCluster) rejected(t *testing.T, args ...string) rejection {
	t.Helper()
	out, err := c.try(t, append(args, "-o", "json")...)
	require.Error(t, err, "weir %q succeeded: %s", args, out)
	var document struct{ Error rejection }
	text := err.Error()
	require.NoError(t, json.Unmarshal([]byte(text[max(0, strings.Index(text, "{")):]), &document), text)
	require.NotEmpty(t, document.Error.Reason, text)
	return document.Error
}

var highWaterMark = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

// notePeak updates and returns the agents' peak memory in MiB.
func (c *testCluster) notePeak(t *testing.T) int {
	require.Empty(t, c.Crashed())
	for _, agent := range c.Agents {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", agent.PID()))
		require.NoError(t, err)
		kib, err := strconv.Atoi(string(highWaterMark.FindSubmatch(status)[1]))
		require.NoError(t, err)
		c.peak = max(c.peak, kib>>10)
	}
	return c.peak
}

// crash kills an agent with SIGKILL and starts it again.
func (c *testCluster) crash(t *testing.T, node string) {
	c.notePeak(t)
	for _, agent := range c.Agents {
		if agent.Name == node {
			_, err := agent.Kill()
			require.NoError(t, err)
			require.NoError(t, agent.Start())
			return
		}
	}
	t.Fatalf("there is no agent %q", node)
}
