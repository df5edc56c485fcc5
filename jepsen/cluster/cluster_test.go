//go:build full

package cluster

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

const childDir = "JEPSEN_TEST_CHILD_FOLDER"

func TestMain(m *testing.M) {
	if dir := os.Getenv(childDir); dir != "" {
		beHarness(dir)
	}
	goleak.VerifyTestMain(m)
}

// beHarness starts a long-lived child, prints its pid, and waits to be killed.
func beHarness(dir string) {
	p := sleeper(dir)
	if err := p.Start(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println(p.Incarnations()[0].PID)
	select {}
}

// sleeper returns a process that only sleeps.
func sleeper(dir string) *Process {
	return &Process{
		Name: "sleeper", Role: AgentRole, LogFile: filepath.Join(dir, "log"), binary: "/bin/sleep", args: []string{"600"}, dir: dir,
	}
}

func TestAProcessRecordsItsIncarnations(t *testing.T) {
	p := sleeper(t.TempDir())
	require.NoError(t, p.Start())
	require.ErrorIs(t, p.Start(), ErrRunning)
	incarnation, err := p.Kill()
	require.NoError(t, err)
	require.NotZero(t, incarnation.Signalled)
	require.GreaterOrEqual(t, incarnation.Gone, incarnation.Signalled)
	require.Contains(t, incarnation.Status, "killed")
	require.False(t, p.Running())
	_, err = p.Kill()
	require.Error(t, err)

	require.NoError(t, p.Start())
	require.True(t, p.Stop(time.Minute))
	require.Len(t, p.Incarnations(), 2)
	c := &Cluster{Agents: []*Process{p}}
	require.Empty(t, c.Crashed(), "the harness terminated both incarnations")

	p.binary, p.args = "/bin/false", nil
	require.NoError(t, p.Start())
	require.Eventually(t, func() bool { return !p.Running() }, time.Minute, time.Millisecond)
	require.Len(t, c.Crashed(), 1)
}

func TestForbidStartKeepsAProcessDown(t *testing.T) {
	p := sleeper(t.TempDir())
	p.ForbidStart()
	require.ErrorIs(t, p.Start(), errStartForbidden)
	p.AllowStart()
	require.NoError(t, p.Start())
	require.True(t, p.Stop(time.Minute))
}

func TestChildrenDieWithAKilledHarness(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	harness := exec.CommandContext(t.Context(), self, "-test.run=^$")
	harness.Env = append(os.Environ(), childDir+"="+t.TempDir())
	out, err := harness.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, harness.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	require.NoError(t, err, line)
	require.True(t, sleeps(pid))
	require.NoError(t, harness.Process.Kill())
	require.Error(t, harness.Wait())
	require.Eventually(t, func() bool { return !sleeps(pid) }, time.Minute, 5*time.Millisecond)
}

// sleeps reports whether the pid belongs to a running sleeper.
func sleeps(pid int) bool {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && strings.Contains(string(raw), "(sleep)") && !strings.Contains(string(raw), ") Z ")
}

func TestServersHaveAddressesOfTheirOwn(t *testing.T) {
	c, err := New(Config{
		Dir: t.TempDir(), Binary: "weir", Servers: 3, Agents: 2, SnapshotThreshold: 7, SnapshotInterval: time.Second, TrailingLogs: 9,
	})
	require.NoError(t, err)
	defer c.Stop(time.Second)
	require.Len(t, c.Addresses(), 3)
	require.NotEqual(t, c.Addresses()[0], c.Addresses()[1])
	line := strings.Join(c.Servers[0].args, " ")
	require.Contains(t, line, "--snapshot-threshold 7 --snapshot-interval 1s --trailing-logs 9")
	require.Equal(t, 3, strings.Count(line, "--peer"))
	require.Contains(t, strings.Join(c.Agents[1].args, " "), "--node n2")
}
