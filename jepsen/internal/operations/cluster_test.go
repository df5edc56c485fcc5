package operations

import (
	"context"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/hosts"
)

var (
	founders = []string{"s1", "s2", "s3"}
	agents   = []string{"n1", "n2"}
)

// testCluster runs each server on its own host, and the agents on the test's host. Nothing is restarted automatically.
type testCluster struct {
	t         *testing.T
	net       *hosts.Net
	processes map[string]*process
	// api and the agents are given only the addresses of the founders.
	api *client.Client
}

type process struct {
	*exec.Cmd
	exited chan struct{}
}

func (p *process) running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

func startCluster(t *testing.T, binary string) *testCluster {
	logTails(t)
	net, err := hosts.New(strings.Fields("s1 s2 s3 s4 s5 s6 s7 s8"), nil, 1)
	require.NoError(t, err)
	c := &testCluster{t: t, net: net, processes: map[string]*process{}}
	c.api = c.newClient()
	var peers []string
	for _, id := range founders {
		peers = append(peers, c.peer(id))
	}
	for _, id := range founders {
		c.startServer(id, binary, id+".data", "--peer", strings.Join(peers, ","))
	}
	c.awaitVoters(founders...)
	for _, name := range agents {
		c.start(name, binary, "agent", "--node", name, "--data", name+".data", "--servers", strings.Join(c.addresses(founders), ","))
	}
	c.awaitAgents()
	return c
}

func (c *testCluster) newClient() *client.Client {
	api, err := client.New(client.Config{Addresses: c.addresses(founders), By: "operations-test"})
	require.NoError(c.t, err)
	c.t.Cleanup(api.Close)
	return api
}

func (c *testCluster) address(id string) string { return c.net.Address(id) + ":7401" }

func (c *testCluster) peer(id string) string {
	return id + "=" + c.net.Address(id) + ":7421=" + c.address(id)
}

func (c *testCluster) addresses(ids []string) (list []string) {
	for _, id := range ids {
		list = append(list, c.address(id))
	}
	return list
}

// runningAddresses is the --servers value of an operator who knows which servers are up.
func (c *testCluster) runningAddresses() string {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(c.processes)), func(name string) bool {
		return slices.Contains(agents, name) || !c.processes[name].running()
	})
	return strings.Join(c.addresses(ids), ",")
}

// startServer compacts the log often, so that restarts and joins go through snapshots.
func (c *testCluster) startServer(id, binary, data string, flags ...string) {
	c.start(id, binary, append([]string{
		"server", "--id", id, "--data", data, "--snapshot-interval=5s", "--snapshot-threshold=2048", "--trailing-logs=4096",
	}, flags...)...)
}

func (c *testCluster) join(id, data string) {
	c.startServer(id, os.Getenv(binaryVar), data, "--peer", c.peer(id), "--join", c.runningAddresses())
}

func (c *testCluster) start(name, binary string, args ...string) {
	log, err := os.OpenFile(workPath(name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(c.t, err)
	p := &process{Cmd: exec.Command(binary, args...), exited: make(chan struct{})}
	p.Dir, p.Stdout, p.Stderr = workPath(), log, log
	host := name
	if slices.Contains(agents, name) {
		host = hosts.Own
	}
	require.NoError(c.t, c.net.On(host, p.Start))
	require.NoError(c.t, log.Close())
	c.processes[name] = p
	go func() {
		_ = p.Wait() // exitCode reports the result
		close(p.exited)
	}()
}

// restart starts a process that has exited with the same arguments.
func (c *testCluster) restart(name, binary string) {
	c.start(name, binary, c.processes[name].Args[1:]...)
}

func (c *testCluster) exitCode(name string) int {
	c.t.Helper()
	select {
	case <-c.processes[name].exited:
	case <-time.After(time.Minute):
		c.t.Fatalf("%s did not exit", name)
	}
	return c.processes[name].ProcessState.ExitCode()
}

func (c *testCluster) stop(name string) {
	require.NoError(c.t, c.processes[name].Process.Signal(syscall.SIGTERM), name)
	require.Zero(c.t, c.exitCode(name), "exit code of %s", name)
}

func (c *testCluster) kill(names ...string) {
	for _, name := range names {
		require.NoError(c.t, c.processes[name].Process.Kill(), name)
	}
	for _, name := range names {
		c.exitCode(name)
	}
}

// try runs a command of the binary under test and returns its output and exit code.
func (c *testCluster) try(args ...string) (string, int) {
	cmd := exec.CommandContext(c.t.Context(), os.Getenv(binaryVar), args...)
	cmd.Dir, cmd.Env = workPath(), append(os.Environ(), "WEIR_SERVERS="+c.runningAddresses())
	output, err := cmd.CombinedOutput()
	require.NotNil(c.t, cmd.ProcessState, err)
	return strings.TrimSpace(string(output)), cmd.ProcessState.ExitCode()
}

func (c *testCluster) weir(args ...string) string {
	c.t.Helper()
	output, code := c.try(args...)
	require.Zero(c.t, code, "weir %s: %s", strings.Join(args, " "), output)
	return output
}

// status waits for a leader.
func (c *testCluster) status() (status *weirv1.GetStatusResponse) {
	c.t.Helper()
	eventually(c.t, func(ctx context.Context, t *assert.CollectT) {
		var err error
		status, err = c.api.Status(ctx, false, nil)
		require.NoError(t, err)
	})
	return status
}

// awaitVoters waits until exactly these servers are members, all of them caught-up voters with equal state hashes.
func (c *testCluster) awaitVoters(ids ...string) {
	c.t.Helper()
	index := c.status().GetHeader().GetIndex()
	eventually(c.t, func(ctx context.Context, t *assert.CollectT) {
		status, err := c.api.Status(ctx, true, nil)
		require.NoError(t, err)
		var members []string
		for _, m := range status.GetMembers() {
			require.True(t, m.GetVoter() && m.GetInContact() && m.GetAppliedIndex() >= index, "%v", m)
			members = append(members, m.GetId())
		}
		require.ElementsMatch(t, ids, members)
		require.True(t, status.GetHashesEqual())
	})
}

func (c *testCluster) awaitAgents() {
	c.t.Helper()
	eventually(c.t, func(ctx context.Context, t *assert.CollectT) {
		for _, name := range agents {
			node, err := c.api.Node(ctx, name, nil)
			require.NoError(t, err)
			require.Equal(t, weirv1.NodeStatus_NODE_STATUS_LIVE, node.GetStatus(), name)
		}
	})
}

// awaitRunning waits until every dispatcher of a changefeed is running, and returns their ids.
func (c *testCluster) awaitRunning(changefeed string) (ids []uint64) {
	c.t.Helper()
	eventually(c.t, func(ctx context.Context, t *assert.CollectT) {
		ids = nil
		for d, err := range c.api.Dispatchers(ctx, &weirv1.ListDispatchersRequest{Changefeed: changefeed}) {
			require.NoError(t, err)
			require.Equal(t, weirv1.Phase_PHASE_RUNNING, d.GetPhase(), "%v", d)
			ids = append(ids, d.GetId())
		}
		require.NotEmpty(t, ids)
	})
	return ids
}
