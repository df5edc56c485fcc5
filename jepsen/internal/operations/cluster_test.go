//go:build nightly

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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
)

var (
	founders = []string{"s1", "s2", "s3"}
	agents   = []string{"n1", "n2"}
)

// testCluster controls server and agent processes directly. Nothing is restarted automatically.
type testCluster struct {
	t *testing.T
	// site gives each server the network of a machine, with TLS. If nil, the cluster is plaintext on loopback.
	site      *site
	processes map[string]member
	// api and the agents are given only the addresses of the founders.
	api *client.Client
}

// member is the latest incarnation of a server or an agent.
type member struct {
	*process.Process
	binary string
	args   []string
}

func startTLSCluster(t *testing.T) *testCluster {
	s := newSite(t)
	s.sh(`make build
		bin/weir tls ca
		bin/weir tls issue server s{1..8}
		bin/weir tls issue agent n1 n2 w1 w2 w3
		bin/weir tls issue operator admin`)
	return startCluster(t, s, os.Getenv(binaryVar), "--allow-dir", workPath(), "--allow-host", databaseHost)
}

func startCluster(t *testing.T, s *site, binary string, agentFlags ...string) *testCluster {
	c := &testCluster{t: t, site: s, processes: map[string]member{}}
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
		c.start(name, binary, append([]string{"agent", "--node", name, "--data", name + ".data", "--servers", c.runningAddresses()}, agentFlags...)...)
	}
	c.awaitAgents()
	return c
}

func (c *testCluster) newClient() *client.Client {
	api, err := client.New(client.Config{Addresses: c.addresses(founders), TLS: c.tls("admin.operator")})
	require.NoError(c.t, err)
	c.t.Cleanup(api.Close)
	return api
}

func (c *testCluster) tls(identity string) client.TLSFiles {
	if c.site == nil {
		return client.TLSFiles{}
	}
	prefix := workPath("workstation/tls", identity)
	return client.TLSFiles{CA: workPath("workstation/tls/ca.crt"), Cert: prefix + ".crt", Key: prefix + ".key"}
}

func (c *testCluster) environment(identity string) []string {
	files := c.tls(identity)
	// The restore tests need sources that have discarded their WAL. Older releases would reject plaintext as a flag.
	return append(os.Environ(), "WEIR_REPLAY_WINDOW=0s", "WEIR_PLAINTEXT=true",
		"WEIR_TLS_CA="+files.CA, "WEIR_TLS_CERT="+files.Cert, "WEIR_TLS_KEY="+files.Key)
}

// endpoint adds the server's number to the port, which keeps servers on loopback apart.
func (c *testCluster) endpoint(id, portPrefix string) string {
	n, host := strings.TrimPrefix(id, "s"), "127.0.0.1"
	if c.site != nil {
		host = "192.0.2." + n
	}
	return host + ":" + portPrefix + n
}

func (c *testCluster) address(id string) string { return c.endpoint(id, "740") }

func (c *testCluster) peer(id string) string {
	return id + "=" + c.endpoint(id, "742") + "=" + c.address(id)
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
		return slices.Contains(agents, name) || !c.processes[name].Running()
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
	role, cmd := args[0], exec.Command(binary, args...)
	if c.site != nil && role == "server" {
		cmd = exec.Command("nsenter", append([]string{"--net", "--target", readFile(c.t, workPath(name+".pid")), binary}, args...)...)
	}
	cmd.Dir, cmd.Env = workPath(), c.environment(name+"."+role)
	if c.site != nil { // a server that is not on loopback needs it
		cmd.Env = append(cmd.Env, "WEIR_CLUSTER_FILE="+workPath(name+".cluster"))
	}
	p, err := process.StartLogged(cmd, workPath(name+".log"))
	require.NoError(c.t, err)
	c.processes[name] = member{Process: p, binary: binary, args: args}
}

// restart starts a process that has exited with the same arguments.
func (c *testCluster) restart(name, binary string) {
	c.start(name, binary, c.processes[name].args...)
}

func (c *testCluster) exitCode(name string) int {
	c.t.Helper()
	return c.processes[name].AwaitExit(c.t)
}

func (c *testCluster) stop(name string) {
	require.NoError(c.t, c.processes[name].Signal(syscall.SIGTERM), name)
	require.Zero(c.t, c.exitCode(name), "exit code of %s", name)
}

func (c *testCluster) kill(names ...string) {
	for _, name := range names {
		require.NoError(c.t, c.processes[name].Signal(syscall.SIGKILL), name)
	}
	for _, name := range names {
		c.exitCode(name)
	}
}

// try runs a command of the binary under test and returns its output and exit code.
func (c *testCluster) try(args ...string) (string, int) {
	cmd := exec.CommandContext(c.t.Context(), os.Getenv(binaryVar), args...)
	cmd.Dir, cmd.Env = workPath(), append(c.environment("admin.operator"), "WEIR_SERVERS="+c.runningAddresses())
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
	c.awaitNodes(agents)
}

func (c *testCluster) awaitNodes(names []string) {
	c.t.Helper()
	eventually(c.t, func(ctx context.Context, t *assert.CollectT) {
		for _, name := range names {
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
